# SPDX-License-Identifier: Apache-2.0
"""Where no row policy can be stored, writes wait for the REVOKEs that keep limited users out of scratch tables."""

import re

import pytest

import servers
import versions
from rest import Client
from tool import Tool

ALL = "GRANT SELECT ON *.*"
POLICY = "<databases><db><t><filter>k = 1</filter></t></db></databases>"
PROFILES = """<filtered><additional_table_filters>{'db.t': 'k = 1'}</additional_table_filters></filtered>
<derived><profile>filtered</profile></derived>"""
# name: (more XML, grants)
NAMED = {
    "tenant": (POLICY, [ALL]),
    "writer": (POLICY, [ALL, "GRANT INSERT ON *.*"]),
    "member": (POLICY, ["GRANT analysts"]),
    "half_closed": (POLICY, [ALL, "REVOKE ALL ON chxa.*"]),
    "no_pay": ("", [ALL, "REVOKE SELECT(pay) ON hr.staff"]),
    "auditor": ("", ["GRANT SELECT ON chxa_s_by_*.*", "GRANT SELECT ON db.*"]),
    "sifted": ("<profile>derived</profile>", [ALL]),
}
OTHERS = {
    "unlimited": ("", [ALL, "REVOKE SELECT ON system.*"]),
    "closed": (POLICY, [ALL, "REVOKE ALL ON chxa.*", "REVOKE ALL ON chxa_s_*.*"]),
    "narrow": (POLICY, ["GRANT SELECT ON db.*", "GRANT ALL ON chxa_s_by_narrow.*"]),
}


def users_xml(advised):
    def holder(name, more, grants):
        own = [found[1] for one in advised if (found := re.fullmatch(f"(.*) (TO|FROM) `{name}`;", one))]
        return f"<{name}>{more}{servers.grants_xml(grants + own)}</{name}>"

    users = "".join(holder(name, f"<password/>{more}", grants) for name, (more, grants) in (NAMED | OTHERS).items())
    return f"{users}</users><roles>{holder('analysts', '', [ALL])}</roles><users>"


@pytest.mark.versions(since="26.7")
@pytest.mark.parametrize("engine_name", ["26.12"])
def test_the_revokes_close_the_scratch_tables(engine_name, home, start_node):
    server = servers.clickhouse(engine_name, home / "clickhouse")
    versions.skip_unless_users(server.version)
    if versions.is_whole(server.version):
        pytest.skip("a whole server stores row policies")
    server.profiles = PROFILES

    def start(advised):
        server.users = users_xml(advised)
        server.start()
        return start_node(server, "sqlite")

    def write(name="t"):
        server.query("CREATE DATABASE IF NOT EXISTS db")
        server.query(f"CREATE TABLE IF NOT EXISTS db.{name} (k UInt8) ENGINE = MergeTree ORDER BY k")
        client = Client(node.url)
        client.begin(name)
        return client.write(name, f"INSERT INTO db.{name} FORMAT TSV", "2\n")

    def finding(user, status):
        [report] = Tool(node.url).json("doctor", "--user", user, exit=status)["nodes"]
        return next(check for check in report["checks"] if check["name"] == "readers"), report["grants"]

    def reads(user, *databases):
        return "1" in [server.value(f"CHECK GRANT SELECT ON {name}.t", settings={"user": user}) for name in databases]

    def readers():
        return {user for user in NAMED | OTHERS if reads(user, "chxa", "chxa_s_1_1", "chxa_s_by_ann")}

    try:
        node = start([])
        assert readers() == {*NAMED, "unlimited"}
        check, advised = finding("admin", 0)
        assert (check["status"], set(re.findall(r"(\w+) \(limited", check["message"]))) == ("warning", {*NAMED}), check
        check, shown = finding("narrow", 0)
        assert (check["status"], "tenant" in check["message"], shown) == ("warning", False, [])
        message = write().fails("ACCESS_DENIED").error["message"]
        assert "chxa doctor" in message and "tenant" not in message
        write("other").ok()
        node.stop()
        server.stop()

        node = start(advised)
        assert readers() == {"unlimited"}
        assert reads("writer", "chxa_s_by_writer") and reads("member", "db")
        check, advised = finding("admin", 0)
        assert (check["status"], advised) == ("ok", []), check
        write().ok()
        node.stop()
    finally:
        server.stop()
