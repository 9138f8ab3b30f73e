# SPDX-License-Identifier: Apache-2.0
# Values that add a chxad to each server of Bitnami's chart, for a release named shop. Set chxad's image.
# deploy/docs/charts.md has the steps, and says how far this file was tested.
auth: {username: admin, existingSecret: chxa, existingSecretKey: admin}
usersdFiles:
  chxa.xml: |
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
extraEnvVars:
  - name: CHXAD_PASSWORD
    valueFrom: {secretKeyRef: {name: chxa, key: password}}
  - name: LOADER_PASSWORD
    valueFrom: {secretKeyRef: {name: chxa, key: loader}}
sidecars:
  - name: chxad
    image: chxa:0.10.0
    args:
      - --node=$(POD)
      - --listen=0.0.0.0:8124
      - --advertise=http://$(POD_IP):8124
      - --forward=true
      - --store=zookeeper:shop-clickhouse-keeper-headless:9181/chxa
      - --clickhouse_user=chxa
      - --clickhouse_password_file=/etc/chxa/secret/password
    env:
      - name: POD
        valueFrom: {fieldRef: {fieldPath: metadata.name}}
      - name: POD_IP
        valueFrom: {fieldRef: {fieldPath: status.podIP}}
    readinessProbe: # while it fails, readers lose this pod too
      httpGet: {path: /readyz, port: 8124}
      periodSeconds: 2
      timeoutSeconds: 5
    securityContext:
      runAsUser: 1001 # ClickHouse's user in this chart
      runAsGroup: 1001
      allowPrivilegeEscalation: false
      capabilities: {drop: [ALL]}
      readOnlyRootFilesystem: true
    volumeMounts:
      - {name: data, mountPath: /bitnami/clickhouse}
      - {name: chxad-password, mountPath: /etc/chxa/secret, readOnly: true}
extraVolumes:
  - name: chxad-password
    secret: {secretName: chxa, defaultMode: 0440, items: [{key: password, path: password}]}
service:
  sessionAffinity: ClientIP # a transaction in SQL lives in the pod of its BEGIN
  extraPorts:
    - {name: chxad, port: 8124, targetPort: 8124}
networkPolicy: # the chart's policy closes every port that it does not know
  extraIngress:
    - ports: [{port: 8124}]
