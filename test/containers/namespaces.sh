#!/bin/bash
# Usage: namespaces.sh CACHE FOLDER KIND NODE [VISIBLE...]
# Runs a bed in its own namespaces until the standard input closes, and then removes its cgroups and its FOLDER.
# KIND is systemd or the argument of services.sh, NODE is the Node.js program, and the folders VISIBLE appear read-only under their own paths.
set -euo pipefail
cache=$1 folder=$2 kind=$3 node=$4
here=$(dirname "$(realpath "$0")")

remove_bed() {
  # A cgroup is busy until the kernel has ended its last process.
  while read -r cgroup; do
    for _ in $(seq 300); do
      [ -d "$cgroup" ] || break
      find "$cgroup" -depth -type d -delete 2>/dev/null || sleep 0.2
    done
    [ ! -d "$cgroup" ] || { echo "cannot remove the cgroup $cgroup" >&2 && return 1; }
  done <"$1/cgroups"
  rm -rf --one-file-system "$1"
}

# The cgroups are children of the caller's, so the caller's limits apply to the bed.
create_cgroups() {
  while IFS=: read -r _ controllers path; do
    controllers=${controllers#name=}
    hierarchy=/sys/fs/cgroup/${controllers:-unified}
    [ -d "$hierarchy" ] || continue
    cgroup=$hierarchy${path%/}/quorate-bed-$(basename "$folder")
    echo "$cgroup" >>"$folder/cgroups"
    mkdir "$cgroup"
    if [ -e "$cgroup/cpuset.cpus" ]; then
      for file in cpuset.cpus cpuset.mems; do cat "$cgroup/../$file" >"$cgroup/$file"; done
    fi
  done </proc/self/cgroup
}

outside() {
  # If this script was killed with SIGKILL, the processes of its bed ended, but the folder and the empty cgroups remained.
  for other in "$(dirname "$folder")"/*/cgroups; do
    if [ -s "$other" ] && flock --nonblock "$other" true; then remove_bed "$(dirname "$other")" || true; fi
  done
  exec 9>"$folder/cgroups"
  flock 9
  trap 'trap "" HUP INT TERM PIPE; kill -KILL $(jobs -p) 2>/dev/null || true; wait; remove_bed "$folder"' EXIT
  create_cgroups
  (
    while read -r cgroup; do echo $BASHPID >"$cgroup/cgroup.procs"; done <"$folder/cgroups"
    QUORATE_BED_INSIDE=1 exec setpriv --pdeathsig KILL \
      unshare --mount --net --pid --uts --ipc --cgroup --fork --kill-child bash "$0" "$@"
  ) <&0 &
  wait $!
}

bind() { mkdir -p "$2" && mount --bind "$1" "$2"; }
read_only() { bind "$1" "$2" && mount -o remount,bind,ro "$2"; }

mount_kernel_files() {
  mount -t proc proc proc
  # Only the settings of the network belong to the bed. All others would change the machine, so they are read-only.
  for path in proc/sys/*; do [ "$path" = proc/sys/net ] || read_only "$path" "$path"; done
  # Kubelet sets these unless they already have its values. It gets private files with those values.
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    file=$(mktemp "$folder/sysctl.XXXXXX")
    echo "${setting#*=}" >"$file"
    mount --bind "$file" "proc/sys/${setting%=*}"
  done

  mount -t sysfs -o ro sysfs sys
  mount -t tmpfs -o mode=755 tmpfs sys/fs/cgroup
  while read -r cgroup; do
    hierarchy=$(cut -d/ -f5 <<<"$cgroup")
    bind "$cgroup" "sys/fs/cgroup/$hierarchy"
    [[ $hierarchy != *,* ]] || for name in ${hierarchy//,/ }; do ln -s "$hierarchy" "sys/fs/cgroup/$name"; done
  done <"$folder/cgroups"

  mount -t tmpfs -o mode=755 tmpfs dev
  for name in null zero full random urandom tty; do cp -a "/dev/$name" dev/; done
  mkdir dev/pts dev/shm
  mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
  ln -s pts/ptmx dev/ptmx
  ln -s null dev/kmsg
  ln -s /proc/self/fd dev/fd
  ln -s fd/0 dev/stdin && ln -s fd/1 dev/stdout && ln -s fd/2 dev/stderr
}

# systemd must be the first process. It sees only the bed's own cgroup.
boot_systemd() {
  mount -t cgroup2 cgroup2 /sys/fs/cgroup
  # The signal halts systemd at once, which ends only this namespace.
  (cat >/dev/null && kill -s RTMIN+13 1) <&0 &
  (
    until [ -S /run/systemd/private ]; do sleep 0.1; done
    systemctl is-system-running --wait >&2 && echo ready || echo failed
  ) &
  exec env -i container=quorate-bed /lib/systemd/systemd </dev/null >&2
}

inside() {
  # /proc is still the machine's, so this is the ID by which others can enter the namespaces.
  read -r pid _ </proc/self/stat
  cd "$folder"
  mkdir root upper work state
  [ "$kind" = systemd ] && system=systemd || system=system
  mount -t overlay -o "lowerdir=$cache/$system,upperdir=upper,workdir=work" overlay root
  cd root
  mount_kernel_files
  mount -t tmpfs -o mode=755 tmpfs run
  # The layers of containers cannot be on an overlay.
  bind "$folder/state" state
  read_only "$cache" cache
  [ "$kind" = systemd ] || read_only "$cache/conda" opt/conda
  for visible in "${@:5}"; do read_only "$visible" ".$visible"; done
  touch usr/local/bin/node
  mount --bind -o ro "$node" usr/local/bin/node
  cp "$here/services.sh" usr/local/bin/

  mkdir machine
  pivot_root . machine
  cd /
  export PATH=/usr/local/bin:/usr/sbin:/usr/bin:/opt/conda/bin
  hash -r
  umount --lazy /machine
  mount --make-rshared /
  hostname bed

  cat >/state/enter <<END
#!/bin/sh
# Runs a shell command in the bed, or an interactive shell without one.
[ -d '$folder' ] && grep -qs quorate-bed-$(basename "$folder") /proc/$pid/cgroup || { echo 'this bed has ended' >&2; exit 1; }
exec nsenter --target $pid --mount --net --pid --uts --ipc --cgroup env -i HOME=/root TERM="\${TERM:-dumb}" PATH=$PATH \\
  bash -c 'cd "\$0" && exec bash "\$@"' '$5' \${1+-c} "\$@"
END
  chmod +x /state/enter
  [ "$kind" != systemd ] || boot_systemd
  (env -i HOME=/root PATH="$PATH" bash /usr/local/bin/services.sh "$kind" >&2 && echo ready || echo failed) &
  # When this first process ends, the kernel ends all others and drops the mounts and the network.
  exec tini -- cat >/dev/null
}

if [ -n "${QUORATE_BED_INSIDE:-}" ]; then inside "$@"; else outside "$@"; fi
