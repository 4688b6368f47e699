#!/usr/bin/env node
/**
 * Fails unless the cluster of this empty volume already runs, because a new cluster must have a password. entrypoint.sh calls this if
 * QUORATE_API_PASSWORD is not set.
 */

import { connect } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'

/** The other peers may be starting at the same time as this one. */
const WAIT_MS = 30_000
const RETRY_MS = 500
const CLUSTER_PORT = 9096
const ADD_PASSWORD = 'echo "QUORATE_API_PASSWORD=$(openssl rand -hex 16)" >> .env'

const { env } = process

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
    `A new cluster needs a password, with which you use its API from outside of its containers. Run \`${ADD_PASSWORD}\`, and then \`docker compose up --wait\`. ` +
      `Without a password, this peer starts only if a peer of CLUSTER_RETRYJOIN (${peers}) already runs, or if .env has QUORATE_REQUIRE_PASSWORD=false`
  )
  process.exit((await Promise.race([found, delay(WAIT_MS, false)])) ? 0 : 1)
}

await requireCluster()
