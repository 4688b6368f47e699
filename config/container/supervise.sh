#!/bin/sh
# Runs the daemon, and keeps the container running in the cases in which a restart would do harm. entrypoint.sh calls this if QUORATE_SUPERVISE is true.
#
# - After the peer has left the cluster. A restarted peer would join again.
# - While quorate-offline runs a command that needs the folder for itself, such as `recover`.
# - For a moment after the daemon has refused to run, because nobody can enter a container that has ended.
#
# Usage: supervise.sh FOLDER ARGUMENTS...
set -uf
folder=$1
shift
run=${TMPDIR:-/tmp}/quorate-supervisor
# Kubernetes keeps this folder when it restarts a container.
rm -rf "$run"
mkdir -m 700 "$run"

child=
is_stopping=false
pass_on() { [ -z "$child" ] || kill "-$1" "$child" 2> /dev/null; }
trap 'is_stopping=true; pass_on TERM' TERM INT
trap 'pass_on HUP' HUP
trap 'pass_on USR2' USR2

# Runs a command that quorate-offline and signals can end, and returns its exit code.
await() {
  # A new child has the traps of this shell until it runs its first command, and would lose a signal until then.
  touch "$run/forking"
  { rm -f "$run/forking"; exec "$@"; } &
  while [ -e "$run/forking" ] && kill -0 $! 2> /dev/null; do sleep 0.01; done
  child=$!
  echo "$child" > "$run/pid"
  if $is_stopping || { [ "$1" != flock ] && [ -e "$run/asked" ]; }; then pass_on TERM; fi
  # A signal interrupts `wait`.
  while wait "$child"; code=$?; kill -0 "$child" 2> /dev/null; do :; done
  child=
  rm -f "$run/pid"
  return "$code"
}

options=
while :; do
  # shellcheck disable=SC2086 # The options are words without spaces.
  await quorate-service "$@" $options
  result=$?
  if ! $is_stopping && [ ! -e "$run/asked" ]; then
    if [ "$result" = 0 ] && grep -qsE '"state":"removed"|"removed":true' "$folder/membership.json" "$folder/client.json"; then
      await stand-in.mjs left 'this peer has left the cluster. Remove its container, or restart it to join again'
    elif [ "$result" = 1 ]; then
      echo 'The container ends in 20 seconds, unless you run quorate-offline in it' >&2
      await sleep 20
    fi
  fi
  if $is_stopping || [ ! -e "$run/asked" ]; then exit "$result"; fi

  stand-in.mjs offline 'the daemon is stopped while quorate-offline runs a command' &
  stand_in=$!
  touch "$run/stopped"
  # quorate-offline holds the lock until it ends, also if it is killed.
  await flock "$run/lock" rm -f "$run/asked" "$run/stopped"
  kill "$stand_in" 2> /dev/null
  wait "$stand_in" 2> /dev/null
  ! $is_stopping || exit 0
  options=$(cat "$run/options" 2> /dev/null)
  rm -f "$run/options"
done
