# SPDX-License-Identifier: Apache-2.0
"""A machine whose power a test can cut."""

import pytest

from power import Machine


@pytest.fixture
def machine(home, engine_name, store_name, replicated, lab):
    machine = Machine(home, engine_name, lab.zookeeper if replicated or store_name == "zookeeper" else None)
    try:
        machine.start(store_name)
        yield machine
    finally:
        machine.remove()
