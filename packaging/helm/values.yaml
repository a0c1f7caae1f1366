# docs/operate/kubernetes.md has the procedures.

# imageRegistry, imagePullSecrets, storageClass and defaultStorageClass apply, as a parent chart sets them.
global: {}
# Set these before you install: the volumes are named after them.
nameOverride: ""
fullnameOverride: ""
commonLabels: {}
commonAnnotations: {}

# 1 to 9 members; use an odd number. 0 stops the cluster and keeps its data.
replicas: 3
# --leader-priority of each pod, by ordinal, such as [9, 5, 0]. Further pods have 5.
leaderPriorities: []

image:
  # Where you have loaded or pushed quorate-VERSION-linux-ARCH.oci.tar.
  registry: ""
  repository: quorate
  digest: ""  # sha256:...; takes the place of the tag
  tag: ""  # default: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []  # names

# rocksdb, leveldb or lmdb; memory is for tests, because its log only grows. After a change, each member
# migrates its data when it restarts, which needs room for a second copy.
engine: rocksdb
# Options of that engine, as its README lists them.
engineOptions: {}
# The sections of plugins.toml (docs/reference/plugins-toml.md), in YAML: storage, transport, peer and auth. They end up in a
# ConfigMap, so name files from extraVolumes for secrets. The probes need transport-http.
plugins: {}
# Vendors' plugins, which are added to the plugin directory. Each has a path, and either an image that has `cp`, or a
# volume of extraVolumes: {image: REGISTRY/acme:1, path: /libauth-acme.so}
pluginFiles: []

# More flags for the server. The chart sets those for names, URLs, the data directory and TLS.
extraArgs: []
# How much history to keep, in h, m or s. "0" keeps all, for clients that compact by themselves.
autoCompactionRetention: 1h
# The [[limit]] and [[quota]] tables of docs/operate/load.md: [{user: batch, reads: 100}, {prefix: /a/, size: 5 MB}]
# Setting it, also to [], restarts the pods once. Later changes take effect without a restart, in about a minute.
limits: null

# Used only when the cluster is created.
restore:
  from: ""  # a snapshot in extraVolumes; default: restore.db on the first pod's volume, if it exists
  bumpRevision: null  # added to the revision; default: 1000000000. 0 keeps the snapshot's revision and history
  skipHashCheck: false
recovery:
  survivor: ""  # after a majority has lost its volumes: the ordinal of the pod to go on from

# type, clusterIP, externalTrafficPolicy, sessionAffinity and loadBalancer* are the Service's own fields.
service:
  type: ClusterIP
  port: 2379
  nodePort: ""
  labels: {}
  annotations: {}
serviceAccount:
  create: true
  name: ""
  labels: {}
  annotations: {}

storage:
  enabled: true  # false: a pod's data ends with it, and the cluster's when a majority ends at once
  size: 10Gi
  className: ""  # default: the cluster's default; "-": none

tls:
  # A Secret with tls.crt, tls.key and ca.crt. With it, clients and members use TLS.
  secretName: ""
  # Also require a certificate of that CA from clients.
  requireClientCertificate: false

rootPassword:
  # A Secret with the password of the user root. With it, authentication is on from the start.
  secretName: ""
  key: password

# Continuous backup (docs/operate/continuous-backup.md), to either a bucket or a volume.
backup:
  enabled: false
  to: ""  # s3://BUCKET/PREFIX
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and if needed AWS_ENDPOINT_URL and AWS_REGION.
  s3SecretName: ""
  claimName: ""  # an existing PersistentVolumeClaim
  # A Secret whose entry "key" encrypts the backup. Keep a copy outside this Kubernetes cluster.
  keySecretName: ""
  # With rootPassword: a Secret whose entry "password" is for the user quorate-backup, which the pods add with the role
  # quorate:backup. Setting it restarts the pods once. Without it, the backup's pod has root's password,
  # and the members' TLS key.
  passwordSecretName: ""
  # With passwordSecretName and tls.requireClientCertificate: a Secret with the backup's own tls.crt and tls.key.
  tlsSecretName: ""
  interval: 10s
  retain: 7d
  serviceAccountName: ""  # an existing one, for S3 credentials by a pod's identity
  extraArgs: []
  extraEnvVars: []
  extraVolumes: []
  extraVolumeMounts: []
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
  jobPrefix: quorate  # the label `job` is PREFIX/NAMESPACE/RELEASE; etcd's dashboard needs "etcd" in it
  runbookURL: ""  # where you serve docs/operate/runbooks.md; default: the installed file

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
topologySpreadConstraints: []  # without a labelSelector, one applies to the members
podLabels: {}
# These add to the chart's settings, or replace single ones. `enabled: false` removes one, and also podSecurityContext.
containerSecurityContext: {}
startupProbe: {}
livenessProbe: {}
readinessProbe: {}
# As in a pod's spec. They may contain templates.
extraEnvVars: []
extraEnvVarsCM: ""
extraEnvVarsSecret: ""
extraVolumes: []
extraVolumeMounts: []
initContainers: []
sidecars: []
