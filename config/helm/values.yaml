# The image that you have built from config/container, with its tag. Required.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# A secret of your own with the keys cluster-secret (64 hexadecimal digits) and api-credentials (user:password). Empty: the chart creates one.
existingSecret: ""

# public: the IPFS nodes fetch from the public network, and give what they pin to anyone who reaches them. private: content stays in the cluster.
network: public

# The number of copies of a pin. -1: on all peers.
replication:
  min: -1
  max: -1

# The HTTP gateway on port 8080 of both services. It asks for no password.
gateway: false

# Metrics for Prometheus on port 8888 of each pod.
metrics: true

# The DNS domain of Kubernetes.
clusterDomain: cluster.local

# Further variables of all peers, by name.
env: {}
# Variables from secrets or config maps, as in a container of Kubernetes. Those in envFrom cannot replace a variable that the chart sets.
extraEnv: []
envFrom: []

# Further volumes of all peers, for example with certificates or denylists.
extraVolumes: []
extraVolumeMounts: []

podAnnotations: {}
podLabels: {}
# An existing service account, for example one that has a cloud role for backups.
serviceAccountName: ""

# The service with the API and the gateway of the peers that are ready.
service:
  type: ClusterIP
  annotations: {}

# The service with the gateway of all peers, which also answers without a majority.
gatewayService:
  type: ClusterIP
  annotations: {}

# The chart creates an ingress if one of the two host names is set.
ingress:
  apiHost: ""
  gatewayHost: ""
  className: ""
  annotations: {}
  tls: []

# Servers vote and store the pinset. They hold content too.
servers:
  replicas: 3
  storage: 50Gi
  storageClass: ""
  # The most content on one peer, such as 40Gi or 40GB. Empty: 80 % of its volume at the first start.
  storageMax: ""
  resources:
    requests: { cpu: 250m, memory: 1Gi }
  nodeSelector: {}
  tolerations: []
  # Empty: the pods prefer different machines.
  affinity: {}

# Clients only hold content and serve the API.
clients:
  replicas: 0
  storage: 50Gi
  storageClass: ""
  storageMax: ""
  resources:
    requests: { cpu: 250m, memory: 1Gi }
  nodeSelector: {}
  tolerations: []
  affinity: {}
