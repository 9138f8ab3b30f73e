<!-- SPDX-License-Identifier: Apache-2.0 -->
<!-- For both Compose files: chxad's account, and an ordinary user. ClickHouse's image makes the user admin. -->
<clickhouse>
  <users>
    <chxa>
      <password from_env="CHXAD_PASSWORD"/>
      <networks><ip>::/0</ip></networks>
      <profile>default</profile>
      <!-- The grants of deploy/docs/security.md. In place of *.* you can name your databases. -->
      <grants>
        <query>GRANT SELECT, INSERT, dictGet ON *.*</query>
        <query>GRANT OPTIMIZE, SYSTEM MERGES ON *.*</query>
        <query>GRANT ALTER DELETE ON *.*</query>
        <query>GRANT ALTER UPDATE ON *.*</query>
        <query>GRANT CREATE TEMPORARY TABLE ON *.*</query>
        <query>GRANT ALL ON chxa.*</query>
        <query>GRANT ALL ON chxa_s_*.*</query>
        <query>GRANT SELECT ON system.*</query>
        <query>GRANT SHOW TABLES, SHOW COLUMNS ON *.*</query>
        <query>GRANT SHOW ROW POLICIES ON *.*</query>
        <query>GRANT TABLE ENGINE ON *</query>
      </grants>
    </chxa>
    <loader>
      <password from_env="LOADER_PASSWORD"/>
      <networks><ip>::/0</ip></networks>
      <profile>default</profile>
      <grants>
        <query>GRANT ALL ON default.*</query>
        <query>GRANT SELECT, INSERT ON chxa_s_by_loader.*</query>
        <query>GRANT ALTER DELETE ON chxa_s_by_loader.chxad_dry_*</query>
        <query>GRANT CREATE TEMPORARY TABLE ON *.*</query>
      </grants>
    </loader>
  </users>
</clickhouse>
