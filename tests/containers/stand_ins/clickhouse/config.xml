<!-- SPDX-License-Identifier: Apache-2.0 -->
<clickhouse>
  <listen_host>0.0.0.0</listen_host>
  <http_port>8123</http_port><tcp_port>9000</tcp_port><interserver_http_port>9009</interserver_http_port>
  <path>/var/lib/clickhouse/</path>
  <users_config>users.xml</users_config>
  <access_control_path>/var/lib/clickhouse/access/</access_control_path>
  <distributed_ddl><path>/clickhouse/task_queue/ddl</path></distributed_ddl>
  <logger><level>warning</level><console>1</console></logger>
  <mlock_executable>false</mlock_executable>
  <send_crash_reports><enabled>false</enabled></send_crash_reports>
  <!-- An idle server takes less of the processor. -->
  <async_insert_threads>1</async_insert_threads>
  <asynchronous_metrics_update_period_s>120</asynchronous_metrics_update_period_s>
  <background_schedule_pool_size>24</background_schedule_pool_size>
</clickhouse>
