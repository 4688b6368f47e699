/**
 * One lookup of Kademlia: it asks ever closer servers for the servers closest to a key. Called by `dht-servers.ts`.
 *
 * Many servers of the public network are dead or slow, so the lookup passes over a server that is silent for a second, and ends without it.
 * Servers also name dead ones. The 20 closest names, dead or not, therefore mark how far the lookup has seen.
 */

import { Wakeup } from '@quorate/base'
import type { DhtAnswer, NamedPeer } from './dht-messages.ts'
import { closestTo, commonPrefixBits, keyOfMultihash } from './key-space.ts'

/** How many servers store a record: https://github.com/libp2p/specs/blob/master/kad-dht/README.md#replication-parameter-k */
export const REPLICATION = 20
/** A lookup relies on the answers of at least this many servers, as in go-libp2p. */
const WITNESSES = 3
const CONCURRENT_REQUESTS = 6
/** With those that were passed over. */
const MAX_OPEN_REQUESTS = 20
/** A hostile server can name ever closer servers. */
const MAX_REQUESTS = 200
const PATIENCE_MS = 1000

export interface Server extends NamedPeer {
  /** The same for each mention of the server. */
  readonly name: string
  readonly key: Uint8Array
}

export const serverOf = (peer: NamedPeer): Server => ({
  ...peer,
  name: peer.id.toString('latin1'),
  key: keyOfMultihash(peer.id)
})

export interface Neighbourhood {
  /** The closest servers that are not known to be dead, closest first. Not all of them were asked. */
  readonly servers: readonly Server[]
  /** The 20 closest servers, also the dead ones. Fewer if those that were asked know no more. */
  readonly named: readonly Server[]
  /** All servers whose keys share more than this many bits with the key are in `named`. -1 if it has all that are known. */
  readonly horizonBits: number
  /** Nearly all of the closest servers seem dead. The fault is then more likely in the network of this node. */
  readonly isDoubtful: boolean
}

export interface LookupInit {
  readonly key: Uint8Array
  readonly seeds: readonly Server[]
  /** Must end by itself. It may outlast the lookup. */
  readonly ask: (server: Server) => Promise<DhtAnswer>
  readonly isDead: (server: Server) => boolean
  /** Ask all of the closest servers, and not only enough to know them. */
  readonly asksAll: boolean
  readonly signal: AbortSignal
  /** @default 1 second */
  readonly patienceMs?: number
}

interface Candidate {
  readonly key: Uint8Array
  readonly server: Server
  state: 'new' | 'asked' | 'late' | 'answered' | 'dead'
  /** It has answered, or another server has named it. A seed may be no server at all. */
  isNamed: boolean
}

/** @throws if too few servers answer, or the reason of the signal */
export async function lookUp(init: LookupInit): Promise<Neighbourhood> {
  const { key, signal } = init
  const candidates = new Map<string, Candidate>()
  const note = (server: Server): Candidate => {
    const state = init.isDead(server) ? 'dead' : 'new'
    const known = candidates.get(server.name) ?? { key: server.key, server, state, isNamed: false }
    candidates.set(server.name, known)
    return known
  }
  const closest = (keep: (candidate: Candidate) => boolean): Candidate[] =>
    closestTo(key, [...candidates.values()].filter(keep), REPLICATION)
  const count = (state: Candidate['state']): number => [...candidates.values()].filter((c) => c.state === state).length

  const changed = new Wakeup()
  const ask = async (candidate: Candidate): Promise<void> => {
    candidate.state = 'asked'
    const timer = setTimeout(() => {
      candidate.state = 'late'
      changed.wake()
    }, init.patienceMs ?? PATIENCE_MS)
    try {
      for (const peer of (await init.ask(candidate.server)).closer) note(serverOf(peer)).isNamed = true
      candidate.state = 'answered'
      candidate.isNamed = true
    } catch {
      candidate.state = 'dead'
    }
    clearTimeout(timer)
    changed.wake()
  }

  for (const seed of init.seeds) note(seed)
  for (let requests = 0; ; await changed.wait(undefined, signal)) {
    signal.throwIfAborted()
    const alive = closest(({ state }) => state !== 'dead')
    const prompt = alive.filter(({ state }) => state !== 'late')
    if (hasEnough(prompt, alive.length, init.asksAll === true)) break
    const [asked, late] = [count('asked'), count('late')]
    // Until a server has named others, asking more would only open connections far from the key.
    const width = init.asksAll && prompt[0]?.state === 'answered' ? REPLICATION : CONCURRENT_REQUESTS
    const room = Math.min(width - asked, MAX_OPEN_REQUESTS - asked - late, MAX_REQUESTS - requests)
    const next = (init.asksAll ? prompt : prompt.slice(0, WITNESSES + 1))
      .filter(({ state }) => state === 'new')
      .slice(0, Math.max(0, room))
    if (next.length + asked + late === 0) throw new Error(`a lookup in the DHT did not end after ${requests} requests`)
    requests += next.length
    for (const candidate of next) void ask(candidate)
  }

  const named = closest(({ isNamed }) => isNamed)
  const last = named[REPLICATION - 1]
  const answers = count('answered')
  if (answers === 0) throw new Error('no peer of the DHT answers')
  if (last !== undefined && answers < WITNESSES) throw new Error(`only ${answers} of the peers of the DHT answer`)
  return {
    servers: closest(({ isNamed, state }) => isNamed && state !== 'dead').map(({ server }) => server),
    named: named.map(({ server }) => server),
    horizonBits: last === undefined ? -1 : commonPrefixBits(key, last.key),
    isDoubtful: last !== undefined && named.filter(({ state }) => state !== 'dead').length < REPLICATION / 5
  }
}

/** @param prompt - the closest candidates that are neither dead nor late */
function hasEnough(prompt: readonly Candidate[], aliveCount: number, asksAll: boolean): boolean {
  const needed = asksAll ? prompt : prompt.slice(0, WITNESSES)
  // Who wants all answers waits for at least half of them.
  const least = asksAll ? Math.max(WITNESSES, aliveCount / 2) : WITNESSES
  return needed.length >= Math.min(least, aliveCount) && needed.every(({ state }) => state === 'answered')
}
