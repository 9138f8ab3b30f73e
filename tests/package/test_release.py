# SPDX-License-Identifier: Apache-2.0
"""The files in $CHXA_RELEASE: what they hold, and their programs in a root that has nothing but a C library."""
import gzip
import os
import pathlib
import re
import shutil
import subprocess
import zipfile

import pytest

import servers
from certificates import Authority
from proxies import TlsProxy

RELEASE = pathlib.Path(os.environ["CHXA_RELEASE"])
PROCESSORS = {"x86_64": "amd64", "aarch64": "arm64"}
PROGRAMS = ("bin/chxa", "sbin/chxad")
OLD_GLIBC = servers.CACHE / "sysroot_linux-64-2.28/x86_64-conda-linux-gnu/sysroot"


def run(*command, **options):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, **options).stdout


def the(pattern):
    (file,) = RELEASE.glob(pattern)
    return file


def unpack(processor, folder):
    folder.mkdir(parents=True)
    run("tar", "-xzf", the(f"*-{processor}.tar.gz"), "-C", folder, "--strip-components=1")
    return folder


def test_every_file_has_its_sum():
    checked = run("sha256sum", "--check", "SHA256SUMS", cwd=RELEASE).replace(": OK", "").split()
    assert {*checked, "SHA256SUMS"} == set(os.listdir(RELEASE))


@pytest.mark.parametrize("pattern", [
    "chxa-*.whl", "chxa-client-*.jar", "chxa-jdbc-*.jar", "flink-*.jar", "spark-*.jar", "kafka-connect-*.zip",
])
def test_a_client_has_code_and_the_licence(pattern):
    with zipfile.ZipFile(the(pattern)) as archive:
        names = archive.namelist()
        assert (servers.ROOT / "LICENSE").read_bytes() in [archive.read(name) for name in names if "LICENSE" in name]
    assert any(name.endswith((".py", ".class", ".jar")) for name in names)


def test_the_wheels_description_has_no_relative_links():
    with zipfile.ZipFile(the("*.whl")) as wheel:
        (text,) = [wheel.read(name).decode() for name in wheel.namelist() if name.endswith("/METADATA")]
    assert "# chxa for Python" in text
    assert "](../" not in text


@pytest.mark.parametrize("processor", PROCESSORS)
def test_the_programs_need_only_glibc(processor, tmp_path):
    tree = unpack(processor, tmp_path / "tar")
    for program in PROGRAMS:
        facts = run("readelf", "--wide", "--dynamic", "--version-info", "--program-headers", tree / program)
        for library in re.findall(r"Shared library: \[(.*)\]", facts):
            assert re.match(r"lib(c|m|dl|pthread|rt)\.so|ld-linux", library)
        assert max(map(int, re.findall(r"GLIBC_2\.(\d+)", facts))) <= 28
        assert all(word in facts for word in ("PIE", "BIND_NOW", "GNU_RELRO"))
        assert not re.search("RPATH|RUNPATH|RWE", facts)
    assert b"CHXA_FAULT" not in (tree / "sbin/chxad").read_bytes()


@pytest.mark.parametrize("processor", PROCESSORS)
def test_all_forms_have_the_same_programs_manual_and_licences(processor, tmp_path):
    tree = unpack(processor, tmp_path / "tar")
    for name in ("chxa", "chxad"):
        package = the(f"{name}_*_{PROCESSORS[processor]}.deb")
        needs = run("dpkg-deb", "--field", package, "Depends")
        assert re.fullmatch(r"(chxa \(= [\d.]+\), )?libc6 \(>= 2.28\)\n", needs)
        run("dpkg-deb", "--extract", package, tmp_path / "deb")
    run("sh", "-c", 'mkdir rpm && rpm2archive - < "$0" | tar -xz -C rpm', the(f"*.{processor}.rpm"), cwd=tmp_path)

    documents = tree / "share/doc/chxa"
    libraries = dict(map(str.split, (documents / "licenses/versions.txt").read_text().splitlines()))
    assert {"openssl", "curl", "zookeeper", "sqlite3", "expat"} <= libraries.keys()
    assert all("copyright" in (documents / f"licenses/{name}.txt").read_text().lower() for name in libraries)
    pages = documents / "deploy/docs"
    assert set(os.listdir(pages)) == set(os.listdir(servers.ROOT / "deploy/docs"))
    assert all((pages / link).exists() for link in re.findall(r"\]\(([^)#]+)", (pages / "README.md").read_text()))
    for file in (*PROGRAMS, *(path.relative_to(tree) for path in documents.rglob("*") if path.is_file())):
        for form in ("deb", "rpm"):
            assert (tmp_path / form / "usr" / file).read_bytes() == (tree / file).read_bytes(), (form, file)


class Root:
    """A machine with the release, a C library, and the folders that it shares with this one."""

    # The mounts end with the program.
    ENTER = """set -e
        while [ "$1" != -- ]; do mkdir -p "$0$1"; mount --rbind "$1" "$0$1"; shift; done
        shift
        exec chroot "$0" "$@"
    """

    def __init__(self, processor, folder, *shared):
        self.folder, self.shared, self.emulator = folder, ("/proc", "/dev", *shared), []
        unpack(processor, folder / "usr/local")
        if processor == "x86_64":
            for libraries in ("lib64", "usr/lib64/gconv"):
                shutil.copytree(OLD_GLIBC / libraries, folder / libraries, symlinks=True)
        else:
            self.emulator = ["/usr/bin/qemu-aarch64"]
            shutil.copytree("/usr/aarch64-linux-gnu/lib", folder / "lib", symlinks=True)
            libraries = re.findall(r"/\S+", run("ldd", *self.emulator))
            run("cp", "--parents", *self.emulator, *libraries, "/etc/ld.so.cache", folder)

    def write(self, path, content):
        (self.folder / path).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / path).write_bytes(content)

    def command(self, program, *words):
        enter = ["unshare", "--mount", "sh", "-c", self.ENTER, self.folder, *self.shared, "--"]
        return [*enter, *self.emulator, f"/usr/local/{program}", *words]


@pytest.mark.parametrize("engine_name", ["25.8"])
@pytest.mark.parametrize(("processor", "bundle", "encodings"), [
    ("x86_64", "etc/pki/tls/certs/ca-bundle.crt", ["utf-8", "utf-16", "windows-1252"]),
    ("aarch64", "etc/ssl/certs/ca-certificates.crt", ["utf-8"]),  # the cross compiler's glibc has no converters
], ids=["glibc-2.28", "arm"])
def test_zookeeper_tls_and_host_names(engine, lab, home, start_node, tmp_path, processor, bundle, encodings):
    root, authority = Root(processor, tmp_path / "root", lab.folder, home), Authority(home)
    root.write("etc/nsswitch.conf", b"hosts: files\n")
    root.write("etc/hosts", b"127.0.0.1 db.test zk.test\n")
    root.write(bundle, pathlib.Path(authority.certificate).read_bytes())
    certificate, key = authority.issue("DNS:db.test")
    proxy = TlsProxy(f"127.0.0.1:{engine.server.http_port}", certificate, key)
    port = servers.free_port()
    url = f"https://db.test:{port}"

    class Chxad(servers.Chxad):
        def command(self):
            self.store = self.store.replace("127.0.0.1", "zk.test")
            return root.command("sbin/chxad", *super().command()[1:])

    start_node(engine, "zookeeper", kind=Chxad, listen=f"127.0.0.1:{port}", advertise=url, tls_certificate=certificate,
               tls_key=key, clickhouse=proxy.url.replace("127.0.0.1", "db.test"))
    replicated = f"ENGINE = ReplicatedMergeTree('/release/{processor}', 'r1') ORDER BY id"
    table = engine.make("t", "id UInt64, name String", replicated)
    for number, encoding in enumerate(encodings):
        root.write("rows.csv.gz", gzip.compress(f"id,name\n{number},café €\n".encode(encoding)))
        told = [] if encoding.startswith("utf") else ["--encoding", encoding]
        run(*root.command("bin/chxa", "load", "--url", url, "--table", table, *told, "/rows.csv.gz"))
        assert engine.value(f"SELECT name FROM {table} WHERE id = {number}") == "café €"

    other = Authority(home).certificate
    stranger = root.command("bin/chxa", "nodes", "--url", url, "--deadline", "20s", "--ca-file", other)
    refused = subprocess.run(stranger, check=False, capture_output=True, text=True)
    assert refused.returncode == 6
    assert "certificate" in refused.stderr
    proxy.close()
