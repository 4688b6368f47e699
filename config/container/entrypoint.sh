#!/bin/sh
# Runs quorate-service with the arguments of the container. Before `daemon`, it initialises a volume that has no peer yet.
set -eu
[ -z "${DOCKER_DEBUG:-}" ] || set -x

folder=${QUORATE_PATH:-${IPFS_CLUSTER_PATH:-$HOME/.quorate}}

fail() {
  printf '%s\n' "$1" >&2
  exit 1
}

# A container that is started as root takes over the volume, and continues as the user of the image.
if [ "$(id -u)" = 0 ]; then
  mkdir -p "$folder"
  # Only what has another owner, so that files can be mounted read-only.
  find "$folder/" ! -user 1000 -writable -exec chown --no-dereference 1000:100 {} +
  exec setpriv --reuid=1000 --regid=100 --clear-groups env HOME=/home/ipfs "$0" "$@"
fi

# The user `admin` is added to those of the two APIs that compose.yaml publishes.
password=${QUORATE_API_PASSWORD:-}
if [ -n "$password" ]; then
  case $password in *,*) fail 'QUORATE_API_PASSWORD must not contain a comma, which separates the users of an API' ;; esac
  export CLUSTER_RESTAPI_BASICAUTHCREDENTIALS="${CLUSTER_RESTAPI_BASICAUTHCREDENTIALS:+$CLUSTER_RESTAPI_BASICAUTHCREDENTIALS,}admin:$password"
  export CLUSTER_GATEWAY_BASICAUTHCREDENTIALS="${CLUSTER_GATEWAY_BASICAUTHCREDENTIALS:+$CLUSTER_GATEWAY_BASICAUTHCREDENTIALS,}admin:$password"
fi

is_daemon=false
for word; do
  case $word in
    daemon) is_daemon=true ;;
    # These name another folder, or start nothing.
    -c | -c=* | --config | --config=* | -h | --help) exec quorate-service "$@" ;;
  esac
done
$is_daemon || exec quorate-service "$@"

if [ -d "$folder" ] && ! { [ -w "$folder" ] && [ -x "$folder" ]; }; then
  fail "user $(id -u) cannot write to $folder. Mount it writable, and change its owner: start the container once with --user 0"
fi

if [ ! -e "$folder/service.json" ] && [ ! -L "$folder/service.json" ]; then
  # A new configuration could have another secret and another IPFS node than the one that this data belongs to.
  for name in raft state ipfs membership.json client.json migration pebble badger badger3 leveldb; do
    [ ! -e "$folder/$name" ] ||
      fail "$folder has the data of a peer ($name), but no service.json. Put that file back, or use an empty volume"
  done
  if [ "${IPFS_CLUSTER_CONSENSUS:-raft}" != raft ]; then
    printf '%s\n' "warning: IPFS_CLUSTER_CONSENSUS=$IPFS_CLUSTER_CONSENSUS is ignored: Quorate uses raft. New peers form one cluster only with --bootstrap-expect and --retry-join, or with --bootstrap" >&2
  fi
  [ -n "$password" ] || [ "${QUORATE_REQUIRE_PASSWORD:-false}" = false ] || check-password.mjs
  quorate-service init
elif env | grep -q '^CLUSTER_[A-Z]*_BASICAUTHCREDENTIALS=.'; then
  store-passwords.mjs "$folder/service.json"
fi
[ "${QUORATE_SUPERVISE:-false}" != true ] || exec supervise.sh "$folder" "$@"
exec quorate-service "$@"
