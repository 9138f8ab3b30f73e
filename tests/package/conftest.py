# SPDX-License-Identifier: Apache-2.0
import pytest

from fixtures import *


def pytest_itemcollected(item):
    item.add_marker(pytest.mark.only_in("package"))
