/**
 * Runs in a pod before Kubernetes stops its daemon. It waits until the services have stopped sending requests to the pod.
 *
 * Kubernetes upgrades a server and a client at the same time, and those two may hold the only copies of a pin. So a pod also waits until all peers
 * of the other role answer. Servers and clients look at different times of the clock, so that they do not both see the other one running.
 */

import { lookup } from 'node:dns/promises'
import { setTimeout as delay } from 'node:timers/promises'

const ENDPOINTS_MS = 10_000
const TURN_MS = 10_000
/** A peer that is down for longer is not being upgraded. */
const LONGEST_MS = 180_000

const isClient = (name) => /-client-\d+$/.test(name)
const amClient = isClient(process.env.POD_NAME)
const authorization = `Basic ${Buffer.from(process.env.CLUSTER_CREDENTIALS).toString('base64')}`
const endMs = Date.now() + LONGEST_MS

/** The peers of the other role. None if this peer cannot tell, because it then has no cluster to protect. */
async function others() {
  try {
    // `helm uninstall` deletes the services first.
    await lookup(process.env.POD_NAME.replace(/-\d+$/, ''))
    const options = { headers: { authorization }, signal: AbortSignal.timeout(30_000) }
    if (!(await fetch('http://127.0.0.1:9094/health/ready', options)).ok) return []
    const lines = (await (await fetch('http://127.0.0.1:9094/peers', options)).text()).trim().split('\n')
    return lines.map((line) => JSON.parse(line)).filter(({ peername }) => peername && isClient(peername) !== amClient)
  } catch {
    return []
  }
}

await delay(ENDPOINTS_MS)
for (let peers = await others(); peers.length > 0 && Date.now() < endMs; ) {
  await delay(2 * TURN_MS - ((Date.now() + (amClient ? TURN_MS : 0)) % (2 * TURN_MS)))
  const turnEndMs = Date.now() + TURN_MS / 2
  peers = await others()
  if (Date.now() < turnEndMs && peers.every(({ error, ipfs }) => !error && !ipfs?.error)) break
}
