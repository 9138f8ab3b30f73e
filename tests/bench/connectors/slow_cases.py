# SPDX-License-Identifier: Apache-2.0
"""The Flink sinks when a proxy holds back each query. With --interval 1, a checkpoint outlasts its interval."""

import flink_cases
from page import table
from proxies import SlowProxy
from sink_lab import matrix

SINKS = ("plain", "encoder")
MODULES = flink_cases.MODULES
DELAY_S = 0.1

settings = matrix


class Runner(flink_cases.Runner):
    def __init__(self, site, wanted):
        self.proxy = SlowProxy(site.clickhouse.url, DELAY_S)
        site.node.stop()
        site.node.options["clickhouse"] = self.proxy.url
        site.node.start()
        super().__init__(site, wanted)

    def plain_url(self):
        return self.proxy.url


def speeds(results):
    rows = (
        (
            f"{setting['parallelism']} subtasks, {setting['interval']} s" + ", a view" * (setting["view"] == "yes"),
            results.rate("plain", setting),
            f"{results.speed('encoder', 'plain', setting):.2f}",
        )
        for setting in results.settings()
    )
    return table((f"each query delayed by {DELAY_S} s", *SINKS), *rows)


SECTIONS = {"slow-flink": speeds}
