#!/bin/bash
# Usage, in the root of a checkout: build-context.sh CACHE TARGET [COMMIT]
# Prepares a build without a network. TARGET/source gets the working tree, or COMMIT. TARGET/node gets the context of a stand-in for the image
# node:26-trixie-slim, which has Node.js, npm, and every package that the Dockerfile installs in npm's cache.
set -euo pipefail
cache=$1 target=$2
rm -rf "$target"
mkdir -p "$target"/{source,node/local/{bin,lib/node_modules}}

if [ -n "${3:-}" ]; then
  git archive "$3"
else
  git ls-files -z --cached --others --exclude-standard | tar --null --files-from - --ignore-failed-read --warning=no-failed-read -c
fi | tar -x -C "$target/source"
node=$(realpath node_modules/node/bin/node)
cd "$target/source"

exec 9>"$cache/npm.lock"
flock 9
done=$cache/npm/$(sha256sum <package-lock.json | cut -c1-16).done
if [ ! -e "$done" ]; then
  mkdir ../download
  cp --parents .npmrc package.json package-lock.json packages/*/package.json ../download
  (
    cd ../download
    export npm_config_cache=$cache/npm npm_config_ignore_scripts=true npm_config_prefer_offline=true
    npm ci --workspaces --include=dev
    # The installation of the package resolves its dependencies anew.
    npm install --global --prefix global "$(npm pack --silent --workspace packages/quorate)"
  )
  rm -rf ../download
  touch "$done"
fi

cd ../node
cp -al "$cache/npm/_cacache" .
cp "$node" local/bin/
cp -a "$(dirname "$(realpath "$(command -v npm)")")/.." local/lib/node_modules/npm
ln -s ../lib/node_modules/npm/bin/npm-cli.js local/bin/npm
echo 'This image is a stand-in for tests.' >local/LICENSE
printf 'offline=true\nregistry=%s\n' "$(npm config get registry)" >npmrc
printf 'FROM debian:trixie-slim\nCOPY local /usr/local\nCOPY _cacache /root/.npm/_cacache\nCOPY npmrc /root/.npmrc\n' >Dockerfile
