/**
 * Runs in a job before each upgrade and rollback. It moves the content away from the peers whose pods Kubernetes is about to delete, and removes them
 * from the cluster. If that fails, the upgrade fails, and the pods stay.
 */

import { execFile, spawn } from 'node:child_process'
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'

const { RELEASE, DOMAIN, SERVERS, CLIENTS } = process.env
const wanted = { server: Number(SERVERS), client: Number(CLIENTS) }
const hostOf = (role, number) => `${RELEASE}-${role}-${number}.${RELEASE}-${role}.${DOMAIN}`
const at = (host) => ['--force-http', '--host', `/dns/${host}/tcp/9094`]

async function ctl(host, ...words) {
  console.log(`quorate-ctl ${words.join(' ')}`)
  const [code] = await once(spawn('quorate-ctl', [...at(host), ...words], { stdio: 'inherit' }), 'close')
  // A drain exits with 4 if the smaller cluster has too few peers for some copies. Each pin then has a copy that stays.
  if (code !== 0 && code !== 4) throw new Error(`"quorate-ctl ${words.join(' ')}" has failed at ${host}`)
}

/** Asks the servers that stay. @returns the first one that answers, and the members */
async function findCluster() {
  let failure
  for (let number = 0; number < wanted.server; number++) {
    const host = hostOf('server', number)
    try {
      const words = [...at(host), '--timeout', '30', '--enc', 'json', 'peers', 'ls']
      const { stdout } = await promisify(execFile)('quorate-ctl', words, { maxBuffer: 1 << 26 })
      return { host, peers: JSON.parse(`[${stdout.replace(/^}\s*{/gm, '},{')}]`).flat() }
    } catch (error) {
      failure ??= error.stderr?.trim() || error.message
    }
  }
  return { failure, peers: [] }
}

/** An upgrade that removes no pod must also work without a cluster, because it may be the repair. */
async function refuseIfPodsGo(failure) {
  for (const [role, number] of Object.entries(wanted)) {
    const host = hostOf(role, number)
    const exists = await lookup(host).then(Boolean, () => false)
    if (exists && !(await hasLeft(host)))
      throw new Error(`no server that stays lists the members, so the peers cannot be removed: ${failure}`)
  }
}

const hasLeft = (host) =>
  fetch(`http://${host}:9094/health/ready`, { signal: AbortSignal.timeout(5000) }).then(
    ({ headers }) => headers.get('x-quorate-container') === 'left',
    () => false
  )

async function shrink() {
  const { host, peers, failure } = await findCluster()
  const surplus = peers.flatMap(({ id, peername, error }) => {
    const [, release, role, number] = /^(.+)-(server|client)-(\d+)$/.exec(peername) ?? []
    const isSurplus = release === RELEASE && Number(number) >= wanted[role]
    return isSurplus ? [{ id, peername, pod: hostOf(role, number), isDown: Boolean(error) }] : []
  })
  if (failure !== undefined) await refuseIfPodsGo(failure)
  if (surplus.length === 0) return console.log('No peer has to be removed.')

  try {
    // All at once, so that none of them gets the pins of another.
    const drains = await Promise.allSettled(surplus.map(({ id }) => ctl(host, 'peers', 'drain', id)))
    for (const drain of drains) if (drain.status === 'rejected') throw drain.reason
    // Servers that are down go first, because they count against the majority.
    for (const { id, peername, pod, isDown } of surplus.toSorted((a, b) => b.isDown - a.isDown)) {
      console.log(`Removing ${peername}.`)
      await (isDown ? ctl(host, 'peers', 'rm', id) : ctl(pod, 'leave'))
      for (let seconds = 0; !isDown && !(await hasLeft(pod)); await delay(1000))
        if (++seconds > 60) throw new Error(`${peername} joins again, because its image is too old. Upgrade it first`)
    }
  } catch (error) {
    const remaining = (await findCluster()).peers.filter((peer) => surplus.some(({ id }) => id === peer.id))
    await Promise.allSettled(remaining.map(({ id }) => ctl(host, 'peers', 'drain', '--cancel', id)))
    throw error
  }
}

await shrink().catch((error) => {
  console.error(`The upgrade is refused, and no pod was deleted: ${error.message}`)
  process.exitCode = 1
})
