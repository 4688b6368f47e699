#!/usr/bin/env node
/**
 * Decides what happens to a peer without QUORATE_API_PASSWORD. entrypoint.sh calls this. Usage:
 *
 *   check-password.mjs new        fails unless the cluster of this empty volume already runs, because only a new cluster must have a password
 *   check-password.mjs warn FILE  warns if the REST API of this service.json is open to the container's network
 */

import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'

/** The other peers may be starting at the same time as this one. */
const WAIT_MS = 30_000
const RETRY_MS = 500
const CLUSTER_PORT = 9096
const ADD_PASSWORD = 'echo "QUORATE_API_PASSWORD=$(openssl rand -hex 16)" >> .env'

const { env } = process
const [mode, file] = process.argv.slice(2)

/** Resolves when the peer at this host name, HOST:PORT or multiaddress accepts a connection. */
async function reach(address) {
  const [, host = address, port = CLUSTER_PORT] =
    /^\/[^/]+\/([^/]+)\/tcp\/(\d+)/.exec(address) ??
    /^\[(.+)\](?::(\d+))?$/.exec(address) ??
    /^([^:]+):(\d+)$/.exec(address) ??
    []
  for (;;) {
    const socket = connect({ host, port: Number(port) })
    const isOpen = await new Promise((resolve) =>
      socket.on('connect', () => resolve(true)).on('error', () => resolve(false))
    )
    socket.destroy()
    if (isOpen) return
    await delay(RETRY_MS)
  }
}

/** No peer of a new cluster gets past this check, so a peer that answers belongs to an existing one. */
async function requireCluster() {
  const peers = env.CLUSTER_RETRYJOIN?.match(/[^\s,]+/g) ?? []
  const found = Promise.any(peers.map(reach)).then(
    () => true,
    () => false
  )
  if (await Promise.race([found, delay(RETRY_MS, false)])) process.exit(0)
  console.error(
    `A new cluster needs a password, because other machines may be able to reach its containers. Run \`${ADD_PASSWORD}\`, and then \`docker compose up --wait\`. ` +
      `Without a password, this peer starts only if a peer of CLUSTER_RETRYJOIN (${peers}) already runs, or if .env has QUORATE_REQUIRE_PASSWORD=false`
  )
  process.exit((await Promise.race([found, delay(WAIT_MS, false)])) ? 0 : 1)
}

function warnIfOpen() {
  let api
  try {
    api = JSON.parse(readFileSync(file, 'utf8')).api.restapi
  } catch {
    // The daemon reports a file that it cannot read.
  }
  if (!api) return
  const addresses =
    env.CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS?.split(',') ?? [api.http_listen_multiaddress ?? []].flat()
  const isReachable = addresses.some((address) =>
    /^\s*\/(?!unix\/|ip4\/127\.|ip6\/::1\/|dns.?\/localhost\/)/.test(address)
  )
  const hasPassword = env.CLUSTER_RESTAPI_BASICAUTHCREDENTIALS || api.basic_auth_credentials
  const role = env.CLUSTER_RESTAPI_ANONYMOUSROLE ?? api.anonymous_role ?? 'default'
  if (!isReachable || hasPassword || role !== 'default') return
  console.error(
    'warning: the API has no password. Before version 28, Docker lets other machines of the local network reach it, even if its port is published only on 127.0.0.1. ' +
      `Set QUORATE_API_PASSWORD. With Compose, run \`${ADD_PASSWORD}\`, and then \`docker compose up --wait PEER\` for one peer at a time`
  )
}

if (mode === 'new') await requireCluster()
else warnIfOpen()
