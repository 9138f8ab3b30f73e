# SPDX-License-Identifier: Apache-2.0
# ClickHouse with chxad as a sidecar: one pod for each node, each with a volume of its own. Set the image, and the address of
# your ZooKeeper. The two pods are the cluster two_shards; for more, raise `replicas` and add them to the ConfigMap.
apiVersion: v1
kind: ConfigMap
metadata:
  name: clickhouse
data:
  # ClickHouse needs the secret to read from the other shard; chxad does not use it.
  cluster.xml: |
    <clickhouse>
      <remote_servers>
        <two_shards>
          <secret from_env="CLICKHOUSE_PASSWORD"/>
          <shard><replica><host>clickhouse-0.clickhouse</host><port>9000</port></replica></shard>
          <shard><replica><host>clickhouse-1.clickhouse</host><port>9000</port></replica></shard>
        </two_shards>
      </remote_servers>
    </clickhouse>
---
apiVersion: v1
kind: Service
metadata:
  name: clickhouse
spec:
  clusterIP: None # a name for each pod: a transaction stays with the node that began it
  selector: {app: clickhouse}
  ports:
    - {name: clickhouse, port: 8123}
    - {name: native, port: 9000}
    - {name: chxad, port: 8124}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: clickhouse
spec:
  serviceName: clickhouse
  replicas: 2
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: clickhouse}
  template:
    metadata:
      labels: {app: clickhouse}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "8124"}
    spec:
      # Both containers run as ClickHouse's user: chxad links and renames ClickHouse's files, and only their owner may.
      securityContext: {runAsUser: 101, runAsGroup: 101, fsGroup: 101, fsGroupChangePolicy: OnRootMismatch}
      terminationGracePeriodSeconds: 45
      containers:
        - name: clickhouse
          image: docker.io/clickhouse/clickhouse-server:26.7
          ports: [{containerPort: 8123}, {containerPort: 9000}]
          # kubectl create secret generic clickhouse --from-literal=password=…
          env:
            - {name: CLICKHOUSE_USER, value: chxa}
            - name: CLICKHOUSE_PASSWORD
              valueFrom: {secretKeyRef: {name: clickhouse, key: password}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/clickhouse}
            - {name: cluster, mountPath: /etc/clickhouse-server/config.d/cluster.xml, subPath: cluster.xml}
        - name: chxad
          image: chxa
          args:
            - --node=$(POD)
            - --listen=0.0.0.0:8124
            - --advertise=http://$(POD).clickhouse:8124
            - --store=zookeeper:zookeeper:2181/chxa
            - --clickhouse_addresses=$(POD).clickhouse:9000 # the name may not resolve yet when ClickHouse starts
            - --clickhouse_user=chxa
            - --clickhouse_password_file=/etc/chxa/secret/password
            - --forward=true # the name clickhouse leads to any pod, which relays to the owner
            - --metrics_open=true # Prometheus finds the pod by its annotations, and has no ClickHouse user
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          ports: [{containerPort: 8124}]
          # No readinessProbe: a pod that is not ready loses its name, and its ClickHouse would be cut off with chxad.
          livenessProbe:
            httpGet: {path: /healthz, port: 8124}
          # The same volume at the same path: staged rows are hard links to ClickHouse's files, and a commit renames them.
          volumeMounts:
            - {name: data, mountPath: /var/lib/clickhouse}
            - {name: password, mountPath: /etc/chxa/secret, readOnly: true}
      volumes:
        - name: cluster
          configMap: {name: clickhouse}
        - name: password
          secret: {secretName: clickhouse, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOncePod]
        resources: {requests: {storage: 100Gi}}
