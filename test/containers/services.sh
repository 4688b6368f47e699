#!/bin/bash
# Usage: services.sh docker|kubernetes
# Starts the daemons of a bed, and ends when they are ready. namespaces.sh runs it inside the bed. The logs are in /state/logs.
set -euo pipefail
[ "$(hostname)" = bed ] && [ -x /state/enter ] || { echo 'services.sh runs only inside a bed' >&2 && exit 1; }
mkdir -p /state/logs
cd /state

NODE_IP=10.200.0.1
PODS=10.244.0.0/24
SERVICES=10.96.0.0/16

daemon() { "$@" >"/state/logs/$1.log" 2>&1 & }

# Usage: await DAEMON COMMAND...
await() {
  local deadline=$((SECONDS + 600))
  until "${@:2}" >/state/logs/await.log 2>&1; do
    if [ $SECONDS -gt $deadline ] || ! pgrep --full "^$1( |$)" >/dev/null; then
      echo "$1 did not get ready:" && tail -n 20 /state/logs/await.log "/state/logs/$1.log"
      exit 1
    fi
    sleep 1
  done
}

start_docker() {
  mkdir -p /root/.docker/cli-plugins
  ln -s "$(find /opt/conda/ -name docker-compose -type f | head -n 1)" /root/.docker/cli-plugins/docker-compose
  cat >containerd.toml <<END
version = 2
root = "/state/containerd"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "pause:bed"
  # A negative OOM score needs CAP_SYS_RESOURCE, which the caller may lack.
  restrict_oom_score_adj = true
  disable_apparmor = true
  cni = { bin_dir = "/usr/lib/cni", conf_dir = "/etc/cni/net.d" }
END
  daemon containerd --config containerd.toml
  await containerd ctr version
  daemon dockerd --data-root /state/docker --containerd /run/containerd/containerd.sock "$@"
  await dockerd docker info

  # Stands in for debian:trixie-slim. It has the packages that the Dockerfile installs, and no source for others.
  tar -C /cache/base --exclude=./etc/apt/sources.list --exclude='./var/lib/apt/lists/*' --exclude='./var/cache/apt/*.bin' \
    --exclude=./usr/share/{doc,locale,man} --exclude='./dev/*' -c . |
    docker import --change 'ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin' - debian:trixie-slim
}

start_control_plane() {
  openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj /CN=kubernetes -keyout api.key -out api.crt \
    -addext "subjectAltName=IP:$NODE_IP,IP:10.96.0.1,DNS:kubernetes.default.svc" 2>/dev/null
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >tokens.csv
  mkdir -p /root/.kube
  (umask 077 && cat >/root/.kube/config) <<END
apiVersion: v1
kind: Config
clusters: [{ name: bed, cluster: { server: "https://$NODE_IP:6443", certificate-authority: /state/api.crt } }]
users: [{ name: admin, user: { token: "$token" } }]
contexts: [{ name: bed, context: { cluster: bed, user: admin } }]
current-context: bed
END
  daemon etcd --data-dir etcd --unsafe-no-fsync --log-level warn
  daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $NODE_IP --service-cluster-ip-range $SERVICES \
    --tls-cert-file api.crt --tls-private-key-file api.key --token-auth-file tokens.csv --authorization-mode RBAC \
    --service-account-issuer https://kubernetes.default.svc --service-account-key-file api.crt \
    --service-account-signing-key-file api.key --kubelet-preferred-address-types InternalIP \
    --feature-gates SizeBasedListCostEstimate=false
  await kube-apiserver kubectl get --raw /readyz
  local common=(--kubeconfig /root/.kube/config --leader-elect=false --secure-port 0)
  # On a busy machine, a late kubelet must not make the only node count as lost.
  daemon kube-controller-manager "${common[@]}" --root-ca-file api.crt --service-account-private-key-file api.key \
    --node-monitor-grace-period 10m
  daemon kube-scheduler "${common[@]}"
}

# Gives each new claim an empty local volume. The volumes of deleted claims are never used again.
provide_volumes() {
  while sleep 1; do
    kubectl get pvc --all-namespaces --watch --output \
      'jsonpath={.status.phase} {.metadata.namespace} {.metadata.name} {.metadata.uid} {.spec.resources.requests.storage} {.spec.storageClassName}{"\n"}' |
      while read -r phase namespace name uid size class; do
        [ "$phase $class" = 'Pending local' ] && [ ! -d "/state/volumes/$uid" ] || continue
        mkdir -p "/state/volumes/$uid"
        kubectl create --validate=false --filename - <<END || rmdir "/state/volumes/$uid"
apiVersion: v1
kind: PersistentVolume
metadata: { name: pvc-$uid }
spec:
  storageClassName: local
  capacity: { storage: "$size" }
  accessModes: [ReadWriteOnce]
  claimRef: { namespace: "$namespace", name: "$name", uid: "$uid" }
  local: { path: /state/volumes/$uid }
  nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: Exists }] }] } }
END
      done || true
  done
}

start_node() {
  printf 'FROM debian:trixie-slim\nUSER 65535\nENTRYPOINT ["tini", "--", "sleep", "infinity"]\n' | docker build --quiet --tag pause:bed -
  docker save pause:bed | ctr --namespace k8s.io images import -
  cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
clusterDomain: cluster.local
clusterDNS: [$NODE_IP]
resolvConf: ""
cgroupsPerQOS: false
enforceNodeAllocatable: []
failSwapOn: false
oomScoreAdj: 0
# The disk is the machine's. A deleted image could not be pulled again.
evictionHard: { nodefs.available: 100Mi }
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
END
  daemon kubelet --config kubelet.yaml --kubeconfig /root/.kube/config --root-dir /state/kubelet --node-ip $NODE_IP --housekeeping-interval 30s
  # The zeros keep it from changing the limits of connection tracking, which belong to the machine.
  daemon kube-proxy --kubeconfig /root/.kube/config --cluster-cidr $PODS --oom-score-adj 0 --conntrack-max-per-core 0 \
    --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
  cat >Corefile <<END
cluster.local in-addr.arpa {
  bind $NODE_IP
  errors
  kubernetes {
    kubeconfig /root/.kube/config
    ttl 30
  }
}
. {
  bind $NODE_IP
  template ANY ANY {
    rcode NXDOMAIN
  }
}
END
  daemon coredns -conf Corefile
  printf 'nameserver %s\nsearch default.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n' $NODE_IP >/etc/resolv.conf

  kubectl create --validate=false --filename - <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: local, annotations: { storageclass.kubernetes.io/is-default-class: "true" } }
provisioner: kubernetes.io/no-provisioner
END
  daemon provide_volumes
  await kubelet kubectl wait --for condition=Ready node/bed --timeout 5s
  await kube-controller-manager kubectl get serviceaccount default
  await coredns getent hosts kubernetes.default.svc.cluster.local.
  await kube-proxy curl --silent --max-time 5 --cacert api.crt https://10.96.0.1/readyz
}

ip link set lo up
printf '127.0.0.1 localhost bed\n' >/etc/hosts
echo 'nameserver 127.0.0.1' >/etc/resolv.conf
openssl rand -hex 16 >/etc/machine-id

if [ "$1" = docker ]; then
  start_docker
  exit
fi

ip link add node0 type bridge
ip address add $NODE_IP/24 dev node0
ip link set node0 up
ip route add $SERVICES dev node0
mkdir -p /etc/cni/net.d
cat >/etc/cni/net.d/bed.conflist <<END
{ "cniVersion": "1.0.0", "name": "bed", "plugins": [{
  "type": "bridge", "bridge": "cni0", "isDefaultGateway": true, "hairpinMode": true, "ipam": { "type": "host-local", "subnet": "$PODS" }
}] }
END
# Here Docker only builds images. Its firewall rules would cut the pods off from each other.
start_docker --bridge none --iptables=false --ip-forward=false
start_control_plane
start_node
