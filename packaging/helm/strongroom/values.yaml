# docs/operate/kubernetes.md explains these values, and has a complete example.
# No value is a secret: the chart only names Secrets that already exist.

# The genesis hash, as a service's `trust` command prints it. Every service but the server requires it.
genesis: ""
# The IP ranges of your ingress controller's pods, whose X-Forwarded-For header is trusted.
trustedProxies: []

server:
  enabled: true
  # One pod is active, and the others are standbys.
  replicas: 2
  # The server's public host name. The other services connect to https://HOST, so they need it even if `enabled` is false.
  host: ""
  # The log's PostgreSQL URL. Its password is the file `database.password` in `secrets`.
  database: ""

  # Each service has the following values.

  # The full reference, preferably with a digest.
  image: ""
  # The Secret with the encrypted keys: the server's `seal`, `*.sealed` and `server.json`, or a service account's key directory.
  keySecret: ""
  # The Secrets whose files appear beside the configuration file. One of them must have `passphrase`.
  secrets: []
  # The rest of the configuration file, in TOML (docs/reference/config.md).
  config: ""
  storage: {size: 20Gi, className: ""}
  resources:
    requests: {cpu: 500m, memory: 1Gi}
  # Also optional: `affinity`, `nodeSelector`, `tolerations` and `podAnnotations`.

compliance:
  enabled: false
  # Neither the server's host nor a subdomain of it.
  host: ""
  # The ID of its service account in Strongroom, as its `init` command prints it.
  serviceAccountId: ""
  image: ""
  keySecret: ""
  secrets: []
  config: ""
  storage: {size: 20Gi, className: ""}
  resources:
    requests: {cpu: 100m, memory: 512Mi}

observer:
  enabled: false
  serviceAccountId: ""
  image: ""
  keySecret: ""
  secrets: []
  config: ""
  storage: {size: 20Gi, className: ""}
  resources:
    requests: {cpu: 100m, memory: 512Mi}

mirror:
  enabled: false
  # Neither the server's host nor a subdomain of it.
  host: ""
  serviceAccountId: ""
  image: ""
  keySecret: ""
  secrets: []
  config: ""
  storage: {size: 20Gi, className: ""}
  resources:
    requests: {cpu: 100m, memory: 512Mi}

# For all pods.
imagePullSecrets: []
hostAliases: []
env: []

# One Ingress for the hosts of all enabled services.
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
