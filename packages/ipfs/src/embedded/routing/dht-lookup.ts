/**
 * Runs one Kademlia lookup: it asks servers that are ever closer to a key for the closest servers that they know.
 * Called by `dht-servers.ts`.
 *
 * Many servers of the public network are dead or slow. If a server does not answer within a second, the lookup
 * therefore continues, and may finish, without it. Responses also name dead servers, which take up places among the 20
 * that a response lists. So the 20 closest servers that were named, dead or alive, determine how much of the key space
 * around the key the lookup has covered.
 */

import { Wakeup } from '@quorate/base'
import type { DhtAnswer, NamedPeer } from './dht-messages.ts'
import { closestTo, commonPrefixBits, keyOfMultihash } from './key-space.ts'

/**
 * The number of servers that store each record.
 *
 * @see https://github.com/libp2p/specs/blob/master/kad-dht/README.md#replication-parameter-k
 */
export const REPLICATION = 20
/** A lookup finishes only after this many of the closest servers have answered, as in go-libp2p. */
const WITNESSES = 3
const CONCURRENT_REQUESTS = 6
/** Maximum number of unanswered requests, including the late requests that the lookup has stopped waiting for. */
const MAX_OPEN_REQUESTS = 20
/**
 * Maximum number of requests in one lookup. Without a limit, a hostile server could prolong a lookup forever by naming
 * ever closer servers.
 */
const MAX_REQUESTS = 200
const SLOW_SERVER_MS = 1000

export interface Server extends NamedPeer {
  /** The server's ID as a string, for use as a map key. */
  readonly name: string
  readonly key: Uint8Array
}

export const serverOf = (peer: NamedPeer): Server => ({
  ...peer,
  name: peer.id.toString('latin1'),
  key: keyOfMultihash(peer.id)
})

/** The result of a lookup: the servers around a key. */
export interface Neighbourhood {
  /**
   * The closest servers that are not known to be dead, closest first. The lookup has not necessarily contacted all of
   * them.
   */
  readonly servers: readonly Server[]
  /** The 20 closest servers, including dead ones. There are fewer if the servers that were asked know no more. */
  readonly named: readonly Server[]
  /**
   * How far the lookup has seen. `named` contains every server whose key shares more than this many leading bits with
   * the target key. -1 if fewer than 20 servers were found, in which case `named` contains all of them.
   */
  readonly horizonBits: number
  /**
   * True if nearly all of the closest servers seem to be dead. The more likely explanation is then a problem with this
   * node's own network.
   */
  readonly isDoubtful: boolean
}

export interface LookupInit {
  readonly key: Uint8Array
  readonly seeds: readonly Server[]
  /**
   * Sends the request to one server. It needs its own timeout, because the lookup does not cancel it and may finish
   * first.
   */
  readonly ask: (server: Server) => Promise<DhtAnswer>
  readonly isDead: (server: Server) => boolean
  /**
   * If true, the lookup queries all of the closest servers. If false, it queries only enough servers to learn which are
   * the closest.
   */
  readonly asksAll: boolean
  readonly signal: AbortSignal
  /** How long the lookup waits for a server before it continues without that server. @default 1 second */
  readonly slowServerMs?: number
}

interface Candidate {
  readonly key: Uint8Array
  readonly server: Server
  state: 'new' | 'asked' | 'late' | 'answered' | 'dead'
  /**
   * True if this candidate has answered, or another server has named it. Until then, an initial candidate from `seeds`
   * may not be a DHT server at all.
   */
  isNamed: boolean
}

/**
 * Finds the servers closest to a key.
 *
 * @throws if too few servers answer, or the abort reason if the signal aborts
 */
export async function lookUp(init: LookupInit): Promise<Neighbourhood> {
  const { key, signal } = init
  const candidates = new Map<string, Candidate>()
  const note = (server: Server): Candidate => {
    const state = init.isDead(server) ? 'dead' : 'new'
    return candidates.getOrInsertComputed(server.name, () => ({ key: server.key, server, state, isNamed: false }))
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
    }, init.slowServerMs ?? SLOW_SERVER_MS)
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
    // The number of concurrent requests is raised only after the closest candidate has answered. Before that, more
    // requests would only open connections to servers far from the key.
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

/**
 * Whether enough of the closest servers have answered for the lookup to finish.
 *
 * @param prompt - the closest candidates that are neither dead nor late
 */
function hasEnough(prompt: readonly Candidate[], aliveCount: number, asksAll: boolean): boolean {
  const needed = asksAll ? prompt : prompt.slice(0, WITNESSES)
  // A lookup that queries all of the closest servers waits for at least half of the live ones, even if they are late.
  const least = asksAll ? Math.max(WITNESSES, aliveCount / 2) : WITNESSES
  return needed.length >= Math.min(least, aliveCount) && needed.every(({ state }) => state === 'answered')
}
