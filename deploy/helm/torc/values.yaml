# Required: the name under which you pushed torc-image.tar, with its tag or digest.
image: ""
imagePullSecrets: []

# The number of nodes. Before you lower it, run `torc cluster leave` for those with the highest numbers.
replicas: 3

# With `min` and `max`, Torc sets the number of nodes, and `replicas` is ignored. Choose this at installation.
autoscaling: {}
#  min: 3
#  max: 9

# Each node's volume. Kubernetes lets neither change later.
storage:
  size: 10Gi
  # Empty for the cluster's default class.
  className: ""

# A node's `memory_max` is half of the memory limit, unless `config` sets it.
resources:
  requests:
    cpu: 500m
    memory: 2Gi
  limits:
    memory: 2Gi

# Names of Secrets that you make. The chart generates none.
secrets:
  # With the key `token`: what nodes trust one another by. May be empty if `peerTls` is set.
  token: torc
  # With the key `password`: for the user `default`.
  password: ""
  # With `tls.crt` and `tls.key`: your own certificate for clients.
  tls: ""
  # With `ca.crt`, `tls.crt` and `tls.key`: your own certificates between nodes. Also set `config.tls.peer_name`.
  peerTls: ""
  # With the key `key`, which `torc backup key` makes: encrypts backups. Also set `config.backup.to`.
  backupKey: ""
  # With `credentials`, which has the lines `aws_access_key_id = …` and `aws_secret_access_key = …`: for S3.
  backupCredentials: ""
  # With `ca.crt`: the private CA of your S3 server.
  backupCa: ""
  # With `ca.crt`: the CA of the client certificates that the ports of `config.etcd.ports` take.
  etcdClientCa: ""

# Any other setting of torc.toml. A change restarts the nodes one by one.
config: {}

# Keep the previous release's features and formats until `torc cluster upgrade finalize`, so that `helm rollback` works
# after all pods have run a new image. Set it together with that image.
upgradeHold: false

# The pod that replaces outdated nodes as `torc cluster may-stop` allows.
rollout:
  # Without it, Kubernetes replaces them, even while another one is down.
  enabled: true
  # Empty for `image`.
  image: ""
  # Empty for a hundredth of a CPU and 64 MiB.
  resources: {}

# The nodes' account. Annotations give it a cloud's role, for `config.backup.credentials: role`.
serviceAccount:
  annotations: {}

# For the nodes' containers, in the shape that Kubernetes takes.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# Leave user and group to the platform, as OpenShift demands. Otherwise both are 65532.
platformUid: false

# For the Prometheus operator.
serviceMonitor:
  enabled: false
  # A Secret with `key`, of a user with the grant `monitor`, and `ca.pem`. Or put `public_metrics` in `config.allow`.
  secret: ""
  interval: 30s
  labels: {}

clusterDomain: cluster.local
nodeSelector: {}
tolerations: []
# Replaces the default, which prefers a machine of its own for each node.
affinity: {}
podAnnotations: {}
