/**
 * Has the members check each other's ports and report their stalled pins. `doctor` reads the result from
 * `/health/checks`, and `add` uses it to explain why a copy does not arrive.
 *
 * A port must be checked from another machine. This node therefore asks the other members, and one server in each other
 * datacenter, to do the checks. Each of them checks only a few nodes, so the work grows linearly with the size of the
 * cluster.
 */

import { type AbortOptions, Deadline, errorCode, errorMessage, retry } from '@quorate/base'
import { ApiError, describePortCheck, type NodeCheck, type PeerIdString, type StalledPin } from '@quorate/client/api'
import type { Datacenters, Member, Members } from '@quorate/ports'
import { nameOfPeer } from '../peer-names.ts'
import { rpcMethods } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'
import { MAX_CHECKED_PEERS, MAX_STALLED_PINS } from '../rpc/schemas.ts'
import type { PortChecks } from './port-checks.ts'

/** Maximum number of members that one run asks. In a larger cluster, each run takes a sample of the clients. */
const MAX_NODES = 64
const MAX_DATACENTERS = 16
/**
 * Each node checks this many of the nodes that follow it in the list. It also checks the servers and the node that
 * asked.
 */
const NEIGHBOURS = 4
const LINKS_TIMEOUT_MS = 3_000
/**
 * How long to retry a member whose connection drops packets. Such a connection is replaced within this time if the
 * cluster is small and the peer is not slow (`cluster/network/stale-connections.ts`).
 */
const RECONNECT_MS = 7_000
/**
 * How long a live member may take for each response. A call over a dead connection fails sooner, when the connection is
 * replaced.
 */
const SLOW_MEMBER_MS = 10_000
const CHECK_TIMEOUT_MS = 9_000
const NARROW_LINKS_TIMEOUT_MS = 5_000
/** The timeout of a whole run. `doctor` must finish within 30 s, and makes other requests too. */
const RUN_TIMEOUT_MS = 16_000

export interface ChecksComponents {
  readonly id: PeerIdString
  readonly members: Members
  readonly rpc: PeerRpc
  readonly ports: Pick<PortChecks, 'members' | 'datacenters' | 'own'>
  readonly datacenters: Pick<Datacenters, 'local' | 'list' | 'client'> | undefined
  readonly stalledPins: () => readonly StalledPin[]
  readonly anonymousApis?: readonly string[]
  readonly browserHosts?: { readonly pageHosts: string[]; readonly contentHosts: string[] }
  readonly hasFaultyDenylist?: () => boolean
  readonly failedApis?: readonly string[]
  /** The settings that should be equal on all servers. */
  readonly settings?: Readonly<Record<string, string>>
  /** Tests whether the link to a member passes only small packets. */
  readonly isNarrowLink?: (peer: PeerIdString, signal: AbortSignal) => Promise<boolean>
  readonly timeSync?: () => Promise<number | undefined>
}

type Observed = Omit<NodeCheck, 'id' | 'name' | 'state' | 'error'>

export class Checks {
  readonly #parts: ChecksComponents
  /**
   * The runs in progress, keyed by the option `local`. Concurrent callers share a run, so that many callers cannot
   * flood the other nodes.
   */
  readonly #runs = new Map<boolean, Promise<readonly NodeCheck[]>>()

  constructor(components: ChecksComponents) {
    this.#parts = components
    components.rpc.handle(rpcMethods.health.check, async ({ peers, withDatacenters }, { signal }) => {
      const observed = await this.#observe(peers, withDatacenters, signal)
      const { ports, stalledPins, hasFaultyDenylist = false, failedApis = [], syncMs, roundTrips = [] } = observed
      return {
        ports: ports.map((port) => ({ ...port, addresses: [...port.addresses] })),
        stalledPins: [...stalledPins],
        anonymousApis: [...(components.anonymousApis ?? [])],
        ...components.browserHosts,
        hasFaultyDenylist,
        failedApis: [...failedApis],
        settings: components.settings,
        ...(syncMs !== undefined && { syncMs }),
        ...(observed.narrowLinks && { narrowLinks: [...observed.narrowLinks] }),
        roundTrips: [...roundTrips]
      }
    })
  }

  /**
   * Runs the checks and returns one result for each node, starting with this node. With `local`, no other node is
   * asked.
   */
  async run({ local }: { readonly local: boolean }, call: AbortOptions = {}): Promise<readonly NodeCheck[]> {
    const run = this.#runs.getOrInsertComputed(local, () => this.#run(local).finally(() => this.#runs.delete(local)))
    const found = await run
    call.signal?.throwIfAborted()
    return found
  }

  /** Explains why blocks cannot be transferred from this node to a member. Returns undefined if no reason is found. */
  async blockerTo(peer: PeerIdString, signal: AbortSignal): Promise<string | undefined> {
    const { id, members, ports } = this.#parts
    const servers = members.list().flatMap((member) => (member.role === 'server' ? [member.id] : []))
    // Two clients may both be behind NAT routers and then need a server as a relay, so their connections to the servers
    // are checked instead.
    const isDirect = servers.includes(id) || servers.includes(peer)
    const via = servers.slice(0, MAX_CHECKED_PEERS)
    const [here, there] = await Promise.all([
      ports.members(isDirect ? [peer] : via, signal),
      this.#ask(peer, isDirect ? [id] : via, false, signal).then(
        (observed) => observed.ports,
        () => undefined
      )
    ])
    const failure = (from: PeerIdString, checks: Observed['ports'], network: string): string[] => {
      const some = checks.filter((check) => check.network === network)
      const hasFailed = some.every(({ state }) => state === 'closed' || state === 'unconnected')
      return hasFailed && some[0] !== undefined ? [describePortCheck(nameOfPeer(from), some[0])] : []
    }
    const reasons =
      there === undefined
        ? failure(id, here, 'cluster')
        : [...failure(peer, there, 'ipfs'), ...failure(id, here, 'ipfs')]
    return reasons.length === 0 ? undefined : reasons.join(', and ')
  }

  async #run(local: boolean): Promise<readonly NodeCheck[]> {
    const { id, members, ports } = this.#parts
    const signal = AbortSignal.timeout(RUN_TIMEOUT_MS)
    const others = chooseNodes(members.list().filter((member) => member.id !== id))
    const ids = others.map((member) => member.id)
    const [own, observed, answers, far] = await Promise.all([
      ports.own(),
      this.#observe(ids, true, signal),
      Promise.all(local ? [] : others.map((member) => this.#checkAt(member, targetsOf(member, others, id), signal))),
      local ? [] : this.#checkFromOutside(signal)
    ])
    const self = { id, name: nameOfPeer(id), state: 'checked', error: '' } as const
    return [{ ...self, ...observed, ports: [...observed.ports, ...own] }, ...answers, ...far]
  }

  async #observe(peers: readonly PeerIdString[], withDatacenters: boolean, signal: AbortSignal): Promise<Observed> {
    const { ports, stalledPins, anonymousApis, failedApis, hasFaultyDenylist, settings, timeSync, rpc } = this.#parts
    const [syncMs, narrowLinks, ...found] = await Promise.all([
      timeSync?.(),
      this.#narrowLinks(peers, signal),
      ports.members(peers, signal),
      withDatacenters ? ports.datacenters() : []
    ])
    const roundTrips = peers.map((peer) => ({ peer, ms: Math.round(rpc.roundTripMs(peer)) })).filter(({ ms }) => ms > 0)
    return {
      ...withoutEmpty({
        failedApis,
        syncMs,
        narrowLinks,
        roundTrips,
        settings,
        hasFaultyDenylist: hasFaultyDenylist?.()
      }),
      ports: found.flat(),
      stalledPins: stalledPins().slice(0, MAX_STALLED_PINS),
      ...(anonymousApis && { anonymousApis }),
      ...this.#parts.browserHosts
    }
  }

  async #narrowLinks(peers: readonly PeerIdString[], signal: AbortSignal): Promise<PeerIdString[]> {
    using deadline = new Deadline(NARROW_LINKS_TIMEOUT_MS, signal)
    const { members, isNarrowLink } = this.#parts
    const others = peers.filter((peer) => peer !== this.#parts.id && members.ids().includes(peer))
    const results = await Promise.all(others.map((peer) => isNarrowLink?.(peer, deadline.signal)))
    return others.filter((_, at) => results[at])
  }

  async #checkAt({ id, status }: Member, peers: PeerIdString[], signal: AbortSignal): Promise<NodeCheck> {
    const node = { id, name: nameOfPeer(id) }
    const graceMs = status === 'alive' ? SLOW_MEMBER_MS : 0
    const untilMs = performance.now() + graceMs
    const ask = () => this.#ask(id, peers, true, signal, Math.ceil(untilMs - performance.now()))
    try {
      const observed = await retry(ask, {
        signal,
        firstPauseMs: 250,
        timeoutMs: Math.max(RECONNECT_MS, graceMs),
        isTemporary: (error) => status === 'alive' || errorCode(error) !== 'dial-failed'
      })
      return { ...node, state: 'checked', error: '', ...observed }
    } catch (error) {
      return unchecked(node, 'silent', signal.aborted ? `no answer in ${RUN_TIMEOUT_MS / 1000} s` : errorMessage(error))
    }
  }

  /** Asks a member to check the ports of `peers`. That is slow, so a quick call first shows whether it answers. */
  async #ask(
    peer: PeerIdString,
    peers: PeerIdString[],
    withDatacenters: boolean,
    signal: AbortSignal,
    graceMs = 0
  ): Promise<Observed> {
    const { rpc } = this.#parts
    await rpc.call(peer, rpcMethods.health.links, null, {
      signal,
      timeoutMs: Math.max(graceMs, LINKS_TIMEOUT_MS)
    })
    const options = { signal, timeoutMs: Math.max(graceMs, CHECK_TIMEOUT_MS) }
    const { ports, stalledPins, ...findings } = await rpc.call(
      peer,
      rpcMethods.health.check,
      { peers, withDatacenters },
      options
    )
    return { ports, stalledPins, ...withoutEmpty(findings) }
  }

  /** Asks each other datacenter whether it can reach the servers of this datacenter. */
  async #checkFromOutside(signal: AbortSignal): Promise<readonly NodeCheck[]> {
    const { datacenters, members } = this.#parts
    if (datacenters === undefined) return []
    const ours = new Set(members.ids())
    const ask = async (name: string): Promise<NodeCheck> => {
      const limit = AbortSignal.any([signal, AbortSignal.timeout(CHECK_TIMEOUT_MS)])
      for await (const node of datacenters.client(name).healthChecks({ local: true, signal: limit })) {
        // The findings about the other datacenter's own APIs are dropped, because those APIs give no access to the
        // owners of this datacenter.
        const { id, state, error } = node
        const ports = node.ports.filter(({ peer }) => ours.has(peer))
        return { id, name: `${node.name}.${name}`, state, error, ports, stalledPins: [] }
      }
      throw new Error('its answer is empty')
    }
    const isRefusal = (error: unknown): boolean => error instanceof ApiError && error.code !== 'datacenter-unreachable'
    const isTemporary = (error: unknown): boolean => !isRefusal(error)
    const known = await datacenters.list({ signal }).catch(() => [])
    const names = known.map(({ name }) => name).filter((name) => name !== datacenters.local)
    return await Promise.all(
      names
        .slice(0, MAX_DATACENTERS)
        .map((name) =>
          retry(() => ask(name), { signal, firstPauseMs: 1_000, timeoutMs: RECONNECT_MS, isTemporary }).catch((error) =>
            unchecked(
              { id: undefined, name: `datacenter ${name}` },
              isRefusal(error) ? 'unsupported' : 'silent',
              errorMessage(error)
            )
          )
        )
    )
  }
}

/** Leaves out the findings that report nothing: undefined, false and empty lists. */
function withoutEmpty(findings: { readonly [Key in keyof Observed]?: Observed[Key] | undefined }): Partial<Observed> {
  const isEmpty = (value: unknown): boolean =>
    Array.isArray(value) ? value.length === 0 : value === undefined || value === false
  return Object.fromEntries(Object.entries(findings).filter(([, value]) => !isEmpty(value)))
}

const unchecked = (node: Pick<NodeCheck, 'id' | 'name'>, state: NodeCheck['state'], error: string): NodeCheck => ({
  ...node,
  state,
  error,
  ports: [],
  stalledPins: []
})

/**
 * Chooses the members to ask: first the servers, then failed clients, then other clients at random. Members that were
 * shut down normally are left out.
 */
function chooseNodes(members: readonly Member[]): readonly Member[] {
  const rank = ({ role, status }: Member): number =>
    role === 'server' ? 0 : status === 'failed' ? 1 : 2 + Math.random()
  return members
    .filter(({ status }) => status !== 'left')
    .map((member) => ({ member, rank: rank(member) }))
    .sort((a, b) => a.rank - b.rank)
    .slice(0, MAX_NODES)
    .map(({ member }) => member)
}

/**
 * Returns the nodes whose ports `member` should check.
 *
 * @param nodes - the result of `chooseNodes`, in its order
 */
function targetsOf(member: Member, nodes: readonly Member[], asking: PeerIdString): PeerIdString[] {
  const at = nodes.indexOf(member)
  const neighbours = [...nodes.slice(at + 1), ...nodes.slice(0, at)].slice(0, NEIGHBOURS)
  const servers = nodes.filter((node) => node.role === 'server' && node !== member)
  return [...new Set([asking, ...[...neighbours, ...servers].map(({ id }) => id)])].slice(0, MAX_CHECKED_PEERS)
}
