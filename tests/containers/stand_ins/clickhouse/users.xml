<!-- SPDX-License-Identifier: Apache-2.0 -->
<clickhouse>
  <users>
    <default><password/><profile>default</profile><networks><ip>127.0.0.1</ip></networks></default>
  </users>
  <profiles><default/></profiles>
  <quotas><default/></quotas>
</clickhouse>
