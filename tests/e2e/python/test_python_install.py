# SPDX-License-Identifier: Apache-2.0
"""client/python installs outside the checkout, from a wheel and from a git URL, with the errors of its checkout."""
import os
import re
import shutil
import subprocess

import pytest

from python_package import PACKAGE, environment
from servers import ROOT

NEW_ERROR = 'CHXA_ERROR(99, ADDED_LATER, 503, XAER_RMFAIL, true, KNOWN, "added later", 0, NONE)\n'
SCRIPT = """
import importlib.metadata, pathlib, sys, chxa
with chxa.transaction(chxa.Node(sys.argv[1]), "day-1") as txn:
    txn.raw_insert(sys.argv[2], insert_block="1", fmt="CSV")
folder, version = pathlib.Path(chxa.__file__).parent, importlib.metadata.version("chxa")
print(folder.parent, version, chxa.errors.AddedLater.retryable, (folder / "py.typed").exists())
"""


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize("source", ["wheel", "git"])
@pytest.mark.sample(1)
def test_installs_and_loads(engine, node, home, source):
    checkout, python = home / "checkout", environment() / "bin" / "python"
    shutil.copytree(PACKAGE, checkout / "client" / "python")
    shutil.copytree(ROOT / "proto", checkout / "proto")
    with open(checkout / "proto" / "errors.def", "a") as errors:
        errors.write(NEW_ERROR)
    pip, offline = (python, "-m", "pip", "--quiet"), ("--no-deps", "--no-build-isolation", "--no-index")
    if source == "wheel":
        run(*pip, "wheel", *offline, "--wheel-dir", home, checkout / "client" / "python")
        [wanted] = home.glob("chxa-*-py3-none-any.whl")
    else:
        git = ("git", "-C", checkout, "-c", "user.name=test", "-c", "user.email=test@example.invalid")
        for words in (["init"], ["add", "."], ["commit", "--message", "all"]):
            run(*git, *words)
        wanted = f"chxa[pandas,arrow] @ git+file://localhost{checkout}#subdirectory=client/python"
    run(*pip, "install", *offline, "--target", home / "installed", wanted)
    shutil.rmtree(checkout)

    table = engine.make("t", "n UInt64", "ENGINE = MergeTree ORDER BY n")
    version = re.search(r"project\(chxa VERSION (\S+)", (ROOT / "CMakeLists.txt").read_text())[1]
    said = run(python, "-c", SCRIPT, node.url, table, cwd=home, env={**os.environ, "PYTHONPATH": f"{home}/installed"})
    assert said.split() == [f"{home}/installed", version, "True", "True"]
    assert engine.count(table) == 1
