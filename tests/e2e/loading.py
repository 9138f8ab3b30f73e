# SPDX-License-Identifier: Apache-2.0
"""What the tests of chxa load share: tables to load into, and the two outcomes that a load may have."""
import json

from tool import Tool

TABLES = {
    "people": "name String, city String",
    "sales": "name String, id UInt32, day Date, amount Float64, city String",
}
PEOPLE = [["Ann", "Oslo"], ["Bo", "Rome"]]
SALES = [
    ["Bo", 2, "2024-11-25", 20, "Oslo"],
    ["Cy", 3, "2024-01-02", 7.75, "Rome"],
    ["Zoë", 1, "2024-03-04", 12.5, "Köln"],
]
HEADER = "name,id,day,amount,city\n"
ROWS = "Zoë,1,2024-03-04,12.5,Köln\nBo,2,2024-11-25,20,Oslo\nCy,3,2024-01-02,7.75,Rome\n"
GOOD = HEADER + ROWS
NAMED = ("--format", "CSVWithNames")


class Loader:
    """Loads into one table, which is empty before each load."""

    def __init__(self, engine, node, folder, name, columns=None):
        self.engine, self.folder, self.tool = engine, folder, Tool(node.url)
        self.table = engine.make(name, columns or TABLES[name], "ENGINE = MergeTree ORDER BY tuple()")
        self.words = ("load", "--table", f"{engine.database}.{name}")

    def file(self, name, content):
        path = self.folder / name
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        return path

    def take_rows(self):
        rows = json.loads(self.engine.query(f"SELECT * FROM {self.table} FORMAT JSONCompact"))["data"]
        if rows:
            self.engine.query(f"TRUNCATE TABLE {self.table}")
        return sorted(rows, key=str)

    def run(self, name, content, options, status):
        if name == "-":
            data = content.encode() if isinstance(content, str) else content
            return self.tool(*self.words, *options, input=data, exit=status)
        return self.tool(*self.words, *options, self.file(name, content), exit=status)

    def loads(self, name, content, rows, *options, says=None):
        """The file gives these rows. `says` is in the one line about it; "": there is no such line."""
        done = self.run(name, content, options, 0)
        assert self.take_rows() == rows, done
        assert says is None or (says in done.err and done.err.count("\n") == bool(says)), done
        return done

    def refuses(self, name, content, line, cause, *options, advice=""):
        """Nothing is committed, and a short first line has the file, the line and the cause."""
        done = self.run(name, content, options, 1)
        first = done.err.splitlines()[0].replace(f"{self.folder}/", "")
        place = ("standard input" if name == "-" else name) + (f", line {line}:" if line else ":")
        assert first.startswith(f"chxa: {place}"), done
        assert cause in first, done
        assert len(first) < 200, done
        assert advice in done.err, done
        assert self.engine.count(self.table) == 0
        return done
