# SPDX-License-Identifier: Apache-2.0
# Two replicas under Altinity's operator, each with a chxad. Set chxad's image, and your ZooKeeper or Keeper in both places.
# deploy/docs/charts.md has the steps, and says how far this file was tested.
apiVersion: clickhouse.altinity.com/v1
kind: ClickHouseInstallation
metadata:
  name: shop
spec:
  configuration:
    clusters:
      - name: main
        layout: {shardsCount: 1, replicasCount: 2}
        secret: {auto: "true"}
    zookeeper:
      nodes: [{host: zookeeper, port: 2181}]
    users: # without networks/ip, a user can log in only from ClickHouse's own pods
      admin/password:
        valueFrom: {secretKeyRef: {name: chxa, key: admin}}
      admin/networks/ip: "::/0"
      admin/access_management: 1
      chxa/password:
        valueFrom: {secretKeyRef: {name: chxa, key: password}}
      chxa/grants/query:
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
      loader/password:
        valueFrom: {secretKeyRef: {name: chxa, key: loader}}
      loader/networks/ip: "::/0"
      loader/grants/query:
        - GRANT ALL ON default.*
        - GRANT SELECT, INSERT ON chxa_s_by_loader.*
        - GRANT ALTER DELETE ON chxa_s_by_loader.chxad_dry_*
        - GRANT CREATE TEMPORARY TABLE ON *.*
  defaults:
    templates:
      podTemplate: clickhouse-and-chxad
      dataVolumeClaimTemplate: data # so both containers get it at /var/lib/clickhouse
  templates:
    podTemplates:
      - name: clickhouse-and-chxad
        spec:
          securityContext: {runAsUser: 101, runAsGroup: 101, fsGroup: 101, fsGroupChangePolicy: OnRootMismatch}
          containers:
            - name: clickhouse # the operator finds it by this name
              image: docker.io/clickhouse/clickhouse-server:25.8
            - name: chxad
              image: chxa:0.10.0
              args:
                - --node=$(POD)
                - --listen=0.0.0.0:8124
                - --advertise=http://$(POD_IP):8124
                - --forward=true
                - --store=zookeeper:zookeeper:2181/chxa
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
                - {name: chxad-password, mountPath: /etc/chxa/secret, readOnly: true}
          volumes:
            - name: chxad-password
              secret: {secretName: chxa, defaultMode: 0440, items: [{key: password, path: password}]}
    volumeClaimTemplates:
      - name: data
        spec:
          accessModes: [ReadWriteOnce]
          resources: {requests: {storage: 100Gi}}
---
apiVersion: v1
kind: Service
metadata:
  name: chxa
spec:
  sessionAffinity: ClientIP # a transaction in SQL lives in the pod of its BEGIN
  selector:
    clickhouse.altinity.com/chi: shop
    clickhouse.altinity.com/ready: "yes" # the operator sets it when a new replica has its tables
  ports:
    - {name: chxad, port: 8124}
