# SPDX-License-Identifier: Apache-2.0
"""An operator's requests for a blocked commit."""

from rest import Client


def lost_parts(engine):
    """Numbers of the parts in lost/."""
    steps = [path.split("/") for path in engine.staged()]
    return [path[2] for path in steps if path[0] == "lost" and len(path) == 3 and path[2].isdigit()]


def discard(client, xid):
    return client.request("POST", Client.path(xid, "resolve", reason="gone", wait_ms=10000), b'{"action": "discard"}')


def convert(client, xid):
    return client.request("POST", Client.path(xid, "resolve", reason="altered"), b'{"action": "convert"}')
