---
# Source: conclave/templates/network-policy.yaml
# A cluster of three members on Kubernetes, for any namespace. Put your own registry into each `image`.
# Read docs/kubernetes.md before you apply this file over a cluster without TLS. The file is generated:
# helm template conclave packaging/helm/conclave --values packaging/helm/manifest-values.yaml > packaging/kubernetes.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: conclave
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
spec:
  podSelector: { matchLabels: { app: conclave } }
  policyTypes: [Ingress]
  ingress:
    - from: [{ podSelector: { matchLabels: { app: conclave } } }]
      ports: [{ port: 7271 }, { port: 7281 }]
    - from: [{ podSelector: { matchLabels: { conclave/job-of: conclave } } }]
      ports: [{ port: 7281 }]
    - ports:
        - { port: 2379 }
        - { port: 2181 }
        - { port: 9093 }
        - { port: 9876 }
        - { port: 8848 }
        - { port: 9848 }
        - { port: 8761 }
        - { port: 26379 }
        - { port: 6379 }
    - ports: [{ port: 7281 }]

---
# Source: conclave/templates/members.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: conclave
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
spec: { maxUnavailable: 1, selector: { matchLabels: { app: conclave } } }

---
# Source: conclave/templates/members.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: conclave
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
automountServiceAccountToken: false
---
# Source: conclave/templates/configuration.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: conclave-config
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
data:
  pod-checksum: "7541c28a4e846b3a6e6e82aa5c879e97fb9ab930739d071966c8da30ede001e3"
  conclave.toml: |
    data = "/data/conclave"
    ensemble = "example"

    [admin]
    hosts = "conclave-clients"

    [bootstrap]
    require_all = true

    [limits]
    memory_bytes = "4GiB"

    [listen]
    admin = "0.0.0.0:7281"
    etcd = "0.0.0.0:2379"
    eureka = "0.0.0.0:8761"
    kafka = "0.0.0.0:9093"
    nacos = "0.0.0.0:8848"
    peer = "0.0.0.0:7271"
    redis = "0.0.0.0:6379"
    rocketmq = "0.0.0.0:9876"
    sentinel = "0.0.0.0:26379"
    zookeeper = "0.0.0.0:2181"

    [membership]
    auto_join = true

    [peers]
    tls_authorities = "/etc/conclave-peers/ca.crt"
    tls_certificate = "/etc/conclave-peers/tls.crt"
    tls_key = "/etc/conclave-peers/tls.key"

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

---
# Source: conclave/templates/finish-job.yaml
# The Job conclave-finish adds the key `join` once the cluster exists. Empty pods then start no new cluster.
apiVersion: v1
kind: ConfigMap
metadata:
  name: conclave-state
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
---
# Source: conclave/templates/finish-job.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: conclave-finish
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
rules: [{ apiGroups: [""], resources: [configmaps], verbs: [patch], resourceNames: [conclave-state] }]
---
# Source: conclave/templates/finish-job.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: conclave-finish
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: conclave-finish }
subjects: [{ kind: ServiceAccount, name: conclave }]
---
# Source: conclave/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: conclave
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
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
# Source: conclave/templates/services.yaml
# For clients: only the pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: conclave-clients
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
spec:
  selector: { app: conclave }
  # All connections of a Nacos client must reach one member.
  sessionAffinity: ClientIP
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
    - { name: admin, port: 7281 }

---
# Source: conclave/templates/members.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: conclave
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
spec:
  serviceName: conclave
  replicas: 3
  minReadySeconds: 30
  # One member alone is never ready.
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: conclave } }
  template:
    metadata:
      labels:
        app: conclave
        app.kubernetes.io/instance: conclave
        app.kubernetes.io/name: conclave
      annotations:
        checksum/configuration: a9da2ecf3f7000584f3eaad6086d34119c8cc616d1ee092b7d797808a9537420
        cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    spec:
      serviceAccountName: conclave
      automountServiceAccountToken: false
      # A deleted member stops within seconds, unless the quorum needs it.
      terminationGracePeriodSeconds: 86400
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      # Two members on one node fail together, and take the quorum with them.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: { app: conclave } } }
      topologySpreadConstraints:
        - { topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway, labelSelector: { matchLabels: { app: conclave } } }
      containers:
        - name: conclave
          image: "registry.invalid/conclave:0.4.0"
          imagePullPolicy: IfNotPresent
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          terminationMessagePolicy: FallbackToLogsOnError
          args: [serve, --config, /etc/conclave/conclave.toml]
          env:
            - { name: CONCLAVE_MEMBER, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: CONCLAVE_ZONE, valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } } }
            - { name: CONCLAVE_KEEP_QUORUM, value: "true" }
            - { name: CONCLAVE_JOIN, valueFrom: { configMapKeyRef: { name: conclave-state, key: join, optional: true } } }
            - { name: CONCLAVE_CONFIG, value: /etc/conclave/conclave.toml }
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
          # The request and the limit equal limits.memory_bytes.
          resources: { requests: { cpu: "500m", memory: 4Gi }, limits: { memory: 4Gi } }
          # Not /health: a member that waits for its quorum or for a snapshot must not be restarted.
          startupProbe: { httpGet: { path: /health/alive, port: 7281 }, periodSeconds: 2, failureThreshold: 150, terminationGracePeriodSeconds: 30 }
          livenessProbe: { httpGet: { path: /health/alive, port: 7281 }, timeoutSeconds: 5, terminationGracePeriodSeconds: 30 }
          readinessProbe: { httpGet: { path: /health, port: 7281 }, periodSeconds: 5, timeoutSeconds: 2 }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: temporary, mountPath: /tmp }
            - { name: configuration, mountPath: /etc/conclave, readOnly: true }
            - { name: peers, mountPath: /etc/conclave-peers, readOnly: true }
      volumes:
        - { name: temporary, emptyDir: {} }
        - { name: configuration, configMap: { name: conclave-config } }
        - { name: peers, secret: { secretName: "conclave-peers" } }
  # Kubernetes keeps the claims after a scale-down and after a deletion. It refuses any change of this part.
  volumeClaimTemplates:
    - metadata: { name: data }
      # The API server adds both fields, which Argo CD would show as a difference.
      apiVersion: v1
      kind: PersistentVolumeClaim
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 20Gi } }
---
# Source: conclave/templates/secret-job.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: conclave-secret
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
  annotations:
    helm.sh/hook: pre-install,pre-upgrade,pre-rollback
    helm.sh/hook-weight: "-2"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
automountServiceAccountToken: false
---
# Source: conclave/templates/secret-job.yaml
# The Job can neither read nor change a Secret.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: conclave-secret
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
  annotations:
    helm.sh/hook: pre-install,pre-upgrade,pre-rollback
    helm.sh/hook-weight: "-2"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
rules: [{ apiGroups: [""], resources: [secrets], verbs: [create] }]
---
# Source: conclave/templates/secret-job.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: conclave-secret
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
  annotations:
    helm.sh/hook: pre-install,pre-upgrade,pre-rollback
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: conclave-secret }
subjects: [{ kind: ServiceAccount, name: conclave-secret }]
---
# Source: conclave/templates/finish-job.yaml
# Removes the members of pods that are gone, and records that the cluster exists.
apiVersion: batch/v1
kind: Job
metadata:
  name: conclave-finish
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 20
  ttlSecondsAfterFinished: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/component: finish
        app.kubernetes.io/instance: conclave
        app.kubernetes.io/name: conclave
        conclave/job-of: conclave
        sidecar.istio.io/inject: "false"
      annotations: { linkerd.io/inject: disabled }
    spec:
      restartPolicy: Never
      serviceAccountName: conclave
      automountServiceAccountToken: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: conclave
          image: "registry.invalid/conclave:0.4.0"
          imagePullPolicy: IfNotPresent
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          terminationMessagePolicy: FallbackToLogsOnError
          args: [kubernetes, finish, "3", --service, conclave, --config, /etc/conclave/conclave.toml, --record, conclave-state]
          env:
            - { name: CONCLAVE_MEMBER, value: conclave-0 }
            - { name: CONCLAVE_JOIN, valueFrom: { configMapKeyRef: { name: conclave-state, key: join, optional: true } } }
          resources: { requests: { cpu: 10m, memory: 128Mi }, limits: { memory: 128Mi } }
          volumeMounts:
            - { name: configuration, mountPath: /etc/conclave, readOnly: true }
            - { name: peers, mountPath: /etc/conclave-peers, readOnly: true }
      volumes:
        - { name: configuration, configMap: { name: conclave-config } }
        - { name: peers, secret: { secretName: "conclave-peers" } }

---
# Source: conclave/templates/secret-job.yaml
# Creates the Secret with the members' certificate and password, unless it exists.
apiVersion: batch/v1
kind: Job
metadata:
  name: conclave-secret
  labels:
    app.kubernetes.io/name: conclave
    app.kubernetes.io/instance: "conclave"
  annotations:
    helm.sh/hook: pre-install,pre-upgrade,pre-rollback
    helm.sh/hook-weight: "0"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 4
  # Kubernetes refuses a new image for an existing Job.
  ttlSecondsAfterFinished: 120
  template:
    metadata:
      labels:
        app.kubernetes.io/component: secret
        app.kubernetes.io/instance: conclave
        app.kubernetes.io/name: conclave
        conclave/job-of: conclave
        sidecar.istio.io/inject: "false"
      annotations: { linkerd.io/inject: disabled }
    spec:
      restartPolicy: Never
      serviceAccountName: conclave-secret
      automountServiceAccountToken: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: conclave
          image: "registry.invalid/conclave:0.4.0"
          imagePullPolicy: IfNotPresent
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          terminationMessagePolicy: FallbackToLogsOnError
          args: [kubernetes, secret, conclave-peers, --service, conclave]
          resources: { requests: { cpu: 10m, memory: 128Mi }, limits: { memory: 128Mi } }

