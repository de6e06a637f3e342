# Docs/Guides/Kubernetes.md explains these values.

# 0, or 3 and more. Empty: 3 at first, and then what `kubectl scale` has set. A cluster that was scaled
# beyond this value shrinks only when the value changes.
replicas:

image:
  # Built from Deploy/compose/Dockerfile.
  repository: registry.example.com/posthouse
  # Empty: the chart's version.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The name in the banner, in EHLO and in Received.
hostname: relay.example.com
# Who gets mail for the postmaster. Empty: left to the cluster's settings.
postmaster: ""

# true: all pods reach the Internet from fixed addresses with reverse names and SPF, as through a
# NAT gateway. Otherwise mail leaves only by a [[route]] or through a [[pool]], and the rest waits.
fixedOutgoingAddress: false

# true: the pods have IPv6 addresses, and listen only on those.
ipv6: false

# The ports of the SMTP Service. A pod listens 2000 above `port`, which needs no privilege. All
# keys but `name`, `port` and `nodePort` are those of [[listener]]. TLS uses the certificate of
# `tls`. A name has at most 15 small letters, digits and hyphens.
listeners:
  - {name: submission, port: 587, mode: submission, tls: starttls}
# Networks that may relay without a password. Behind a Service, outside clients may have inside
# addresses. `posthouse config add` can add further networks. null: the default, which is loopback.
allow: []

# The port for applications (Docs/Guides/Accounts.md#open-the-api-port), as the Service `-api` on
# 443, with the certificate of `tls`. All keys but `enabled` are those of [api], such as url and
# proxy_trusted.
api:
  enabled: false

# More settings, as TOML. They combine with those that the config commands have stored.
settings: ""
# A Secret with the files that `settings` names. They appear in /files.
filesSecret: ""

join:
  # A Secret whose key `secret` has 24 characters or more. Empty: the chart makes one.
  existingSecret: ""
tls:
  # A Secret with tls.crt and tls.key, for SMTP and HTTP. Empty: the chart makes one.
  existingSecret: ""

acme:
  # Names for which the cluster obtains a certificate (Docs/Guides/Kubernetes.md#certificates). The
  # listeners and the API port then use it instead of `tls`, and their Services get port 80. All
  # keys are those of [acme].
  names: []
  # true: you agree to the CA's terms.
  agree: false

# The API server's authority as PEM, only for a Kubernetes that leaves the pods' ca.crt empty.
apiServerAuthority: ""

zones:
  # Read the label topology.kubernetes.io/zone of the pod's machine. That needs a ClusterRole.
  # From Kubernetes 1.35 on, pods have the label themselves, and this may be false.
  readNodes: true

persistence:
  # Kubernetes lets no upgrade change the size or the class.
  size: 20Gi
  # Empty: the default class.
  storageClass: ""
  # A pod that was scaled away deletes its claim, once its removal is committed.
  deleteAfterRemoval: true
# The time in which a pod that is scaled away must hand over its mail. A restart takes seconds.
terminationGracePeriodSeconds: 900

services:
  # Each takes `annotations`, and the keys of a Service's spec but `ports` and `selector`.
  smtp: {type: ClusterIP}
  http: {type: ClusterIP}
  api: {type: ClusterIP}

autoscaling:
  enabled: false
  minReplicas: 3
  maxReplicas: 9
  # cpu, or bottleneck: pods are added only when `posthouse cluster status` says that they would
  # help. That needs the serviceMonitor, and an adapter for custom metrics.
  by: cpu
  targetCPUUtilizationPercentage: 70

disruptionBudget:
  enabled: true

serviceMonitor:
  enabled: false
  # A Secret whose key `token` is a key with the role `metrics`.
  tokenSecret: posthouse-metrics
  # A name in the certificate. Empty: that of the HTTP Service.
  serverName: ""
  # false: the certificate is from a public authority, and its Secret has no ca.crt.
  trustsSecret: true
  interval: 30s
  labels: {}

# The memory limits the queue: 1Gi holds about 500,000 messages, and 2Gi a million. Without
# limits.memory, a pod counts on all the memory of its machine.
resources:
  requests: {cpu: 500m, memory: 1Gi}
# true: never two pods on one machine. false: only where there is no other place.
onePodPerMachine: false
nodeSelector: {}
nodeAffinity: {}
tolerations: []
# Further environment variables, such as HTTPS_PROXY, in the form of a container's `env`.
extraEnv: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}
# OpenShift assigns the ids itself: set them to null there.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10025
  runAsGroup: 10025
  fsGroup: 10025
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
