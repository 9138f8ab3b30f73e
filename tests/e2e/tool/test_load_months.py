# SPDX-License-Identifier: Apache-2.0
"""chxa load with English names of months, as spreadsheets and databases write them."""

import calendar
import datetime
import json
import random

import pytest

from loading import Loader

pytestmark = pytest.mark.versions

MODES = [("--setting", f"date_time_input_format={mode}") for mode in ("basic", "best_effort")]
# d: the day; dd: with two digits; th: its ending; mon, MON, month: the month; day, weekday: the day of the week.
DAYS = [
    "{d} {mon} {y}",
    "{dd} {month} {y}",
    "{dd}-{MON}-{y}",
    "{dd}{MON}{y}",
    "{dd}/{mon}/{y}",
    "{d}{th} {month}, {y}",
    "{mon} {d}, {y}",
    "{mon} {d:2} {y}",
    "{mon}. {d}, {y}",
    "{mon}-{dd}-{y}",
    "{month} {d}{th}, {y}",
    "{y}-{mon}-{dd}",
    "{day}, {dd} {mon} {y}",
    "{weekday}, {month} {d}, {y}",
]
# What follows the day, and its time in UTC.
CLOCKS = {
    "": "00:00:00",
    " 13:05": "13:05:00",
    " 9:05:07": "09:05:07",
    ", 12:05:07 AM": "00:05:07",
    ", 1:05\u202fPM": "13:05:00",
    " at 12:05 pm": "12:05:00",
    "  1:05PM": "13:05:00",
    "  1:05:07:000PM": "13:05:07",
    " 01.05.07.000000 PM": "13:05:07",
    " 01.05.07.000000 PM +02:00": "11:05:07",
    ":13:05:07 -0330": "16:35:07",
    " 13:05:07 GMT": "13:05:07",
}


def spelled(day, form):
    month, weekday = calendar.month_name[day.month], calendar.day_name[day.weekday()]
    ending = "th" if 11 <= day.day <= 13 else {1: "st", 2: "nd", 3: "rd"}.get(day.day % 10, "th")
    names = {"mon": month[:3], "MON": month[:3].upper(), "month": month, "day": weekday[:3], "weekday": weekday}
    return form.format(d=day.day, dd=f"{day.day:02}", th=ending, y=day.year, **names)


def stores(loader, cases, *options):
    """Each text becomes its value, in CSV with commas and with semicolons, in TSV and in JSON."""
    rows = list(enumerate(cases))
    files = {
        "a.csv": "".join(f'{i},"{text}"\n' for i, text in rows),
        "semicolons.csv": "".join(f"{i};{text}\n" for i, text in rows),
        "a.tsv": "id\tv\n" + "".join(f"{i}\t{text}\n" for i, text in rows),
        "a.json": "".join(json.dumps({"id": i, "v": text}, ensure_ascii=False) + "\n" for i, text in rows),
    }
    for name, content in files.items():
        loader.run(name, content, options, 0)
        assert {rows[i][1]: value for i, value in loader.take_rows()} == cases, name


@pytest.mark.both_pairs
def test_every_spelling(engine, node, tmp_path):
    chance = random.Random(1)

    def any_day():
        return datetime.date(1971, 1, 1) + datetime.timedelta(days=chance.randrange(40_000))

    days = {spelled(day := any_day(), form): str(day) for form in DAYS for _ in range(12)}
    days |= {"5 Sept 2026": "2026-09-05", "25 march 2026": "2026-03-25", "25-MAR-2026 12.00.00 AM": "2026-03-25"}
    stores(Loader(engine, node, tmp_path, "days", "id UInt32, v Date"), days)

    times = {spelled(day := any_day(), form) + clock: f"{day} {utc}" for form in DAYS for clock, utc in CLOCKS.items()}
    late_years = ["Thu Mar  5 13:05:07 2026", "Thu Mar 05 13:05:07 UTC 2026", "Thu Mar 5 15:05:07 2026 +0200"]
    times |= dict.fromkeys(late_years, "2026-03-05 13:05:07")
    loader = Loader(engine, node, tmp_path, "times", "id UInt32, v DateTime('UTC')")
    for mode in MODES:
        stores(loader, times, *mode)


@pytest.mark.slow
@pytest.mark.usefixtures("only_26")
def test_fractions_zones_and_elements(engine, node, tmp_path):
    loader = Loader(engine, node, tmp_path, "t", "id UInt32, v Nullable(DateTime64(3, 'Europe/Berlin'))")
    cases = {
        "25-MAR-2026 01.05.07.250000 PM": "2026-03-25 13:05:07.250",
        "Mar 25 2026  1:05:07:025PM": "2026-03-25 13:05:07.025",
        "Wed, 25 Mar 2026 13:05:07 GMT": "2026-03-25 14:05:07.000",
        "4 March 1965": "1965-03-04 00:00:00.000",
    }
    for mode in MODES:
        stores(loader, cases, *mode)
    lists = Loader(engine, node, tmp_path, "lists", "v Array(Date)")
    lists.loads("a.tsv", "['Mar 25, 2026','1 Apr 2026']\n", [[["2026-03-25", "2026-04-01"]]])


def test_what_is_ambiguous_or_wrong(engine, node, tmp_path):
    for name in "Date", "DateTime":
        loader = Loader(engine, node, tmp_path, name, f"id UInt32, v {name}")
        for text, cause in (
            ("25-Mar-26", "has no year of four digits"),
            ("Mar 25", "is not a date"),
            ("31 Apr 2026", "is not a day of the calendar"),
            ("25 Mar 1965", "is out of range"),
            ("25 Mar 2026 25:00", "is not a time of day"),
            ("03/04/2026", "day and month swapped"),
        ):
            loader.refuses("a.csv", f"1,25 Mar 2026\n2,{text}\n", 2, cause)
    loader.refuses("a.csv", "1,25 Mar 2026\n2,25 Mar 2026 10:00 CST\n", 2, "zone that is no offset", *MODES[0])
