# SPDX-License-Identifier: Apache-2.0
"""A machine that loses power: ClickHouse's data, the staging area and the SQLite file are on a loop-mounted image.

A copy of the mounted image has what reached the disk, and nothing of the page cache. The machine restarts on that copy.
"""
import os
import pathlib
import shutil
import subprocess
import tempfile

import pytest

import servers
from life import Life
from tables import Engine

IMAGE_BYTES = 256 << 20
BOOT_ID = pathlib.Path("/proc/sys/kernel/random/boot_id").read_bytes().strip()
EARLIER_BOOT_ID = b"00000000-0000-0000-0000-000000000000"


def run(*command):
    subprocess.run([str(word) for word in command], check=True, capture_output=True)


class Disk:
    """ext4 that writes nothing by itself within a test."""

    def __init__(self, path):
        self.path = path
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="chxa-power-"))  # a folder in memory may be too small
        self.image = self.folder / "image"
        path.mkdir(parents=True)
        with open(self.image, "wb") as image:
            image.truncate(IMAGE_BYTES)
        run("/sbin/mkfs.ext4", "-q", "-b", "4096", "-I", "256", "-J", "size=4", self.image)
        try:
            self.mount()
        except subprocess.CalledProcessError as error:
            shutil.rmtree(self.folder)
            pytest.skip(f"an image cannot be mounted here: {error.stderr.decode().strip()}")

    def mount(self):
        run("mount", "-o", "loop,commit=600,noinit_itable", self.image, self.path)

    def sync(self):
        run("sync", "-f", self.path)

    def cut(self, names_first):
        """names_first: another program has just synced a file. The disk then has all names, but not all contents."""
        if names_first:
            with open(self.path / "another", "ab", buffering=0) as file:
                file.write(b"x")
                os.fsync(file.fileno())
        run("cp", "--sparse=always", self.image, self.folder / "copy")
        run("umount", self.path)
        (self.folder / "copy").rename(self.image)
        self.mount()

    def age_boot(self):
        """Makes chxad's files look as if they were written before a reboot."""
        area = self.path / "chxa"
        for file in (area / "owner", *area.glob("t-*/journal")):
            file.write_bytes(file.read_bytes().replace(BOOT_ID, EARLIER_BOOT_ID))

    def remove(self):
        run("umount", "--lazy", self.path)
        shutil.rmtree(self.folder)


class Machine:
    """ClickHouse and chxad on such a disk. ZooKeeper runs elsewhere."""

    def __init__(self, folder, engine_name, zookeeper):
        self.folder, self.zookeeper = folder, zookeeper
        self.disk = Disk(folder / "clickhouse" / "data")
        self.clickhouse = servers.clickhouse(engine_name, folder / "clickhouse", zookeeper)
        self.engine = Engine(self.clickhouse, "dbpower")
        self.life = None

    def start(self, store_name):
        self.clickhouse.choose_ports()
        config = self.clickhouse.folder / "config.xml"  # a replica waits for the end of its old session
        config.write_text(config.read_text().replace("<session_timeout_ms>30000<", "<session_timeout_ms>3000<"))
        self.clickhouse.spawn()
        self.clickhouse.wait_up()
        self.engine.create()
        store = f"sqlite:{self.disk.path}/chxa.db"
        if store_name == "zookeeper":
            store = f"zookeeper:{self.zookeeper.address}/{self.folder.name}-{os.getpid()}"
        self.life = Life(self.folder / "chxad", store, self.engine)

    def cut(self, names_first):
        """Both servers must start again by themselves."""
        self.clickhouse.kill()
        self.life.server.kill()
        self.life.dead()
        self.disk.cut(names_first)
        self.disk.age_boot()
        self.clickhouse.spawn()
        self.clickhouse.wait_up()
        self.life.start()

    def remove(self):
        if self.life:
            self.life.server.kill()
        self.clickhouse.kill()
        self.disk.remove()
