# docs/kubernetes.md has the procedures.

# 1 to 9 members; use an odd number. 0 stops the cluster and keeps its data.
replicas: 3

image:
  # Where you have loaded or pushed quorate-VERSION-linux-ARCH.oci.tar.
  repository: quorate
  tag: ""  # default: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []  # names

# rocksdb, leveldb or lmdb; memory is for tests, because its log only grows. A volume can only be opened by the
# engine that wrote it.
engine: rocksdb
# Options of that engine, as its README lists them.
engineOptions: {}

# More flags for the server. The chart sets those for names, URLs, the data directory and TLS.
extraArgs: []
# How much history to keep, in h, m or s. "0" keeps all, for clients that compact by themselves.
autoCompactionRetention: 1h

storage:
  size: 10Gi
  className: ""  # default: the cluster's default

tls:
  # A Secret with tls.crt, tls.key and ca.crt. With it, clients and members use TLS.
  secretName: ""
  # Also require a certificate of that CA from clients.
  requireClientCertificate: false

rootPassword:
  # A Secret with the password of the user root. With it, authentication is on from the start.
  secretName: ""
  key: password

# Continuous backup (docs/backup.md), to either a bucket or a volume.
backup:
  enabled: false
  to: ""  # s3://BUCKET/PREFIX
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and if needed AWS_ENDPOINT_URL and AWS_REGION.
  s3SecretName: ""
  claimName: ""  # an existing PersistentVolumeClaim
  # A Secret whose entry "key" encrypts the backup. Keep a copy outside this Kubernetes cluster.
  keySecretName: ""
  interval: 10s
  retain: 7d
  extraArgs: []
  resources:
    requests: {cpu: 50m, memory: 256Mi}

# Lets only the members reach the peer port, if the cluster's network plugin enforces policies.
networkPolicy:
  enabled: true

# A ServiceMonitor and a PrometheusRule, for the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

resources:
  requests: {cpu: 100m, memory: 256Mi}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}  # default: prefer a node for each member
priorityClassName: ""
