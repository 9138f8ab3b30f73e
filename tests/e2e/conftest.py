# SPDX-License-Identifier: Apache-2.0
from fixtures import *  # noqa: F403


def pytest_collection_modifyitems(items):
    """A worker takes a whole file. These two are long, and would otherwise run alone at the end."""
    items.sort(key=lambda item: item.path.name not in ("test_views.py", "test_xa.py"))
