#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The names that a source tree offers to programs. tests/lint/released compares today's with those of each release.

    tests/released/names.py REVISION > tests/released/REVISION.txt

A name is a pair: where it is offered, and what it is called there. A list has lines of "where: name | name …".
"""
import ast
import pathlib
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from typing import Any

import yaml

HERE = pathlib.Path(__file__).resolve().parent
# A later release changed structs and arguments of this one. Its programs are compiled again, so only names count.
WITHOUT_BINARIES = ("8f42924",)
BINARY = ("C layout", "C signature")

Names = Iterator[tuple[str, str]]


def read(root: pathlib.Path, *patterns: str) -> str:
    """All files that match, as one text. Files move between releases."""
    return "\n".join(path.read_text() for pattern in patterns for path in sorted(root.glob(pattern)))


def rows(text: str, macro: str) -> Iterator[list[str]]:
    """The arguments of each row of an X-macro; `macro` is a pattern."""
    for arguments in re.findall(rf"^(?:{macro})\((.*)\)\s*$", text, re.MULTILINE):
        yield [word.strip().strip('"') for word in re.findall(r'\s*"(?:\\.|[^"\\])*"|[^,]+', arguments)]


def each(where: str, pattern: str, text: str) -> Names:
    return ((where, name) for name in re.findall(pattern, text, re.MULTILINE))


def c_type(declaration: str) -> str:
    """'const char *name[3]' → 'const char *[3]'."""
    return " ".join(re.sub(r"(?<=[\s*])\w+\s*(\[.*\])?$", r"\1", declaration.strip()).split())


def c_names(root: pathlib.Path) -> Names:
    for version, block in re.findall(r"^(CHXA_\d+) \{(.*?)\}", read(root, "client/chxa.map"), re.MULTILINE | re.DOTALL):
        yield from each(f"C symbol {version}", r"^ +(\w+);", block)
    text = re.sub(r"/\*.*?\*/", "", read(root, "client/include/chxa/*.h"), flags=re.DOTALL)
    yield from each("C macro", r"^#define (\w+) ", text)
    yield from each("C type", r"^typedef [^;(]*?(\w+)[;(]", text)
    yield from (("C constant", f"{name}={value}") for name, value in re.findall(r"\b(CHXA_\w+) = (-?\d+)", text))
    for name, body in re.findall(r"^struct (\w+) \{(.*?)\};", text, re.MULTILINE | re.DOTALL):
        fields = [field for field in body.split(";")[:-1] if "(" not in field]
        for place, field in enumerate(fields):
            called = re.findall(r"(\w+)\s*(?:\[.*\])?$", field)[0]
            yield f"C struct {name}", called
            yield f"C layout {name}", f"{place} {called} {c_type(field)}"
    for result, name, arguments in re.findall(r"^CHXA_(?:API|SIZED) ([^;(]*?)(\w+)\(([^;)]*)\);", text, re.MULTILINE):
        yield "C function", name
        result = " ".join(result.replace("CHXA_MUST_CHECK", "").split())
        yield "C signature", f"{result} {name}({', '.join(map(c_type, arguments.split(',')))})"
    yield from each("XA key", r'\{"(\w+)", (?:VALUE_|")', read(root, "client/src/xa_info.c"))


def java_names(root: pathlib.Path, is_release: bool) -> Names:
    files = [path for path in root.glob("client/java/*/src/main/java/**/*.java") if path.name != "module-info.java"]
    if files:
        command = ["java", "-XX:TieredStopAtLevel=1", str(HERE / "JavaNames.java"), *map(str, files)]
        for line in subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.splitlines():
            owner, member, overrides = line.split("\t")
            if not (is_release and overrides == "true"):  # the supertype offers it, and is listed itself
                yield f"Java {owner}", member
    for where, module, call in (("Flink option", "flink", "key"), ("Connect setting", "connect", "define")):
        text = read(root, f"client/java/{module}/src/main/**/*.java")
        constants = dict(re.findall(r'\bString (\w+) = "([^"]+)";', text))
        for literal, constant in re.findall(rf'\b{call}\(\s*(?:"([^"]+)"|(\w+))', text):
            if literal or constant in constants:
                yield where, literal or constants[constant]


def python_members(name: str, node: ast.AST, known: dict[str, ast.AST]) -> Iterator[str]:
    """A function with its arguments, or a class with its own and its inherited methods."""
    yield name
    if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
        by_place = [argument.arg for argument in node.args.args if argument.arg != "self"]
        yield from (f"{name}({place} {argument})" for place, argument in enumerate(by_place))
        yield from (f"{name}({argument})" for argument in by_place + [each.arg for each in node.args.kwonlyargs])
    elif isinstance(node, ast.ClassDef):
        for base in map(ast.unparse, node.bases):
            if inherited := known.get(re.sub(r"^\w+\.|\[.*", "", base)):
                yield from python_members(name, inherited, known)
        for member in node.body:
            called = getattr(member, "name", "_")
            # Only `transaction` and a sink make a Transaction.
            if not called.startswith("_") or (called == "__init__" and name != "Transaction"):
                yield from python_members(f"{name}.{called}", member, known)


def python_names(root: pathlib.Path) -> Names:
    for prefix, exporter, definers in ("", "__init__.py", "_*.py"), ("aio.", "aio.py", "aio.py"):
        trees = [ast.parse(path.read_text()) for path in sorted(root.glob(f"client/python/chxa/{definers}"))]
        known: dict[str, ast.AST] = {node.name: node for tree in trees for node in tree.body if hasattr(node, "name")}
        exported = re.findall(r"__all__ = \[(.*?)\]", read(root, f"client/python/chxa/{exporter}"), re.DOTALL)
        for name in re.findall(r"\w+", "".join(exported)):
            yield from (("Python", prefix + each) for each in python_members(name, known.get(name, ast.Pass()), known))
    yield from each("Python error", r"^class (\w+)", read(root, "client/python/chxa/errors.py"))


def resolve(document: Any, node: Any) -> Any:
    while "$ref" in node:
        steps, node = node["$ref"].split("/")[1:], document
        for step in steps:
            node = node[step]
    return node


def members(document: Any, schema: Any, values: bool, prefix: str = "") -> Iterator[str]:
    """The paths of a JSON schema's members; with `values`, also the values of its enums."""
    schema = resolve(document, schema)
    parts = [part for key in ("allOf", "oneOf", "anyOf") for part in schema.get(key, ())]
    for part in parts + [schema[key] for key in ("items", "then") if key in schema]:
        yield from members(document, part, values, prefix)
    if values:
        yield from (f"{prefix}={value}" for value in schema.get("enum", ()))
    for name, member in schema.get("properties", {}).items():
        path = f"{prefix}.{name}" if prefix else name
        yield path
        yield from members(document, member, values, path)


def body_members(spec: Any, body: Any, values: bool) -> Iterator[str]:
    schema = resolve(spec, body).get("content", {}).get("application/json", {}).get("schema", {})
    return members(spec, schema, values)


def http_names(root: pathlib.Path) -> Names:
    yield from (("route", f"{row[0]} {row[1]}") for row in rows(read(root, "server/*/routes.def"), "HTTP_ROUTE"))
    code = read(root, "server/**/*.c", "server/**/*.def")
    yield from each("header", r'"(X-Chxa-\w[\w-]*)"', code)
    yield from each(
        "parameter of /", r'"(chxa_[a-z_]+)"', read(root, "server/*/api_clickhouse*.c", "server/sql/options.def")
    )
    spec = yaml.safe_load(read(root, "proto/openapi.yaml"))
    for path, item in spec["paths"].items():
        for method in item.keys() & {"get", "put", "post", "delete"}:
            route, operation = f"{method.upper()} {path}", item[method]
            for parameter in item.get("parameters", []) + operation.get("parameters", []):
                yield f"parameter of {route}", resolve(spec, parameter)["name"]
            for name in body_members(spec, operation.get("requestBody", {}), True):
                yield f"request of {route}", name
            for status, answer in operation["responses"].items():
                where = f"answer of {route}" if str(status).startswith("2") else "answer of an error"
                yield from ((where, name) for name in body_members(spec, answer, False))


def server_names(root: pathlib.Path) -> Names:
    errors = read(root, "proto/*errors.def", "client/src/*errors.def")
    yield from (("error", f"{row[1]}={row[0]}") for row in rows(errors, "CHXA_ERROR"))
    yield from (("state", row[1]) for row in rows(read(root, "proto/states.def"), "CHXA_STATE"))
    config = read(root, "server/base/config*.def")
    choices = {row[0]: row[2].split("|") for row in rows(config, "CONFIG_CHOICE")}
    choices |= {old: choices.get(key, []) for old, key in rows(config, "CONFIG_RENAMED")}
    for row in rows(config, "CONFIG_(?!GROUP)[A-Z]+"):
        yield "setting", row[0]
        yield from (("setting", f"{row[0]}={choice}") for choice in choices.get(row[0], ()))
    metrics = read(root, "server/base/metrics*.def")
    shapes = {row[1]: (row[0].lower(), *filter(None, row[2:4])) for row in rows(metrics, "METRIC")}
    shapes |= {old: shapes[name] for old, name in rows(metrics, "METRIC_RENAMED")}
    for name, (kind, *labels) in shapes.items():
        yield kind, name
        yield from ((kind, f"{name}{{{label}}}") for label in labels)


def tool_names(root: pathlib.Path) -> Names:
    commands = [row[0] for row in rows(read(root, "client/tool/commands.def"), "TOOL_COMMAND")]
    yield from (("command", command) for command in commands)
    sets = dict(re.findall(r"^#define (C_\w+)(.*)", read(root, "client/tool/args.c").replace("\\\n", ""), re.MULTILINE))

    def takers(expression: str) -> set[str]:
        if "C_ALL" in expression:
            return {"COMMAND"}
        inner = [takers(sets[name]) for name in re.findall(r"\bC_\w+", expression)]
        return set(re.findall(r"BIT\((\w+)\)", expression)).union(*inner)

    text = read(root, "client/tool/options*.def")
    by_field = {row[0]: row for row in rows(text, "TOOL_OPTION")}
    options = [(f"--{row[1]}", row[5]) for row in by_field.values()]
    options += [(f"-{row[2][1]}", row[5]) for row in by_field.values() if row[2] != "0"]
    options += [(f"--{name}", by_field[field][5]) for name, field in rows(text, "TOOL_ALIAS")]
    for field, name, _, expression in rows(text, "TOOL_OLD_OPTION"):
        options.append((f"--{name}", expression))
        if field in by_field and by_field[field][1] == name and by_field[field][2] != "0":
            options.append((f"-{by_field[field][2][1]}", expression))
    yield from ((f"option of chxa {command}", name) for name, expression in options for command in takers(expression))
    yield from each("environment of chxa", r'getenv\("(\w+)"\)', read(root, "client/tool/**/*.c"))
    yield from each("exit code of chxa", r"^    (TOOL_\w+ = \d+)", read(root, "client/tool/tool.h"))
    schema = yaml.safe_load(read(root, "deploy/chxa.schema.json"))
    yield from (("output of chxa --json", name) for name in members(schema, schema, False))


def offered(root: pathlib.Path, is_release: bool = False) -> set[tuple[str, str]]:
    clients = {*c_names(root), *java_names(root, is_release), *python_names(root)}
    return {*clients, *http_names(root), *server_names(root), *tool_names(root)}


def parse(text: str) -> set[tuple[str, str]]:
    lines = [line.split(": ", 1) for line in text.splitlines() if not line.startswith("#")]
    return {(where, name) for where, names in lines for name in names.split(" | ")}


def print_list(revision: str) -> None:
    with tempfile.TemporaryDirectory() as folder:
        archive = subprocess.check_output(["git", "-C", HERE.parent.parent, "archive", revision])
        subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
        names = offered(pathlib.Path(folder), is_release=True)
    line = f"# SPDX-License-Identifier: Apache-2.0\n# Made by tests/released/names.py {revision}. Never edit it."
    for where, name in sorted(names):
        if revision in WITHOUT_BINARIES and where.startswith(BINARY):
            continue
        if line.startswith(f"{where}: ") and len(line) + len(name) < 200:
            line += f" | {name}"
        else:
            print(line)
            line = f"{where}: {name}"
    print(line)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    print_list(sys.argv[1])
