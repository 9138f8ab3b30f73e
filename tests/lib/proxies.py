# SPDX-License-Identifier: Apache-2.0
"""Proxies between a client and a real server: one that cuts connections, one that adds TLS."""
import socket
import ssl
import struct
import threading
import time


class Relay:
    """Between clients and a server; `passed` is for others to override."""

    def __init__(self, target=None):
        self.target = target  # (host, port)
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def connect(self):
        return socket.create_connection(self.target)

    def accept(self):
        while True:
            try:
                client, _ = self.listener.accept()
            except OSError:
                return
            try:
                server = self.connect()
            except OSError:
                client.close()
                continue
            for way, source, to in (("up", client, server), ("down", server, client)):
                threading.Thread(target=self.copy, args=(way, source, to), daemon=True).start()

    def passed(self, way, data, source, to):
        """Passes it on. Whether the connection lives."""
        to.sendall(data)
        return True

    def copy(self, way, source, to):
        try:
            while (data := source.recv(65536)) and self.passed(way, data, source, to):
                pass
        except OSError:
            pass
        # The other direction's thread sees the end by itself.
        for one in (source, to):
            try:
                one.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass
            one.close()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


class SlowProxy(Relay):
    """In front of ClickHouse: holds each query back, as a busy server would."""

    def __init__(self, url, seconds):
        self.seconds = seconds
        super().__init__(("127.0.0.1", int(url.rsplit(":", 1)[1])))

    def passed(self, way, data, source, to):
        if way == "up" and data.startswith((b"POST /", b"GET /?")):
            time.sleep(self.seconds)
        return super().passed(way, data, source, to)


class CuttingProxy(Relay):
    """In front of a node: resets one connection when so many bytes have gone one way in all, and none after that."""

    def __init__(self, target=None):
        self.way, self.left, self.cuts = "up", -1, 0
        self.lock = threading.Lock()
        super().__init__(target)

    def cut_after(self, way, size):
        with self.lock:
            self.way, self.left, self.cuts = way, size, 0

    def allowed(self, way, data):
        with self.lock:
            if way != self.way or self.left < 0:
                return data
            part, self.left = data[: self.left], self.left - len(data)
            self.cuts += self.left < 0
            return part

    def passed(self, way, data, source, to):
        part = self.allowed(way, data)
        to.sendall(part)
        if len(part) < len(data):
            for one in (source, to):
                one.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        return len(part) == len(data)


class TlsProxy:
    """TLS in front of HOST:PORT; what it was sent is kept. clients: the authority whose certificates they need."""

    def __init__(self, address, certificate, key, clients=None):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        if clients:
            context.load_verify_locations(clients.certificate)
            context.verify_mode = ssl.CERT_REQUIRED
        self.address, self.heads = address, []
        self.left = None  # bytes of answers that it passes on; then it closes without close_notify
        self.listener = context.wrap_socket(socket.create_server(("127.0.0.1", 0)), server_side=True)
        self.url = f"https://127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.run, daemon=True).start()

    def run(self):
        while True:
            try:
                connection, _ = self.listener.accept()
            except ssl.SSLError:
                continue
            except OSError:
                return
            threading.Thread(target=self.serve, args=(connection,), daemon=True).start()

    def serve(self, connection):
        host, port = self.address.split(":")
        with connection, socket.create_connection((host, int(port))) as there:
            threading.Thread(target=self.answer, args=(there, connection), daemon=True).start()
            try:
                while data := connection.recv(65536):
                    self.heads.append(data.split(b"\r\n\r\n")[0])
                    there.sendall(data)
            except OSError:
                pass

    def answer(self, source, to):
        try:
            while data := source.recv(65536):
                if self.left is not None:
                    data, self.left = data[: self.left], self.left - min(self.left, len(data))
                to.sendall(data)
                if self.left == 0:
                    break
            to.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass

    def close(self):
        self.listener.close()
