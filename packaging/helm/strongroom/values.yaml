# docs/operate/kubernetes.md explains these values, and has a complete example.
# No value is a secret: the chart only names Secrets that already exist.

# The IP ranges of your ingress controller's pods, whose X-Forwarded-For header is trusted.
trustedProxies: []

server:
  # One pod is active, and the others are standbys.
  replicas: 2

  # Each service has the following values.

  # The configuration file that `init` wrote: pass it with --set-file. Without it, the release doesn't have this service.
  config: ""
  # The full reference, preferably with a digest.
  image: ""
  storage: {size: 20Gi, className: ""}
  resources:
    requests: {cpu: 500m, memory: 1Gi}
  # Optional:
  # - `secrets`: the Secrets whose files appear beside the configuration file. Default: [RELEASE-SERVICE].
  # - `keySecret`: the Secret with the encrypted keys. Default: RELEASE-SERVICE-keys.
  # - `affinity`, `nodeSelector`, `tolerations` and `podAnnotations`.

compliance:
  config: ""
  image: ""
  storage: {size: 20Gi, className: ""}
  resources:
    requests: {cpu: 100m, memory: 512Mi}

observer:
  config: ""
  image: ""
  storage: {size: 20Gi, className: ""}
  resources:
    requests: {cpu: 100m, memory: 512Mi}

# Each mirror is a release of its own.
mirror:
  config: ""
  image: ""
  storage: {size: 20Gi, className: ""}
  resources:
    requests: {cpu: 100m, memory: 512Mi}

# For all pods.
imagePullSecrets: []
hostAliases: []
env: []

# One Ingress for the hosts of the release's services.
ingress:
  enabled: false
  className: ""
  annotations: {}
  # The Secret with a certificate for those hosts.
  tlsSecret: ""

# Denies all incoming connections, except from these NetworkPolicy peers.
networkPolicy:
  enabled: false
  # To the APIs and consoles: your ingress controller.
  httpFrom: []
  # To the metrics: Prometheus.
  monitorFrom: []

# For the Prometheus Operator.
podMonitor:
  enabled: false
  labels: {}
