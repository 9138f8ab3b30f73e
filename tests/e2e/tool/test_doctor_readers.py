# SPDX-License-Identifier: Apache-2.0
"""The doctor names the users who could read hidden rows in scratch tables, and its REVOKEs keep them out."""

import re

import pytest

import servers
import versions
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
    "auditor": ("", ["GRANT SELECT ON chxa_s_by_*.*"]),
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


@pytest.mark.versions(since="25.8")
@pytest.mark.parametrize("engine_name", ["25.8", "26.12"])
def test_the_revokes_close_the_scratch_tables(engine_name, home, start_node):
    server = servers.clickhouse(engine_name, home / "clickhouse")
    versions.skip_unless_users(server.version)
    server.profiles = PROFILES

    def start(advised):
        server.users = users_xml(advised)
        server.start()
        return start_node(server, "sqlite")

    def finding(user):
        [report] = Tool(node.url).json("doctor", "--user", user)["nodes"]
        return next(check for check in report["checks"] if check["name"] == "readers"), report["grants"]

    def reads(user, *databases):
        return "1" in [server.value(f"CHECK GRANT SELECT ON {name}.t", settings={"user": user}) for name in databases]

    def readers():
        return {user for user in NAMED | OTHERS if reads(user, "chxa", "chxa_s_1_1", "chxa_s_by_ann")}

    try:
        node = start([])
        assert readers() == {*NAMED, "unlimited"}
        check, advised = finding("admin")
        assert (check["status"], set(re.findall(r"(\w+) \(limited", check["message"]))) == ("warning", {*NAMED}), check
        check, shown = finding("narrow")
        assert (check["status"], "tenant" in check["message"], shown) == ("warning", False, [])
        node.stop()
        server.stop()

        node = start(advised)
        assert readers() == {"unlimited"}
        assert reads("writer", "chxa_s_by_writer") and reads("member", "db")
        check, advised = finding("admin")
        assert (check["status"], advised) == ("ok", []), check
        node.stop()
    finally:
        server.stop()
