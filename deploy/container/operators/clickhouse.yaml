# SPDX-License-Identifier: Apache-2.0
# Two replicas under ClickHouse's own operator, each with a chxad. Set chxad's image. It needs a KeeperCluster named shop.
# deploy/docs/charts.md has the steps, and says how far this file was tested.
apiVersion: clickhouse.com/v1alpha1
kind: ClickHouseCluster
metadata:
  name: shop
spec:
  replicas: 2
  keeperClusterRef: {name: shop}
  dataVolumeClaimSpec:
    accessModes: [ReadWriteOnce]
    resources: {requests: {storage: 100Gi}}
  settings:
    defaultUserPassword: # or the user default has none
      secret: {name: chxa, key: admin}
    extraUsersConfig:
      users:
        admin:
          password: {"@from_env": ADMIN_PASSWORD}
          networks: {ip: "::/0"}
          profile: default
          access_management: 1
        chxa:
          password: {"@from_env": CHXAD_PASSWORD}
          networks: {ip: "::/0"}
          profile: default
          grants:
            query:
              - GRANT SELECT, INSERT, dictGet ON *.*
              - GRANT OPTIMIZE, SYSTEM MERGES ON *.*
              - GRANT ALTER DELETE ON *.*
              - GRANT ALTER UPDATE ON *.*
              - GRANT CREATE TEMPORARY TABLE ON *.*
              - GRANT ALL ON chxa.*
              - GRANT ALL ON chxa_s_*.*
              - GRANT SELECT ON system.*
              - GRANT SHOW TABLES, SHOW COLUMNS ON *.*
              - GRANT SHOW ROW POLICIES ON *.*
              - GRANT TABLE ENGINE ON *
        loader:
          password: {"@from_env": LOADER_PASSWORD}
          networks: {ip: "::/0"}
          profile: default
          grants:
            query:
              - GRANT ALL ON default.*
              - GRANT SELECT, INSERT ON chxa_s_by_loader.*
              - GRANT ALTER DELETE ON chxa_s_by_loader.chxad_dry_*
              - GRANT CREATE TEMPORARY TABLE ON *.*
  containerTemplate:
    env:
      - name: ADMIN_PASSWORD
        valueFrom: {secretKeyRef: {name: chxa, key: admin}}
      - name: CHXAD_PASSWORD
        valueFrom: {secretKeyRef: {name: chxa, key: password}}
      - name: LOADER_PASSWORD
        valueFrom: {secretKeyRef: {name: chxa, key: loader}}
  podTemplate:
    securityContext: {runAsUser: 101, runAsGroup: 101, fsGroup: 101, fsGroupChangePolicy: OnRootMismatch}
    initContainers:
      # It stops after ClickHouse, so a commit that is running then waits for the next start.
      - name: chxad
        image: chxa:0.10.0
        restartPolicy: Always # it starts before ClickHouse, so it must have no startupProbe on /readyz
        args:
          - --node=$(POD)
          - --listen=0.0.0.0:8124
          - --advertise=http://$(POD_IP):8124
          - --forward=true
          - --store=zookeeper:shop-keeper-headless:2181/chxa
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
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          readOnlyRootFilesystem: true
        volumeMounts:
          - {name: clickhouse-storage-volume, mountPath: /var/lib/clickhouse, subPath: var-lib-clickhouse}
          - {name: chxad-password, mountPath: /etc/chxa/secret, readOnly: true}
    volumes:
      - name: chxad-password
        secret: {secretName: chxa, defaultMode: 0440, items: [{key: password, path: password}]}
---
apiVersion: v1
kind: Service
metadata:
  name: chxa
spec:
  sessionAffinity: ClientIP # a transaction in SQL lives in the pod of its BEGIN
  selector:
    app: shop-clickhouse
  ports:
    - {name: chxad, port: 8124}
