# docs/kubernetes.md has the steps. values.schema.json refuses unknown values.

image:
  # Push the image of a release, or that of packaging/Dockerfile, to your registry. No registry can have this default name.
  repository: registry.invalid/conclave
  # Default: the chart's appVersion. A digest may follow, as in 0.4.0@sha256:….
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

# Number of members, 1 to 9. Change it by Helm: `kubectl scale` changes no membership.
replicas: 3
# Pause between two restarts of an upgrade. Cluster DNS can give the other members a pod's old address for 30 seconds.
minReadySeconds: 30
# A deleted member stops within seconds, unless the quorum needs it. Then it serves for up to this time.
# Keep it below the time that a node gets for its drain, such as terminationGracePeriod of Karpenter.
terminationGracePeriodSeconds: 86400
# For repairs: an upgrade checks only the keys of the configuration, and neither the Secrets nor the running members.
forceUpgrade: false
# Listens on [::], for IPv6 and IPv4. Pods whose first address is IPv6 fail their probes without it.
ipv6: false
# Stops all pods and keeps their claims. The CronJobs for a restore exist only in this state.
stopped: false
# Name of the cluster. Default: the name of the StatefulSet. Members with data refuse another name.
ensemble: ""
# Only these ports open: etcd, zookeeper, kafka, rocketmq, nacos, eureka, sentinel, redis.
protocols: [etcd]

# The request, the limit and limits.memory_bytes, in Mi or Gi. The quota and the other limits follow from it.
memory: 2Gi
# The request.
cpu: 500m
# The limit of members and Jobs, for a namespace that demands one. Be generous: throttling delays heartbeats.
cpuLimit: ""
# Size and class of each claim: at least 3Gi and 2.2 times the memory. A later change needs the steps in docs/kubernetes.md.
storage: 10Gi
storageClass: ""

tls:
  # TLS between members.
  #   generated    A Job creates the Secret NAME-peers once.
  #   certManager  cert-manager issues the certificate, from a CA for this release alone.
  #   secret       peersSecret has tls.crt, tls.key and ca.crt, for *.NAME.NAMESPACE.svc. Its CA must sign nothing else.
  #   "off"        Only the network policy protects the peer port. The admin address takes the password in NAME-peers.
  peers: generated
  peersSecret: ""
  # Also accepts members without TLS. Only for the one upgrade between "off" and TLS.
  peersOptional: false
  # A Secret with tls.crt and tls.key. All client ports then require TLS.
  clients: ""
  # Clients need a certificate of the CA in ca.crt of that Secret.
  clientCertificates: false

# Further keys of docs/configuration.md by section, as in { timing: { heartbeat: 100ms } }.
config: {}
# Secrets for keys that name files, such as passwords. Each is mounted at /etc/conclave-secrets/SECRET.
secrets: []
# Addresses for clients outside Kubernetes, one entry for each pod, as in [{ etcd: "a.example.org:2379" }]. You provide the routes.
advertise: []

backup:
  # s3://BUCKET/PREFIX, with a prefix for this release alone.
  url: ""
  endpoint: ""
  region: ""
  kmsKey: ""
  # Public keys of age.
  recipients: []
  # A Secret with ca.crt, for a server with a private CA.
  authoritiesSecret: ""
  # Name exactly one source of credentials. The first is a Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  credentialsSecret: ""
  # A role that trusts the service account NAME (web identity), and the audience of its token.
  roleArn: ""
  audience: sts.amazonaws.com
  # Another value of backup.s3_credentials, such as `container`.
  credentials: ""

# The options of the CronJobs NAME-restore, NAME-upload and NAME-recover. No value starts a Job.
restore:
  # Default: backup.url. With another release's URL, this release starts no empty cluster, and waits for the restore.
  from: ""
  # A revision or a time, in quotes. Default: the newest.
  at: ""
  # The ID of a cluster, in quotes, if the backup holds several.
  ensemble: ""
  # A Secret with the private key of age under `identity`. Only the Job mounts it.
  identitySecret: ""
  # Number of the pod whose claim the Job uses.
  pod: 0

networkPolicy:
  # Only members reach the peer port, and no port is open but those of the chart.
  enabled: true
  # Entries of `from` for the client ports, and for the admin address and the metrics. Empty: everybody.
  clients: []
  admin: []
  # Rules of `egress` for a namespace that denies it, as in [{ ports: [{ port: 443 }] }]. Members need S3 and the servers that they watch.
  # With one rule or more, the chart also allows DNS, the members, and ports 443 and 6443 of the API server for the Jobs.
  egress: []

# Both need the Prometheus Operator. The labels are those that your Prometheus selects.
podMonitor:
  enabled: false
  interval: 15s
  labels: {}
prometheusRule:
  enabled: false
  labels: {}

# Two members on one node fail together. Switch this off only for a test on fewer nodes.
onePerNode: true
zones:
  # Spread over topology.kubernetes.io/zone: preferred, required or "off".
  spread: preferred
  # The zone of each pod's volume, for members.zone. It places no pod. Default: the pod's label, where Kubernetes sets it.
  names: []

nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}
serviceAccountAnnotations: {}
# Further environment variables of the members and of the Job for restores, as in a container.
env: []
# The user of the image, who also owns the volume. On OpenShift, set runAsUser and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }

# Renders a file for `kubectl apply` in any namespace: with names that resolve only there, and without the Job that shrinks.
plainManifest: false
