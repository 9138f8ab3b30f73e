# SPDX-License-Identifier: Apache-2.0
"""Three real ZooKeepers that elect a leader."""

import socket

import servers


class Member(servers.ApacheZooKeeper):
    def configure(self, number, peers):
        self.choose_ports()
        with self.folder.joinpath("zoo.cfg").open("a") as config:
            config.write(f"initLimit=40\nsyncLimit=20\n{peers}")
        self.folder.joinpath("data").mkdir()
        self.folder.joinpath("data", "myid").write_text(str(number))

    def leads(self):
        with socket.create_connection(("127.0.0.1", self.port), timeout=60) as connection:
            connection.sendall(b"mntr")
            return b"zk_server_state\tleader" in connection.makefile("rb").read()


class Ensemble:
    def __init__(self, folder):
        numbers = (1, 2, 3)
        self.members = [Member(folder / f"zookeeper{number}") for number in numbers]
        peers = "".join(f"server.{n}=127.0.0.1:{servers.free_port()}:{servers.free_port()}\n" for n in numbers)
        for number, member in zip(numbers, self.members):
            member.configure(number, peers)

    def start(self):
        """Also after a kill: starts those that do not run, and waits until all serve."""
        for member in self.members:
            if member.process is None or member.process.poll() is not None:
                member.spawn()
        for member in self.members:
            member.wait_up()
        return self

    def leader(self):
        """None during an election."""
        return next((member for member in self.members if member.leads()), None)

    def stop(self):
        for member in self.members:
            member.kill()
