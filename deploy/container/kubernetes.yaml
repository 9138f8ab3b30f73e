# SPDX-License-Identifier: Apache-2.0
# Two replicas of ClickHouse with a chxad each, and three ZooKeepers. Prepared rows are on both replicas' volumes.
# It needs Kubernetes 1.29 and three machines. Set chxad's image, and the resources; deploy/docs/install.md has the rest.
apiVersion: v1
kind: ConfigMap
metadata:
  name: clickhouse-files
data:
  cluster.xml: |
    <clickhouse>
      <remote_servers>
        <main>
          <secret from_env="CHXAD_PASSWORD"/>
          <shard>
            <internal_replication>true</internal_replication>
            <replica><host>clickhouse-0.clickhouse</host><port>9000</port></replica>
            <replica><host>clickhouse-1.clickhouse</host><port>9000</port></replica>
          </shard>
        </main>
      </remote_servers>
      <macros><cluster>main</cluster><shard>1</shard><replica from_env="POD"/></macros>
      <zookeeper>
        <node><host>zookeeper-0.zookeeper</host><port>2181</port></node>
        <node><host>zookeeper-1.zookeeper</host><port>2181</port></node>
        <node><host>zookeeper-2.zookeeper</host><port>2181</port></node>
      </zookeeper>
      <interserver_http_host from_env="POD_HOST"/>
      <interserver_http_credentials>
        <user>replica</user><password from_env="CHXAD_PASSWORD"/>
      </interserver_http_credentials>
      <!-- A pod comes back with a new address. -->
      <disable_internal_dns_cache>1</disable_internal_dns_cache>
      <!-- No probe succeeds before the tables are loaded. -->
      <async_load_databases>false</async_load_databases>
    </clickhouse>
  # chxad's account, and an ordinary user. ClickHouse's image makes the user admin.
  users.xml: |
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
---
# For writers: http://chxa:8124 leads to a pod whose ClickHouse and chxad are both ready.
apiVersion: v1
kind: Service
metadata:
  name: chxa
spec:
  sessionAffinity: ClientIP # a transaction in SQL lives in the pod of its BEGIN
  selector: {app: clickhouse}
  ports:
    - {name: clickhouse, port: 8123}
    - {name: native, port: 9000}
    - {name: chxad, port: 8124}
---
# For the pods themselves: a name for each, also while it is not ready.
# For readers who must not depend on chxad: http://clickhouse:8123 has the addresses of both pods.
apiVersion: v1
kind: Service
metadata:
  name: clickhouse
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: clickhouse}
  ports:
    - {name: clickhouse, port: 8123}
    - {name: native, port: 9000}
    - {name: fetches, port: 9009}
    - {name: chxad, port: 8124}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: clickhouse
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: clickhouse}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: clickhouse
spec:
  serviceName: clickhouse
  replicas: 2
  podManagementPolicy: Parallel # a pod is made again even while the other is down
  updateStrategy: {type: RollingUpdate} # the second pod stops only when the first is ready again
  minReadySeconds: 10
  selector:
    matchLabels: {app: clickhouse}
  template:
    metadata:
      labels: {app: clickhouse}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "8124"}
    spec:
      affinity:
        podAntiAffinity: # a copy on the same machine would be lost with it
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: clickhouse}}}
      # Both containers run as ClickHouse's user: chxad links and renames ClickHouse's files, and only their owner may.
      securityContext:
        runAsUser: 101
        runAsGroup: 101
        runAsNonRoot: true
        fsGroup: 101
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      terminationGracePeriodSeconds: 90 # chxad's preStop and stop_timeout_ms; the rest is for ClickHouse
      initContainers:
        # With restartPolicy it runs as long as the pod, and is stopped after chxad has finished its commits.
        - name: clickhouse
          restartPolicy: Always
          image: docker.io/clickhouse/clickhouse-server:25.8
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          command: # a user without a password of its own gets that of chxad's account
            - bash
            - -c
            - CLICKHOUSE_PASSWORD=${ADMIN_PASSWORD:-$CHXAD_PASSWORD} LOADER_PASSWORD=${LOADER_PASSWORD:-$CHXAD_PASSWORD} exec /entrypoint.sh
          ports: [{containerPort: 8123}, {containerPort: 9000}, {containerPort: 9009}]
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: POD_HOST, value: $(POD).clickhouse}
            - {name: CLICKHOUSE_USER, value: admin}
            - {name: CLICKHOUSE_DEFAULT_ACCESS_MANAGEMENT, value: "1"}
            - name: ADMIN_PASSWORD
              valueFrom: {secretKeyRef: {name: clickhouse, key: admin, optional: true}}
            - name: LOADER_PASSWORD
              valueFrom: {secretKeyRef: {name: clickhouse, key: loader, optional: true}}
            - name: CHXAD_PASSWORD
              valueFrom: {secretKeyRef: {name: clickhouse, key: password}}
          startupProbe: # an hour to load the tables
            httpGet: {path: /ping, port: 8123}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 720
          livenessProbe:
            httpGet: {path: /ping, port: 8123}
            timeoutSeconds: 10
            failureThreshold: 12
          readinessProbe: # fails while the replica is minutes behind the other
            httpGet: {path: /replicas_status, port: 8123}
            periodSeconds: 5
            timeoutSeconds: 10
            successThreshold: 3
          volumeMounts:
            - {name: data, mountPath: /var/lib/clickhouse}
            - {name: cluster, mountPath: /etc/clickhouse-server/config.d/cluster.xml, subPath: cluster.xml}
            - {name: cluster, mountPath: /etc/clickhouse-server/users.d/chxa.xml, subPath: users.xml}
      containers:
        - name: chxad
          image: chxa:0.10.0
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}, readOnlyRootFilesystem: true}
          args:
            - --node=$(POD)
            - --listen=0.0.0.0:8124
            - --advertise=http://$(POD).clickhouse:8124
            - --store=zookeeper:zookeeper-0.zookeeper:2181,zookeeper-1.zookeeper:2181,zookeeper-2.zookeeper:2181/chxa
            - --clickhouse=http://127.0.0.1:8123
            - --clickhouse_addresses=$(POD).clickhouse:9000 # the name may not resolve yet when ClickHouse starts
            - --clickhouse_user=chxa
            - --clickhouse_password_file=/etc/chxa/secret/password
            - --copies=2
            - --copies_min=1 # jobs go on while one pod is down
            - --stop_timeout_ms=30000
            - --forward=true # the Service leads to any pod, which relays to the owner
            - --metrics_open=true # Prometheus finds the pod by its annotations, and has no ClickHouse user
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          ports: [{containerPort: 8124}]
          # Without its ClickHouse or ZooKeeper, a node is live and not ready: a restart would not help.
          livenessProbe:
            httpGet: {path: /healthz, port: 8124}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: 8124}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 2
          lifecycle:
            preStop: {exec: {command: [sleep, "5"]}} # until the Service sends no new connections
          # The same volume at the same path: staged rows are hard links to ClickHouse's files, and a commit renames them.
          volumeMounts:
            - {name: data, mountPath: /var/lib/clickhouse}
            - {name: password, mountPath: /etc/chxa/secret, readOnly: true}
      volumes:
        - name: cluster
          configMap: {name: clickhouse-files}
        - name: password
          secret: {secretName: clickhouse, defaultMode: 0440, items: [{key: password, path: password}]}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOncePod]
        resources: {requests: {storage: 100Gi}}
---
# The rest is ZooKeeper, for ClickHouse and for chxad. If you have one, name it above instead.
apiVersion: v1
kind: ConfigMap
metadata:
  name: zookeeper
data:
  zoo.cfg: |
    dataDir=/data
    clientPort=2181
    tickTime=2000
    initLimit=30
    syncLimit=5
    autopurge.purgeInterval=1
    admin.enableServer=false
    quorumListenOnAllIPs=true
    server.10=zookeeper-0.zookeeper:2888:3888
    server.11=zookeeper-1.zookeeper:2888:3888
    server.12=zookeeper-2.zookeeper:2888:3888
---
apiVersion: v1
kind: Service
metadata:
  name: zookeeper
spec:
  clusterIP: None
  publishNotReadyAddresses: true # none is ready before they have found each other
  selector: {app: zookeeper}
  ports:
    - {name: clients, port: 2181}
    - {name: quorum, port: 2888}
    - {name: election, port: 3888}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: zookeeper
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: zookeeper}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: zookeeper
spec:
  serviceName: zookeeper
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: zookeeper}
  template:
    metadata:
      labels: {app: zookeeper}
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: zookeeper}}}
      securityContext: {runAsUser: 1000, runAsGroup: 1000, runAsNonRoot: true, fsGroup: 1000, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: zookeeper
          image: docker.io/library/zookeeper:3.8
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          command: [bash, -c, "echo 1${POD##*-} > /data/myid && exec zkServer.sh start-foreground /conf/zoo.cfg"]
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          ports: [{containerPort: 2181}, {containerPort: 2888}, {containerPort: 3888}]
          readinessProbe: # only a member of a quorum has a mode
            exec:
              command: [bash, -c, "exec 3<>/dev/tcp/127.0.0.1/2181 && printf srvr >&3 && grep ^Mode: <&3"]
            periodSeconds: 5
            timeoutSeconds: 5
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /conf/zoo.cfg, subPath: zoo.cfg}
      volumes:
        - name: config
          configMap: {name: zookeeper}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOncePod]
        resources: {requests: {storage: 10Gi}}
