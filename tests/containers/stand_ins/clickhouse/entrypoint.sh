#!/bin/bash
# SPDX-License-Identifier: Apache-2.0
#
# Starts the server as user 101. As in the official image, $CLICKHOUSE_USER replaces the user default, and root takes over
# a data folder that has another owner.
set -euo pipefail
if [[ $UID == 0 ]]; then
    [[ $(stat --format %u /var/lib/clickhouse) == 101 ]] || chown --recursive 101:101 /var/lib/clickhouse
    exec setpriv --reuid=101 --regid=101 --clear-groups "$0"
fi
cd /etc/clickhouse-server
[[ -z ${CLICKHOUSE_USER:-} ]] || cat > users.d/default-user.xml << END
<clickhouse><users>
  <default remove="1"/>
  <$CLICKHOUSE_USER>
    <access_management>${CLICKHOUSE_DEFAULT_ACCESS_MANAGEMENT:-0}</access_management>
    <password from_env="CLICKHOUSE_PASSWORD"/><profile>default</profile><networks><ip>::/0</ip></networks>
  </$CLICKHOUSE_USER>
</users></clickhouse>
END
exec python3 -B /opt/chdb_wheel.py /opt/chdb server
