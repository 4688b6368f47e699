#!/bin/sh
# Follows the README on two machines that have one address each, and prints the peers and the copy of a file at the second one. Both must become members. Each machine is a
# network namespace. `public-addresses.e2e.ts` runs this in a sandbox, which has no way out, and at the end of which all processes end.
#
#   public-addresses.sh FOLDER 'quorate-service …' 'quorate-ctl …' FIRST.THREE.NUMBERS
set -eu
folder=$1
service=$2
ctl=$3

unshare --net sleep infinity &
holder=$!
while [ "$(readlink /proc/$holder/ns/net)" = "$(readlink /proc/self/ns/net)" ]; do sleep 0.1; done
second="nsenter --net=/proc/$holder/ns/net"
ip link add eth0 type veth peer name eth0 netns "$holder"
number=1
for machine in env "$second"; do
  $machine ip link set lo up
  $machine ip addr add "$4.$number/24" dev eth0
  $machine ip link set eth0 up
  number=2
done

$service --config "$folder/1" init > /dev/null
$service --config "$folder/1" daemon 2> "$folder/1.log" &
until grep -q READY "$folder/1.log"; do sleep 0.2; done
invitation=$($ctl peers invite | grep -o 'quorate-join_[^ ]*')
CLUSTER_PEERNAME=second $second $service --config "$folder/2" join "$invitation" 2> "$folder/2.log" &
joining=$!
until grep -q READY "$folder/2.log"; do
  kill -0 $joining || { cat "$folder/2.log" >&2; exit 1; }
  sleep 0.2
done

echo 'Hello, two machines.' > "$folder/hello.txt"
$ctl add --wait "$folder/hello.txt"
$second $ctl peers ls
$second $ctl status --local
tries=0
until [ "$($ctl members | grep -c alive)$($second $ctl members | grep -c alive)" = 22 ]; do
  tries=$((tries + 1))
  [ $tries -lt 20 ] || { echo 'gossip does not list both machines' >&2; exit 1; }
  sleep 0.5
done
