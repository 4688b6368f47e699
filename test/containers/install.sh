#!/bin/bash
# Usage: install.sh CACHE [KIND]
# Downloads the programs of the test bed into the folder CACHE, unless they are there. It installs nothing on the machine itself.
#
#   base    A minimal Debian 13, which stands in for the base images of the Dockerfile.
#   system  The same with Docker, containerd and the network tools. It is the root file system of a bed.
#   systemd A Debian 12 that boots with systemd. A bed of the KIND systemd needs only this.
#   conda   Kubernetes, Helm, etcd, CoreDNS and Compose from conda-forge.
set -euo pipefail
mkdir -p "$1"
cd "$1"
exec 9>install.lock
flock 9

DEBIAN='docker.io docker-cli docker-buildx containerd runc iptables conntrack containernetworking-plugins iproute2 curl openssl jq procps'
SYSTEMD='systemd,systemd-sysv,dbus,sudo,curl,openssl,libatomic1'
CONDA='kubernetes-server=1.34.3 kubernetes-node=1.34.3 kubernetes-client=1.34.3 kubernetes-helm etcd coredns docker-compose'

# Runs `install_NAME` unless it has succeeded with the same list of packages before.
once() {
  [ "$(cat "$1.done" 2>/dev/null)" != "$2" ] || return 0
  rm -rf --one-file-system "$1" "$1.done"
  "install_$1"
  echo "$2" >"$1.done"
}

# The namespaces take the mounts and processes of the installers with them.
isolated() { unshare --mount --pid --fork --kill-child "$@"; }

# debootstrap consists of shell scripts, so it also runs from its unpacked package.
install_debootstrap() {
  mkdir debootstrap
  (cd debootstrap && { apt-get download debootstrap || { apt-get update && apt-get download debootstrap; }; })
  dpkg-deb --extract debootstrap/*.deb debootstrap
}

install_base() {
  isolated debootstrap --variant=minbase --include=tini,libatomic1,libstdc++6 trixie base http://deb.debian.org/debian
  rm -f base/var/cache/apt/archives/*.deb
}

install_system() {
  cp -a base system
  cp /etc/resolv.conf system/etc/
  printf '#!/bin/sh\nexit 101\n' >system/usr/sbin/policy-rc.d
  chmod +x system/usr/sbin/policy-rc.d
  DEBIAN_FRONTEND=noninteractive isolated chroot system sh -c "
    apt-get -o Acquire::Check-Valid-Until=false update &&
    apt-get -o DPkg::Options::=--force-unsafe-io install --yes --no-install-recommends $DEBIAN &&
    apt-get clean"
}

install_conda() {
  # shellcheck disable=SC2086
  micromamba create --yes --quiet --prefix "$PWD/conda" --channel conda-forge $CONDA
}

install_systemd() {
  isolated debootstrap --variant=minbase --include="$SYSTEMD" bookworm systemd http://deb.debian.org/debian
  rm -f systemd/var/cache/apt/archives/*.deb
  # These would change settings of the machine.
  chroot systemd systemctl mask systemd-sysctl systemd-binfmt systemd-modules-load
}

if ! command -v debootstrap >/dev/null; then
  once debootstrap unpacked
  export PATH=$PATH:$PWD/debootstrap/usr/sbin DEBOOTSTRAP_DIR=$PWD/debootstrap/usr/share/debootstrap
fi
[ "${2:-}" != systemd ] || {
  once systemd "$SYSTEMD"
  exit
}
once conda "$CONDA" &
once base trixie
once system "$DEBIAN"
wait $!
