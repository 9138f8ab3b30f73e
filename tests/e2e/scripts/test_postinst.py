# SPDX-License-Identifier: Apache-2.0
"""What the package's postinst says about a configuration. tests/package runs it with a real systemd."""
import subprocess

import pytest

from servers import BUILD, ROOT


@pytest.mark.parametrize(("config", "said", "unsaid"), [
    ("", "Set node in", "not restarted"),
    ("node = n1\nthreads = 0\n", 'threads = "0": must be', "Set node"),
    ("node = n1\nthraeds = 1\n", "chxad was not restarted", "Set node"),
    ("threads = 0\n", "node is not set", "not started yet"),
    ("node = n1\nfsync = false\n", "", "start"),
])
def test_postinst(config, said, unsaid, tmp_path):
    file = tmp_path / "chxad.conf"
    file.write_text(config)
    for name in ("deb-systemd-helper", "deb-systemd-invoke", "systemctl"):  # it must not touch this machine
        (tmp_path / name).symlink_to("/bin/true")
    script = (ROOT / "deploy/debian/chxad/postinst").read_text().replace("/etc/chxa/chxad.conf", str(file))
    environment = {"PATH": f"{tmp_path}:{BUILD}:/usr/bin:/bin"}
    out = subprocess.check_output(["sh", "-c", script, "postinst", "configure"], env=environment, text=True)
    assert said in out
    assert unsaid not in out
