/**
 * Collects the information that `doctor` evaluates. Requests have timeouts, because `doctor` is needed precisely when
 * peers do not respond.
 */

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
  type LostTree,
  type NodeCheck,
  type PeerInfo,
  type PeerMetric,
  type PublishedPins,
  publicDetailsMetric,
  publicReachMetric,
  type RaftPeer,
  type RemovedPin,
  type Replacement,
  TransportError,
  type UnexplainedRow,
  type WorkerStatus
} from '@quorate/client'
import type { Context } from '../context.ts'
import { whyCopyStays } from '../drain-wait.ts'
import { errorMessage } from '../io.ts'
import { type DiskUse, findDiskUse, lowOnSpace } from './disk-use.ts'
import { findUnreplaced } from './unreplaced-holders.ts'

/**
 * Timeout for the health checks, which the peer itself stops after 16 s. Together with the two timeouts below, this
 * makes `doctor` finish within 30 s, unless a rate limit delays it.
 */
const CHECKS_TIMEOUT_MS = 18_000
const ANSWER_TIMEOUT_MS = 6_000
const DIAL_TIMEOUT_MS = 3_000
/**
 * Maximum attempts for a request that timed out while waiting for the rate limit. This is enough for a limit of one
 * request per second.
 */
const RATE_LIMITED_ATTEMPTS = 5
/**
 * How long to wait before checking again if gossip and consensus list different members. They learn about a new member
 * at slightly different times.
 */
const SETTLE_MS = 3_000
const MAX_FAILED_PINS = 3
const MAX_LOST_TREES = 10
export const MAX_REPLACEMENTS = 5
export const MAX_AUDITED = 100_000

type Subject =
  | 'checks'
  | 'peers'
  | 'raft'
  | 'alerts'
  | 'disks'
  | 'backups'
  | 'copies'
  | 'names'
  | 'trees'
  | 'audit'
  | 'published'

/** The information collected from the queried peer and from connection tests. */
export interface Facts {
  readonly agent: AgentInfo
  /** The nodes that gossip knows. */
  readonly members: readonly GroupMember[]
  /** The servers of all datacenters. */
  readonly wideArea?: readonly GroupMember[]
  /** The members according to consensus. */
  readonly peers: readonly PeerInfo[]
  readonly raft: readonly { readonly peer: RaftPeer; readonly arrivedAtMs: number }[]
  readonly alerts: readonly Alert[]
  readonly free: readonly PeerMetric[]
  readonly used: readonly PeerMetric[]
  /** What takes the space. It is collected only if a disk is almost full. */
  readonly diskUse?: DiskUse | undefined
  readonly backups?: readonly PeerMetric[]
  readonly count?: GlobalStatusCount | undefined
  /** The first few pins that have a failed copy. Each lists only its failed copies. */
  readonly failedPins?: readonly GlobalPinInfo[]
  /** The first few replaced pins that are kept until their replacements have enough copies. */
  readonly replacements?: readonly Replacement[]
  /** The first few trees whose current version is lost. */
  readonly lostTrees?: readonly LostTree[]
  readonly published?: PublishedPins | undefined
  /** The members that keep private content although they should not have it. */
  readonly unreplaced?: readonly GroupMember[]
  /** The members that are being drained, each with the reason why it still keeps a copy that has moved. */
  readonly drains?: readonly { readonly id: string; readonly reason: string | undefined }[]
  readonly unexplained?: readonly UnexplainedRow[]
  readonly lackingRetained?: readonly RemovedPin[]
  /** Whether the cluster has owners. Also false if the caller is not allowed to list them. */
  readonly hasOwners?: boolean
  /**
   * The host names that this command uses to reach the peer. The peer's web dashboard is served under the same names.
   */
  readonly calledHosts?: readonly string[]
  readonly names?: readonly ClusterName[]
  /** The background tasks of the queried peer. Undefined if the peer does not report them. */
  readonly workers?: readonly WorkerStatus[] | undefined
  readonly publicReach?: readonly PeerMetric[]
  readonly publicDetails?: readonly PeerMetric[]
  /** The results of the nodes' checks of each other. Absent if the peer has no cluster yet, or did not answer. */
  readonly checks?: readonly NodeCheck[]
  /**
   * The server addresses that this command could not connect to, with the reason. They are tested only if `checks` is
   * absent.
   */
  readonly closedPorts: readonly { readonly name: string; readonly address: string; readonly reason: string }[]
  /** For each request that failed, the reason. The corresponding list above is then empty. */
  readonly failures?: Readonly<Partial<Record<Subject, string>>>
}

export const nameOf = ({ peers, members }: Facts, id: string): string =>
  members.find((member) => member.id === id)?.name || peers.find((peer) => peer.id === id)?.peername || id

/**
 * Returns the nodes about which gossip and consensus disagree. Members that do not respond are left out, because other
 * checks report them.
 */
export function disagreement({ members, peers }: Pick<Facts, 'members' | 'peers'>) {
  const isAlive = (id: string): boolean => members.some((member) => member.id === id && member.status === 'alive')
  return {
    onlyConsensus: peers.filter(({ id, error }) => error === '' && !isAlive(id)),
    onlyGossip: members.filter(({ id, status }) => status !== 'left' && !peers.some((peer) => peer.id === id))
  }
}

/** Queries the peer for all information that `doctor` needs. */
export async function gather({ client, signal, rateLimitWaits }: Context): Promise<Facts> {
  const failures: Partial<Record<Subject, string>> = {}
  async function ask<T>(
    subject: Subject | 'required' | undefined,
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
      // Retry, because the timeout may have been used up waiting for the rate limit, before the peer accepted the
      // request.
      if (timeout.aborted && rateLimitWaits() > waitsBefore && attempt < RATE_LIMITED_ATTEMPTS)
        return await ask(subject, request, timeoutMs, attempt + 1)
      if (subject === 'required')
        throw timeout.aborted ? new TransportError('timeout', `timed out after ${timeoutMs / 1000} s`) : error
      if (subject !== undefined)
        failures[subject] = timeout.aborted ? `no answer in ${timeoutMs / 1000} s` : errorMessage(error)
      return []
    }
  }

  // Nothing can be diagnosed without the agent and the members, so a failure of these requests ends the command.
  const agent = (await ask('required', async (options) => [await client.agent(options)], CHECKS_TIMEOUT_MS))[0]!
  // Run the health checks first. Dead connections between peers are replaced while they run, so the later requests do
  // not hang on them.
  const checks = await ask('checks', (options) => collect(client.healthChecks(options)), CHECKS_TIMEOUT_MS)
  const beganMs = performance.now()
  let members = await ask('required', (options) => collect(client.members(options)))
  const answers = await allValues({
    peers: ask('peers', (options) => collect(client.peers(options))),
    wideArea: ask(undefined, (options) => collect(client.members({ ...options, wan: true }))),
    raft: ask('raft', (options) => collect(withArrival(client.peersRaft(options)))),
    alerts: ask('alerts', (options) => client.healthAlerts(options)),
    free: ask('disks', (options) => client.metrics('freespace', options)),
    used: ask('disks', (options) => client.metrics('reposize', options)),
    backups: ask('backups', (options) => client.metrics(backupsMetric, options)),
    publicReach: ask(undefined, (options) => client.metrics(publicReachMetric, options)),
    publicDetails: ask(undefined, (options) => client.metrics(publicDetailsMetric, options)),
    count: ask('copies', async (options) => [await client.statusCount(options)]).then(([count]) => count),
    // A failure here is not recorded, because the status count already shows whether any copies have failed.
    failedPins: ask(undefined, (options) =>
      collect(client.statusAll({ ...options, filter: new Set(['pin_error']) }), MAX_FAILED_PINS)
    ),
    replacements: ask(undefined, (options) => collect(client.replacements(options), MAX_REPLACEMENTS + 1)),
    lostTrees: ask('trees', (options) => collect(client.files.lost(options), MAX_LOST_TREES)),
    published: ask('published', async (options) => [await client.files.published(options)]).then(([found]) => found),
    unreplaced: ask(undefined, (options) => findUnreplaced(client, members, options)),
    drains: ask('copies', (options) =>
      Promise.all(
        members.flatMap(({ id, draining, status }) =>
          draining && status === 'alive' ? whyCopyStays(client, id, options).then((reason) => ({ id, reason })) : []
        )
      )
    ),
    unexplained: ask('audit', (options) => collect(client.unexplainedPins(options), MAX_AUDITED)),
    lackingRetained: ask('audit', (options) => collect(client.lackingRetained(options), MAX_AUDITED)),
    names: ask('names', (options) => client.names.list(options)),
    workers: ask(undefined, async (options) => [await collect(client.workers(options))]).then(([workers]) => workers),
    hasOwners: ask(undefined, (options) => collect(client.owners(options), 1)).then((owners) => owners.length > 0),
    // Test only the servers' ports, because a client may be behind NAT.
    closedPorts: Promise.all(
      members
        .filter(({ status, role }) => checks.length === 0 && role === 'server' && status !== 'left')
        .map((member) => dial(member, signal))
    ).then((closed) => closed.flat())
  })
  let { peers } = answers
  const differs = Object.values(disagreement({ members, peers })).some((nodes) => nodes.length > 0)
  if (differs && agent.clusterId !== '' && peers.length > 0 && performance.now() - beganMs < SETTLE_MS) {
    await pauseOrThrow(beganMs + SETTLE_MS - performance.now(), signal)
    members = await ask('required', (options) => collect(client.members(options)))
    const again = await ask(undefined, (options) => collect(client.peers(options)))
    if (again.length > 0) peers = again
  }
  const full = lowOnSpace(answers).map(({ peer }) => peer)
  const diskUse =
    full.length === 0
      ? undefined
      : await findDiskUse(client, full, (request) => ask(undefined, request, DIAL_TIMEOUT_MS))
  return { ...answers, diskUse, agent, members, peers, ...(checks.length > 0 && { checks }), failures }
}

/** Like `Promise.all`, but for an object: waits for all its values, and returns the results under the same keys. */
async function allValues<T extends object>(promises: T): Promise<{ [Key in keyof T]: Awaited<T[Key]> }> {
  const entries = Object.entries(promises).map(async ([key, promise]) => [key, await promise])
  return Object.fromEntries(await Promise.all(entries))
}

async function collect<T>(items: AsyncIterable<T>, limit = Number.POSITIVE_INFINITY): Promise<T[]> {
  const found: T[] = []
  for await (const item of items) if (found.push(item) === limit) break
  return found
}

async function* withArrival(peers: AsyncIterable<RaftPeer>): AsyncGenerator<Facts['raft'][number]> {
  for await (const peer of peers) yield { peer, arrivedAtMs: Date.now() }
}

/**
 * Tries to open a TCP connection to a node's address.
 *
 * @returns the failure, or an empty list if the port is open or the node announces no address
 */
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
