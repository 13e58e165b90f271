# An ensemble of three members on Kubernetes. One configuration file serves all pods: it leaves `member` out, and each pod takes
# its name from CONCLAVE_MEMBER. Build the image with packaging/Dockerfile, push it to your registry, and name it under `image`.
# Delete the addresses of protocols that you do not use. TLS and authentication are off: see docs/security.md.
# Brokers and clients learn the members' addresses. If they run in other namespaces, write conclave-0.conclave.NAMESPACE.svc.
# To add a fourth member, list it in this file and run `conclave member add --set id=4`: more replicas alone add none.

apiVersion: v1
kind: ConfigMap
metadata: { name: conclave }
data:
  conclave.toml: |
    ensemble = "example"
    data = "/data/conclave"

    # The quota and the other limits follow from this. `conclave config check` prints the quota, and the size of the volume.
    # For a running cluster, first compare its data with that quota: see Sizing in docs/operations.md.
    [limits]
    memory_bytes = "4GiB"

    [[members]]
    id = 1
    name = "conclave-0"
    peer = "conclave-0.conclave:7271"
    etcd = "conclave-0.conclave:2379"
    zookeeper = "conclave-0.conclave:2181"
    kafka = "conclave-0.conclave:9093"
    rocketmq = "conclave-0.conclave:9876"
    nacos = "conclave-0.conclave:8848"
    eureka = "conclave-0.conclave:8761"
    sentinel = "conclave-0.conclave:26379"
    redis = "conclave-0.conclave:6379"
    admin = "conclave-0.conclave:7281"

    [[members]]
    id = 2
    name = "conclave-1"
    peer = "conclave-1.conclave:7271"
    etcd = "conclave-1.conclave:2379"
    zookeeper = "conclave-1.conclave:2181"
    kafka = "conclave-1.conclave:9093"
    rocketmq = "conclave-1.conclave:9876"
    nacos = "conclave-1.conclave:8848"
    eureka = "conclave-1.conclave:8761"
    sentinel = "conclave-1.conclave:26379"
    redis = "conclave-1.conclave:6379"
    admin = "conclave-1.conclave:7281"

    [[members]]
    id = 3
    name = "conclave-2"
    peer = "conclave-2.conclave:7271"
    etcd = "conclave-2.conclave:2379"
    zookeeper = "conclave-2.conclave:2181"
    kafka = "conclave-2.conclave:9093"
    rocketmq = "conclave-2.conclave:9876"
    nacos = "conclave-2.conclave:8848"
    eureka = "conclave-2.conclave:8761"
    sentinel = "conclave-2.conclave:26379"
    redis = "conclave-2.conclave:6379"
    admin = "conclave-2.conclave:7281"

    # Other pods read status and metrics. `kubectl exec` may also change the members and save backups.
    # A service mesh can make all clients look local: then use "monitor" and admin.operators_file.
    [admin]
    anonymous_role = "local"

    # A pod does not find itself by its name before it runs.
    [listen]
    peer = "0.0.0.0:7271"
    etcd = "0.0.0.0:2379"
    zookeeper = "0.0.0.0:2181"
    kafka = "0.0.0.0:9093"
    rocketmq = "0.0.0.0:9876"
    nacos = "0.0.0.0:8848"
    eureka = "0.0.0.0:8761"
    sentinel = "0.0.0.0:26379"
    redis = "0.0.0.0:6379"
    admin = "0.0.0.0:7281"
---
apiVersion: v1
kind: Service
metadata: { name: conclave }
spec:
  clusterIP: None
  # Members must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: { app: conclave }
  ports:
    - { name: etcd, port: 2379 }
    - { name: zookeeper, port: 2181 }
    - { name: kafka, port: 9093 }
    - { name: rocketmq, port: 9876 }
    - { name: nacos, port: 8848 }
    - { name: nacos-grpc, port: 9848 }
    - { name: eureka, port: 8761 }
    - { name: sentinel, port: 26379 }
    - { name: redis, port: 6379 }
    - { name: peer, port: 7271 }
    - { name: admin, port: 7281 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: conclave }
spec:
  serviceName: conclave
  replicas: 3
  # One member alone is never ready.
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: conclave } }
  template:
    metadata: { labels: { app: conclave } }
    spec:
      # The user of the image, who also owns the volume. With this, a namespace may enforce the profile `restricted`.
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      # Two members on one node fail together, and take the quorum with them. So this needs three nodes.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: { app: conclave } } }
      containers:
        - name: conclave
          # No registry can have this name. A name without a registry would be pulled from a public one.
          image: registry.invalid/conclave:0.1.0
          ports:
            - { name: etcd, containerPort: 2379 }
            - { name: zookeeper, containerPort: 2181 }
            - { name: kafka, containerPort: 9093 }
            - { name: rocketmq, containerPort: 9876 }
            - { name: nacos, containerPort: 8848 }
            - { name: nacos-grpc, containerPort: 9848 }
            - { name: eureka, containerPort: 8761 }
            - { name: sentinel, containerPort: 26379 }
            - { name: redis, containerPort: 6379 }
            - { name: peer, containerPort: 7271 }
            - { name: admin, containerPort: 7281 }
          # The request and the limit equal limits.memory_bytes: see Sizing in docs/operations.md. A CPU limit would delay heartbeats.
          resources: { requests: { cpu: 500m, memory: 4Gi }, limits: { memory: 4Gi } }
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          args: [serve, --config, /etc/conclave/conclave.toml]
          env: [{ name: CONCLAVE_MEMBER, valueFrom: { fieldRef: { fieldPath: metadata.name } } }]
          # Not /health: a member that waits for its quorum or for a snapshot must not be restarted.
          startupProbe: { httpGet: { path: /health/alive, port: 7281 }, periodSeconds: 2, failureThreshold: 150 }
          livenessProbe: { httpGet: { path: /health/alive, port: 7281 }, timeoutSeconds: 5 }
          readinessProbe: { httpGet: { path: /health, port: 7281 }, timeoutSeconds: 2 }
          volumeMounts: [{ name: data, mountPath: /data }, { name: configuration, mountPath: /etc/conclave }]
      volumes: [{ name: configuration, configMap: { name: conclave } }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 20Gi } } }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: conclave }
spec: { maxUnavailable: 1, selector: { matchLabels: { app: conclave } } }
