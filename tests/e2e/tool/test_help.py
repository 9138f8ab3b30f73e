# SPDX-License-Identifier: Apache-2.0
"""The help texts come in groups, lose no entry to them, and fit into 100 columns."""

import re
import subprocess

import servers
from tool import Tool


def listed(path, pattern):
    return sorted(re.findall(pattern, (servers.ROOT / path).read_text(), re.M))


def width(text):
    return max(map(len, text.splitlines()))


def test_the_tool():
    general, load = Tool()("--help").out, Tool()("load", "--help").out
    commands = re.findall(r"^  ([a-z]+)  ", general, re.M)
    assert sorted(commands) == listed("client/tool/commands.def", r"^TOOL_COMMAND\((\w+)")
    assert commands[0] == "load" and "share/doc/chxa" in general
    options = re.findall(r"^  ....--([a-z-]+)", load, re.M)
    of_load = r'^TOOL_OPTION\(\w+, "([a-z-]+)".*C_(?:LOAD|CHANGE|ALL)'
    assert options[0] == "table" and sorted(options) == listed("client/tool/options.def", of_load)
    assert width(general + "".join(Tool()("help", command).out for command in commands)) <= 100


def test_the_server():
    text = subprocess.check_output([servers.BUILD / "chxad", "--help"], text=True)
    setting = re.compile(r"^  --(\w+)$", re.M)
    assert sorted(setting.findall(text)) == listed("server/base/config.def", r"^CONFIG_\w+\((\w+),")
    assert len(setting.findall(text.split("\nThe node\n")[0])) == 9
    assert width(text) <= 100 and "share/doc/chxa" in text
