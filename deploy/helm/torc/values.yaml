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

# Any other setting of torc.toml. A change restarts the nodes one by one.
config:
  redis: consistent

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
