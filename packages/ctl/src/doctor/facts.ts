/** Collects what `doctor` judges. Every request has a time limit, because `doctor` is needed when peers do not answer. */

import { once } from 'node:events'
import { connect } from 'node:net'
import { pauseOrThrow } from '@quorate/base'
import {
  type AgentInfo,
  type Alert,
  ApiError,
  backupsMetric,
  type ClusterName,
  type GlobalPinInfo,
  type GlobalStatusCount,
  type GroupMember,
  type NodeCheck,
  type PeerInfo,
  type PeerMetric,
  publicDetailsMetric,
  publicReachMetric,
  type RaftPeer,
  type Replacement,
  type WorkerStatus
} from '@quorate/client'
import type { Context } from '../context.ts'
import { errorMessage } from '../io.ts'

/** The peer ends its checks after 16 s. With the two limits below, `doctor` ends within 30 s, unless a rate limit holds it up. */
const CHECKS_TIMEOUT_MS = 18_000
const ANSWER_TIMEOUT_MS = 6_000
const DIAL_TIMEOUT_MS = 3_000
/** Enough for a limit of one request a second. */
const RATE_LIMITED_ATTEMPTS = 5
/** Gossip and consensus learn of a new member one after the other. */
const SETTLE_MS = 3_000
const MAX_FAILED_PINS = 3
export const MAX_REPLACEMENTS = 5

type Subject = 'checks' | 'peers' | 'raft' | 'alerts' | 'disks' | 'backups' | 'copies' | 'names'

/** What the peer and the ports say. */
export interface Facts {
  readonly agent: AgentInfo
  /** By gossip. */
  readonly members: readonly GroupMember[]
  /** The servers of all datacenters. */
  readonly wideArea?: readonly GroupMember[]
  /** By consensus. */
  readonly peers: readonly PeerInfo[]
  readonly raft: readonly { readonly peer: RaftPeer; readonly arrivedAtMs: number }[]
  readonly alerts: readonly Alert[]
  readonly free: readonly PeerMetric[]
  readonly used: readonly PeerMetric[]
  readonly backups?: readonly PeerMetric[]
  readonly count?: GlobalStatusCount | undefined
  /** The first pins with a failed copy, and only those copies. */
  readonly failedPins?: readonly GlobalPinInfo[]
  /** The first replaced pins that wait for their successors. */
  readonly replacements?: readonly Replacement[]
  /** False also if the caller may not list them. */
  readonly hasOwners?: boolean
  /** The host names by which this command calls the peer. Its web page is there too. */
  readonly calledHosts?: readonly string[]
  readonly names?: readonly ClusterName[]
  /** Of this peer. Undefined if it does not tell. */
  readonly workers?: readonly WorkerStatus[] | undefined
  readonly publicReach?: readonly PeerMetric[]
  readonly publicDetails?: readonly PeerMetric[]
  /** What the nodes have found out about each other. Missing if the peer has no cluster yet, or runs an earlier release. */
  readonly checks?: readonly NodeCheck[]
  /** Without `checks`: addresses of servers that cannot be reached from here, with the reason. */
  readonly closedPorts: readonly { readonly name: string; readonly address: string; readonly reason: string }[]
  /** Why some of the lists above are empty. */
  readonly failures?: Readonly<Partial<Record<Subject, string>>>
}

export const nameOf = ({ peers, members }: Facts, id: string): string =>
  members.find((member) => member.id === id)?.name || peers.find((peer) => peer.id === id)?.peername || id

/** The nodes about which gossip and consensus disagree. A member that does not answer has other findings. */
export function disagreement({ members, peers }: Pick<Facts, 'members' | 'peers'>) {
  const isAlive = (id: string): boolean => members.some((member) => member.id === id && member.status === 'alive')
  return {
    onlyConsensus: peers.filter(({ id, error }) => error === '' && !isAlive(id)),
    onlyGossip: members.filter(({ id, status }) => status !== 'left' && !peers.some((peer) => peer.id === id))
  }
}

export async function gather({ client, signal, rateLimitWaits }: Context): Promise<Facts> {
  const failures: Partial<Record<Subject, string>> = {}
  async function ask<T>(
    subject: Subject | undefined,
    request: (options: { signal: AbortSignal }) => Promise<readonly T[]>,
    timeoutMs = ANSWER_TIMEOUT_MS,
    attempt = 1
  ): Promise<readonly T[]> {
    const waitsBefore = rateLimitWaits()
    const timeout = AbortSignal.timeout(timeoutMs)
    try {
      return await request({ signal: AbortSignal.any([signal, timeout]) })
    } catch (error) {
      if (signal.aborted || !(timeout.aborted || error instanceof ApiError)) throw error
      // The time may have passed before the peer took the request.
      if (timeout.aborted && rateLimitWaits() > waitsBefore && attempt < RATE_LIMITED_ATTEMPTS)
        return await ask(subject, request, timeoutMs, attempt + 1)
      const reason =
        error instanceof ApiError && error.status === 404 ? 'it runs an earlier release' : errorMessage(error)
      if (subject !== undefined) failures[subject] = timeout.aborted ? `no answer in ${timeoutMs / 1000} s` : reason
      return []
    }
  }

  const agent = await client.agent({ signal })
  // This comes first, because connections that are dead get replaced meanwhile.
  const checks = await ask('checks', (options) => collect(client.healthChecks(options)), CHECKS_TIMEOUT_MS)
  const beganMs = performance.now()
  let members = await collect(client.members({ signal }))
  let [
    peers,
    wideArea,
    raft,
    alerts,
    free,
    used,
    backups,
    publicReach,
    publicDetails,
    [count],
    failedPins,
    replacements,
    names,
    [workers],
    owners,
    closed
  ] = await Promise.all([
    ask('peers', (options) => collect(client.peers(options))),
    ask(undefined, (options) => collect(client.members({ ...options, wan: true }))),
    ask('raft', (options) => collect(withArrival(client.peersRaft(options)))),
    ask('alerts', (options) => client.healthAlerts(options)),
    ask('disks', (options) => client.metrics('freespace', options)),
    ask('disks', (options) => client.metrics('reposize', options)),
    ask('backups', (options) => client.metrics(backupsMetric, options)),
    ask(undefined, (options) => client.metrics(publicReachMetric, options)),
    ask(undefined, (options) => client.metrics(publicDetailsMetric, options)),
    ask('copies', async (options) => [await client.statusCount(options)]),
    // The count tells whether there are any.
    ask(undefined, (options) =>
      collect(client.statusAll({ ...options, filter: new Set(['pin_error']) }), MAX_FAILED_PINS)
    ),
    ask(undefined, (options) => collect(client.replacements(options), MAX_REPLACEMENTS + 1)),
    ask('names', (options) => client.names.list(options)),
    ask(undefined, async (options) => [await collect(client.workers(options))]),
    ask(undefined, (options) => collect(client.owners(options), 1)),
    // A client may be behind a router.
    Promise.all(
      members
        .filter(({ status, role }) => checks.length === 0 && role === 'server' && status !== 'left')
        .map((member) => dial(member, signal))
    )
  ])
  const differs = Object.values(disagreement({ members, peers })).some((nodes) => nodes.length > 0)
  if (differs && agent.clusterId !== '' && peers.length > 0 && performance.now() - beganMs < SETTLE_MS) {
    await pauseOrThrow(beganMs + SETTLE_MS - performance.now(), signal)
    members = await collect(client.members({ signal }))
    const again = await ask(undefined, (options) => collect(client.peers(options)))
    if (again.length > 0) peers = again
  }
  const observed = {
    agent,
    members,
    wideArea,
    peers,
    raft,
    alerts,
    free,
    used,
    backups,
    publicReach,
    publicDetails,
    count,
    failedPins,
    replacements,
    names,
    hasOwners: owners.length > 0,
    workers
  }
  return { ...observed, ...(checks.length > 0 && { checks }), closedPorts: closed.flat(), failures }
}

async function collect<T>(items: AsyncIterable<T>, limit = Number.POSITIVE_INFINITY): Promise<T[]> {
  const found: T[] = []
  for await (const item of items) if (found.push(item) === limit) break
  return found
}

async function* withArrival(peers: AsyncIterable<RaftPeer>): AsyncGenerator<Facts['raft'][number]> {
  for await (const peer of peers) yield { peer, arrivedAtMs: Date.now() }
}

/** @returns nothing if the port is open, or if the node announces no address */
async function dial({ name, address }: GroupMember, signal: AbortSignal): Promise<Facts['closedPorts']> {
  const [, host, port] = /^\[?(.*?)\]?:(\d+)$/.exec(address) ?? []
  if (host === undefined) return []
  const socket = connect({ host, port: Number(port) })
  try {
    await once(socket, 'connect', { signal: AbortSignal.any([signal, AbortSignal.timeout(DIAL_TIMEOUT_MS)]) })
    return []
  } catch (error) {
    signal.throwIfAborted()
    const reason =
      (error as Error).name === 'AbortError' ? `no answer in ${DIAL_TIMEOUT_MS / 1000} s` : errorMessage(error)
    return [{ name, address, reason }]
  } finally {
    socket.destroy()
  }
}
