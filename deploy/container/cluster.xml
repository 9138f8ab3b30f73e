<!-- SPDX-License-Identifier: Apache-2.0 -->
<!-- For both servers of compose.yaml. ClickHouse needs the secret to read from the other shard; chxad does not use it. -->
<clickhouse>
  <remote_servers>
    <two_shards>
      <secret from_env="CLICKHOUSE_PASSWORD"/>
      <shard><replica><host>clickhouse1</host><port>9000</port></replica></shard>
      <shard><replica><host>clickhouse2</host><port>9000</port></replica></shard>
    </two_shards>
  </remote_servers>
</clickhouse>
