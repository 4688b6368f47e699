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

# The HTTP gateway on port 8080 of the service. It asks for no password.
gateway: false

# Metrics for Prometheus on port 8888 of each pod.
metrics: true

# The DNS domain of Kubernetes.
clusterDomain: cluster.local

# Further variables of all peers, by name.
env: {}

# Servers vote and store the pinset. They hold content too.
servers:
  replicas: 3
  storage: 50Gi
  storageClass: ""
  # The most content on one peer, such as 40GB. Empty: 80 % of its volume at the first start.
  storageMax: ""
  resources:
    requests: { cpu: 250m, memory: 512Mi }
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
    requests: { cpu: 250m, memory: 512Mi }
  nodeSelector: {}
  tolerations: []
  affinity: {}
