<!-- SPDX-License-Identifier: Apache-2.0 -->
<!-- For both servers of compose.yaml. ClickHouse needs the secret to read from the other shard; chxad does not use it. -->
<clickhouse>
  <remote_servers>
    <two_shards>
      <secret from_env="CHXAD_PASSWORD"/>
      <shard><replica><host>clickhouse1</host><port>9000</port></replica></shard>
      <shard><replica><host>clickhouse2</host><port>9000</port></replica></shard>
    </two_shards>
  </remote_servers>
  <zookeeper><node><host>zookeeper</host><port>2181</port></node></zookeeper>
  <!-- A container comes back with a new address. -->
  <disable_internal_dns_cache>1</disable_internal_dns_cache>
</clickhouse>
