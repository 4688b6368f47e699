/**
 * Implements a server's membership in the wide-area pool. The pool consists of the servers of all datacenters, which
 * find each other by gossip on a separate network, under the names `NODE.DATACENTER`. A request for another datacenter
 * is sent to one of its servers as HTTP. Opened by `wide-area-link.ts`.
 *
 * One successful join is enough to connect two datacenters. Their pools merge, and each server brings the other servers
 * of its datacenter into the pool (`keepMeeting`).
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { join } from 'node:path'
import type { Readable } from 'node:stream'
import type { PrivateKey } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import { multiaddr } from '@multiformats/multiaddr'
import { type AbortOptions, errorMessage } from '@quorate/base'
import type { QuorateClient } from '@quorate/client'
import {
  ApiError,
  type DatacenterInfo,
  disclosesAll,
  type GroupMember,
  type JoinOutcome,
  type PeerIdString,
  type ServerReach
} from '@quorate/client/api'
import { type Gossip, type Member, openGossip } from '@quorate/gossip'
import { isPassedOn, otherDatacenter, rememberSender, roleOfPassedOn } from '@quorate/http'
import type { AnswerRequest, DatacenterApi, DatacenterRequest, HttpDatacenters } from '@quorate/ports'
import type { Trust } from '../../cluster/access/trust.ts'
import { hostAndPort } from '../../cluster/members/best-address.ts'
import { JoinErrors } from '../../cluster/members/join-errors.ts'
import { joinGroups } from '../../cluster/members/join-groups.ts'
import { keepJoined, keepMeeting } from '../../cluster/members/keep-joined.ts'
import { asGroupMembers, type Pool, type PoolInit } from '../../cluster/members/pool.ts'
import { withPeerId } from '../../cluster/network/address-book.ts'
import { BandwidthMeter } from '../../cluster/network/bandwidth.ts'
import { type OpenedClusterHost, openClusterHost } from '../../cluster/network/host.ts'
import { isTooOld, tooOldMessage } from '../../cluster/network/older-releases.ts'
import { createReporter } from '../../cluster/network/reporter.ts'
import { knowNames } from '../../cluster/peer-names.ts'
import { createDatacenterClient } from './api-client.ts'
import { logFailures } from './failure-log.ts'
import { answerError, NotSentError, PeerHttp } from './peer-http.ts'
import { roleOfDatacenter } from './policy.ts'
import { IPFS_NODES_PATH } from './remote-ipfs-nodes.ts'
import { hasOwnWanSecret, secretTag, WAN_SECRET_ADVICE } from './shared-secret.ts'

const PROTOCOL = '/quorate/wan-gossip/1'
const DEFAULT_PORT = 9196
const PING_TIMEOUT_MS = 1_000
const REACH_TIMEOUT_MS = 5_000
/** Time for which a measured round-trip time to a datacenter is cached. */
const DISTANCE_MS = 60_000

export interface WideAreaInit extends Pick<PoolInit, 'config' | 'version' | 'logger'> {
  readonly privateKey: PrivateKey
  /** The name of this server in its datacenter. */
  readonly name: string
  /** The name to use instead if another server already has `name`. */
  readonly alternativeName?: string
  /** The port to use for a join address that has none. @default 9196 */
  readonly joinPort?: number | undefined
  readonly trust: Pick<Trust, 'isInviteOnly'>
}

export class WideArea implements HttpDatacenters {
  readonly local: string
  readonly #init: WideAreaInit
  readonly #host: OpenedClusterHost
  readonly #http: PeerHttp
  readonly #gossip: Gossip
  readonly #filter: DatacenterFilter
  readonly #report: ReturnType<typeof createReporter>
  readonly #distances = new Map<string, { readonly ms: number | undefined; readonly atMs: number }>()
  /** For each datacenter, the server that responded most recently. It is tried first. */
  readonly #preferred = new Map<string, PeerIdString>()
  readonly #joinErrors: JoinErrors
  readonly #forgetNames: () => void
  #reaching: Promise<readonly ServerReach[]> | undefined
  readonly #answers = new Map<DatacenterApi, AnswerRequest>()

  private constructor(init: WideAreaInit, host: OpenedClusterHost, gossip: Gossip, filter: DatacenterFilter) {
    this.local = init.config.cluster.datacenter
    this.#init = init
    this.#host = host
    this.#gossip = gossip
    this.#filter = filter
    this.#joinErrors = new JoinErrors(init.config.cluster.wan.retryJoin)
    this.#forgetNames = knowNames(() => this.members().filter(({ datacenter }) => datacenter !== this.local))
    this.#http = new PeerHttp(host.libp2p)
    this.#report = createReporter(init.logger('datacenters'), Number.POSITIVE_INFINITY)
  }

  /** Opens the wide-area network and starts gossip on it. @throws {Error} if it cannot listen */
  static async open(init: WideAreaInit): Promise<WideArea> {
    const { config, privateKey, name, alternativeName, version, logger } = init
    const { wan, datacenter, secret, previousSecret, connectionManager, dialPeerTimeoutMs } = config.cluster
    const log = logger('datacenters')
    const report = createReporter(log, Number.POSITIVE_INFINITY)
    const filter = new DatacenterFilter(datacenter, report)
    const isClosed = (): boolean => init.trust.isInviteOnly() && !hasOwnWanSecret(config.cluster)
    const host = await openClusterHost({
      metrics: new BandwidthMeter().metrics,
      privateKey,
      secret: wan.secret ?? secret,
      previousSecret: wan.secret === undefined ? previousSecret : undefined,
      secretKey: 'cluster.wan.secret (by default cluster.secret)',
      listenMultiaddrs: wan.listenMultiaddress,
      announceMultiaddrs: wan.announceMultiaddress,
      noAnnounceMultiaddrs: [],
      maxConnections: connectionManager.highWater,
      dialTimeoutMs: dialPeerTimeoutMs,
      mdns: false,
      datastore: undefined,
      onSecretMismatch: ({ code, address, message }) => report(code, address, `wide-area pool: ${message}`),
      isMember: (peer) => filter.members().some(({ peerId }) => peerId === peer),
      mayConnect: (peer, address) => {
        if (!isClosed()) return true
        const reason = 'this cluster admits by invitation only, and cluster.secret is the key of the pool'
        report('closed', '', `wide-area pool: refused ${peer} at ${address}, because ${reason}. ${WAN_SECRET_ADVICE}`)
        return false
      }
    })
    try {
      const { libp2p } = host
      const addresses = (): string[] => libp2p.getMultiaddrs().map(String).slice(0, 16)
      const gossip = await openGossip({
        libp2p: libp2p as unknown as Parameters<typeof openGossip>[0]['libp2p'],
        protocol: PROTOCOL,
        privateKey,
        isOwnAddress: host.isOwnAddress,
        currentAddresses: addresses,
        self: {
          name: `${name}.${datacenter}`,
          role: 'server',
          datacenter,
          addresses: addresses(),
          tags: { build: version, ...secretTag(config.cluster) }
        },
        ...(alternativeName === undefined ? {} : { alternativeName: `${alternativeName}.${datacenter}` }),
        folder: join(config.folder, 'gossip', 'wan'),
        log: {
          debug: (message) => log.debug(message),
          info: (message) => log.info(message),
          // A refused node keeps retrying, so these messages are logged only at debug level. The filter reports the
          // refusal once.
          warn: (message) => (message.includes(': refused ') ? log.debug(message) : report(message, '', message))
        },
        refuse: (member) => filter.refusal(member)
      })
      filter.members = () => gossip.members()
      const area = new WideArea(init, host, gossip, filter)
      gossip.follow((peer, member) => area.#onChange(peer, member))
      gossip.follow(logFailures(log, (member) => hostAndPort(member.addresses)))
      await area.#http.serve(
        (peer, request, response) => area.#serve(peer, request, response),
        (peer) => !isClosed() && isLive(area.#member(peer))
      )
      return area
    } catch (error) {
      await host.stop()
      throw error
    }
  }

  /** Returns the wide-area addresses of this server, which it publishes to the other servers of its datacenter. */
  addresses(): readonly string[] {
    return this.#host.libp2p.getMultiaddrs().map(String)
  }

  /**
   * Joins the configured servers, and brings the other servers of this datacenter into the pool.
   *
   * @returns a function to stop this, and a signal that aborts if joining is given up
   */
  follow(pool: Pool, isMember = false): { readonly failed: AbortSignal; stop(): Promise<void> } {
    const log = this.#init.logger('datacenters')
    const joinPool = {
      join: (addresses: readonly string[], options?: AbortOptions) => this.join(addresses, options),
      noteLookup: (label: string, outcome: JoinOutcome) => void this.#joinErrors.note([label], outcome),
      isAlone: () => !this.#knowsOthers(),
      isAlive: (peer: PeerIdString) => this.#member(peer)?.status === 'alive',
      clusterId: () => pool.clusterId()
    }
    const joining = keepJoined(joinPool, this.#init.config.cluster.wan, log, isMember)
    const addressesOf = (peer: PeerIdString): string[] => {
      const member = pool.gossip.members().find(({ peerId, status }) => peerId === peer && status === 'alive')
      return (member?.tags.wan ?? '').split(',').filter((address) => address !== '')
    }
    const stopMeeting = keepMeeting({
      pool: joinPool,
      // As long as no other datacenter is known, the local servers need not meet in the wide-area pool.
      members: () => (this.#knowsOthers() ? pool.otherServers().map(({ id }) => id) : []),
      connected: () => new Set(pool.otherServers().flatMap(({ id }) => (addressesOf(id).length > 0 ? [id] : []))),
      addressesOf: async (peer) => addressesOf(peer).map((address) => withPeerId(address, peer)),
      logger: log
    })
    const publish = (): void => {
      const clusterId = pool.clusterId()
      if (clusterId === this.#filter.clusterId) return
      this.#filter.clusterId = clusterId
      const tags = {
        build: this.#init.version,
        ...secretTag(this.#init.config.cluster),
        ...(clusterId === undefined ? {} : { cluster: clusterId })
      }
      this.#gossip.setTags(tags).catch((error: unknown) => log.error(errorMessage(error)))
    }
    publish()
    const unfollow = pool.gossip.follow(publish)
    return {
      failed: joining.failed,
      stop: async () => {
        unfollow()
        await stopMeeting()
        await joining.stop()
      }
    }
  }

  members(): readonly GroupMember[] {
    return asGroupMembers(this.#gossip.members())
  }

  async join(addresses: readonly string[], options: AbortOptions = {}): Promise<JoinOutcome> {
    const outcome = await joinGroups(this.#gossip, addresses, {
      ...options,
      defaultPort: this.#init.joinPort ?? DEFAULT_PORT
    })
    return this.#joinErrors.note(addresses, outcome)
  }

  joinErrors(): JoinOutcome['errors'] {
    return this.#knowsOthers() ? [] : this.#joinErrors.list()
  }

  async list({ signal }: AbortOptions = {}): Promise<readonly DatacenterInfo[]> {
    const names = this.#names()
    const others = await Promise.all(
      names.map(async (name) => {
        const servers = this.#serversOf(name)
        const roundTripMs = servers[0] && (await this.#distance(name, servers[0].peerId))
        return { name, reachable: servers.length > 0, servers: servers.length, roundTripMs }
      })
    )
    signal?.throwIfAborted()
    const far = Number.POSITIVE_INFINITY
    others.sort((a, b) => (a.roundTripMs ?? far) - (b.roundTripMs ?? far) || (a.name < b.name ? -1 : 1))
    return [
      { name: this.local, reachable: true, servers: this.#serversOf(this.local).length, roundTripMs: 0 },
      ...others
    ]
  }

  async reachability({ signal }: AbortOptions = {}): Promise<readonly ServerReach[]> {
    // Concurrent callers share one round of requests, so that they cannot flood the other servers.
    this.#reaching ??= this.#reachAll().finally(() => {
      this.#reaching = undefined
    })
    const found = await this.#reaching
    signal?.throwIfAborted()
    return found
  }

  #reachAll(): Promise<readonly ServerReach[]> {
    const { peerId: self } = this.#gossip.self
    const others = this.#gossip.members().filter(({ peerId, status }) => peerId !== self && status !== 'left')
    return Promise.all(others.map((server) => this.#reach(server)))
  }

  /** Tests whether a server answers HTTP requests. Never rejects, and finishes within `REACH_TIMEOUT_MS`. */
  async #reach({ name, datacenter, addresses, peerId }: Member): Promise<ServerReach> {
    const server = { name, datacenter, address: hostAndPort(addresses) }
    const startedMs = performance.now()
    const signal = AbortSignal.timeout(REACH_TIMEOUT_MS)
    const request = { method: 'GET', target: '/version', headers: {}, signal }
    try {
      // Any response proves that the server is reachable, even a refusal.
      const answer = await this.#http.request(peerId, request)
      answer.destroy()
      return { ...server, roundTripMs: Math.round(performance.now() - startedMs), error: '' }
    } catch (error) {
      return { ...server, roundTripMs: undefined, error: errorMessage(error) }
    }
  }

  client(name: string): QuorateClient {
    return createDatacenterClient(name, (...call) => this.request(...call))
  }

  async request(name: string, request: DatacenterRequest, body?: Readable): Promise<IncomingMessage> {
    const names = this.#names()
    if (!names.includes(name)) throw unknownDatacenter(name, [this.local, ...names])
    let failure = 'all have failed or left'
    for (const server of this.#serversOf(name)) {
      const { peerId } = server
      try {
        const answer = await this.#http.request(peerId, request, body)
        this.#preferred.set(name, peerId)
        return answer
      } catch (error) {
        request.signal.throwIfAborted()
        failure = errorMessage(error)
        if (error instanceof NotSentError) {
          const where = `${server.name} at ${hostAndPort(server.addresses)}`
          const advice = 'All servers of all datacenters must reach each other there'
          this.#report(`reach ${peerId}`, '', `cannot connect to ${where} for requests: ${failure}. ${advice}`)
          continue
        }
        if (request.method === 'GET') continue
        const message = `datacenter '${name}' did not answer, and may have carried out the request: ${failure}`
        throw new ApiError('datacenter-unreachable', message, { cause: error })
      }
    }
    throw new ApiError('datacenter-unreachable', `no server of datacenter '${name}' answers: ${failure}`)
  }

  answerWith(api: DatacenterApi, answer: AnswerRequest): void {
    this.#answers.set(api, answer)
  }

  /** Announces to the pool that this server is stopping. */
  async leave(): Promise<void> {
    await this.#gossip.leave()
  }

  async close(): Promise<void> {
    this.#forgetNames()
    await this.#http.stop()
    await this.#gossip.close()
    await this.#host.stop()
  }

  /** Returns the names of the other datacenters, including datacenters whose servers have all failed. */
  #names(): readonly string[] {
    const names = this.#gossip.members().flatMap(({ datacenter, status }) => (status === 'left' ? [] : [datacenter]))
    return [...new Set(names)].filter((name) => name !== this.local).sort()
  }

  /** Returns the live servers of a datacenter. The server that responded most recently comes first. */
  #serversOf(datacenter: string): readonly Member[] {
    const preferred = this.#preferred.get(datacenter)
    return this.#gossip
      .members()
      .filter((member) => member.datacenter === datacenter && isLive(member))
      .sort((a, b) => Number(b.peerId === preferred) - Number(a.peerId === preferred))
  }

  #member(peer: PeerIdString): Member | undefined {
    return this.#gossip.members().find(({ peerId }) => peerId === peer)
  }

  #knowsOthers(): boolean {
    return this.#gossip.members().some(({ datacenter, status }) => datacenter !== this.local && status === 'alive')
  }

  async #distance(name: string, server: PeerIdString): Promise<number | undefined> {
    const known = this.#distances.get(name)
    const nowMs = performance.now()
    if (known !== undefined && nowMs - known.atMs < DISTANCE_MS) return known.ms
    const { ping } = this.#host.libp2p.services
    const ms = await ping
      .ping(peerIdFromString(server), { signal: AbortSignal.timeout(PING_TIMEOUT_MS) })
      .catch(() => undefined)
    this.#distances.set(name, { ms, atMs: nowMs })
    return ms
  }

  #onChange(peer: PeerIdString, member: Member | undefined): void {
    const id = peerIdFromString(peer)
    const { libp2p } = this.#host
    if (member?.status === 'alive') {
      const multiaddrs = member.addresses.map((address) => multiaddr(address))
      libp2p.peerStore.merge(id, { multiaddrs }).catch(() => undefined)
    } else if (member?.status === 'failed') {
      // Closing the connections ends the requests that are still waiting for the failed server.
      for (const connection of libp2p.getConnections(id)) connection.abort(new Error(`${member.name} has failed`))
    }
  }

  #serve(peer: PeerIdString, request: IncomingMessage, response: ServerResponse): void {
    const { url = '/' } = request
    const datacenter = this.#member(peer)?.datacenter ?? ''
    const name = `datacenter '${datacenter}'`
    const role = roleOfDatacenter(this.#init.config.cluster.wan, datacenter)
    const tellNodes = url === IPFS_NODES_PATH ? this.#answers.get('ipfs-nodes') : undefined
    if (tellNodes !== undefined) {
      tellNodes(request, response)
      return
    }
    const answer = this.#answers.get(url.startsWith('/v1/') ? 'consul' : 'rest')
    response.on('finish', () => {
      if (response.statusCode !== 403) return
      const what = `${request.method} ${url.split('?', 1)[0]}`
      this.#report(
        `${name} ${role}`,
        '',
        `refused ${what} of ${name}: its role here is ${role ?? 'none'} (cluster.wan)`
      )
    })
    if (role === undefined) {
      answerError(response, new ApiError('forbidden', `${name} may not read in datacenter '${this.local}'`))
    } else if (otherDatacenter(this, url) !== undefined) {
      // The third datacenter would treat the request as coming from this one, and grant it this one's rights.
      answerError(response, new ApiError('forbidden', 'a datacenter passes no requests on to a third one'))
    } else if (answer === undefined) {
      answerError(
        response,
        new ApiError('not-ready', `this server of datacenter '${this.local}' is starting, or does not serve this API`)
      )
    } else {
      const isMirror = !isPassedOn(request)
      const onlyPublic = isMirror && disclosesAll(this.#member(peer)?.tags.build)
      rememberSender(request, { name, role: roleOfPassedOn(request, role), datacenter, isMirror, onlyPublic })
      answer(request, response)
    }
  }
}

const isLive = (member: Member | undefined): boolean => member?.status === 'alive' || member?.status === 'suspect'

const unknownDatacenter = (name: string, known: readonly string[]): ApiError =>
  new ApiError('unknown-datacenter', `there is no datacenter '${name.slice(0, 64)}'. Known: ${known.join(', ')}`)

/**
 * Decides which nodes may join the wide-area pool. It refuses clients, servers whose release is too old, and servers of
 * a different cluster that uses the name of an existing datacenter.
 */
export class DatacenterFilter {
  clusterId: string | undefined
  members: () => readonly Member[] = () => []
  readonly #datacenter: string
  readonly #report: ReturnType<typeof createReporter>

  constructor(datacenter: string, report: ReturnType<typeof createReporter>) {
    this.#datacenter = datacenter
    this.#report = report
  }

  refusal(member: Member): string | undefined {
    const reason = this.#reason(member)
    if (reason !== undefined) this.#report(member.peerId, hostAndPort(member.addresses), reason)
    return reason
  }

  #reason({ name, peerId, role, datacenter, tags }: Member): string | undefined {
    if (role !== 'server') return `'${name}' is a client, and only servers join the wide-area pool`
    if (!name.endsWith(`.${datacenter}`)) return `'${name}' must end in '.${datacenter}', the name of its datacenter`
    if (isTooOld(tags.build)) return tooOldMessage(`'${name}'`, `release ${tags.build!.slice(0, 64)}`)
    // Only live servers reserve a datacenter's name. Otherwise a lost datacenter could not be set up again.
    const ours = this.members().find(
      (other) =>
        other.datacenter === datacenter && other.peerId !== peerId && other.tags.cluster !== undefined && isLive(other)
    )
    const known = datacenter === this.#datacenter ? (this.clusterId ?? ours?.tags.cluster) : ours?.tags.cluster
    if (known === undefined || tags.cluster === undefined || tags.cluster === known) return undefined
    return `there is a datacenter '${datacenter}' already: '${name}' is in cluster ${tags.cluster}, and that one is cluster ${known}. Start one of them with another --datacenter`
  }
}
