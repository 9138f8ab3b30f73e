# SPDX-License-Identifier: Apache-2.0
"""An HTTP port for a ClickHouse whose package has none (26.3).

Statements, parts and files are ClickHouse's own. Of its HTTP interface this has only what chxad and the tests need:
the statement, its settings and its rows. There are no users, compressed bodies, query ids or summaries, and a body is
read whole before its INSERT starts.
"""
import http.server
import os
import pathlib
import re
import shutil
import tempfile
import urllib.parse

INSERT = re.compile(r"(?P<head>\s*INSERT\s.*?)\s(?P<tail>(SETTINGS\s.*)?FORMAT\s+\w+)\s*", re.I | re.S)
NOT_SETTINGS = {"query", "query_id", "database", "wait_end_of_query", "user", "password", "default_format"}
NOT_SETTINGS |= {"buffer_size"}


def literal(text):
    return "'" + text.replace("\\", "\\\\").replace("'", "\\'") + "'"


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def read_body(self):
        if self.headers.get("Transfer-Encoding") != "chunked":
            return self.rfile.read(int(self.headers.get("Content-Length", 0)))
        chunks = []
        while size := int(self.rfile.readline(), 16):
            chunks.append(self.rfile.read(size))
            self.rfile.readline()
        self.rfile.readline()
        return b"".join(chunks)

    def run(self, parameters, statement):
        """A connection is a session, so each request has its own."""
        connection = self.server.connect()
        try:
            settings = [f"{name} = {literal(value)}" for name, value in parameters.items() if name not in NOT_SETTINGS]
            connection.query("SET " + ", ".join(["throw_if_no_data_to_insert = 0", *settings]))
            if "database" in parameters:
                connection.query("USE `" + re.sub(r"[`\\]", r"\\\g<0>", parameters["database"]) + "`")
            return connection.query(statement, "TabSeparated").bytes()
        finally:
            connection.close()

    def run_with_body(self, parameters, body):
        """The library would end the rows at an empty line, so they go through a file."""
        query = parameters.get("query", "")
        insert = INSERT.fullmatch(query)
        if not (insert and body):
            return self.run(parameters, b"\n".join(filter(None, (query.encode(), body))))
        with tempfile.NamedTemporaryFile(dir=".") as rows:
            rows.write(body)
            rows.flush()
            return self.run(parameters, f"{insert['head']} FROM INFILE {literal(rows.name)} {insert['tail']}")

    def answer(self):
        parameters = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(self.path).query, keep_blank_values=True))
        sent = self.read_body()
        try:
            body = self.run_with_body(parameters, sent) if sent or "query" in parameters else b"Ok.\n"
            self.send_response(200)
        except RuntimeError as error:
            body = f"{error}\n".encode()
            self.send_response(500)
            self.send_header("X-ClickHouse-Exception-Code", (re.findall(r"Code: (\d+)", str(error)) or ["1"])[0])
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = answer


def serve(engine):
    port = int(re.search(r"<http_port>(\d+)", pathlib.Path("config.xml").read_text()).group(1))
    os.makedirs("data/metadata", exist_ok=True)  # or else the engine never drops a table
    # As a server does. chxad looks there for the secrets of clusters.
    os.makedirs("data/preprocessed_configs", exist_ok=True)
    for name in ("config.xml", "users.xml"):
        shutil.copy(name, "data/preprocessed_configs")
    server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler, bind_and_activate=False)
    server.connect = lambda: engine.connect(f"{os.getcwd()}/data?config-file={os.getcwd()}/config.xml")
    server.first = server.connect()  # the engine ends with its last connection
    server.request_queue_size = 128
    server.server_bind()
    server.server_activate()
    server.serve_forever()
