/** The typed client, with `call` for the routes of `api/routes.ts`, and methods that make them convenient. Used by the command line, the dashboard and applications. */

import { readObjectAnswer, readStreamAnswer } from './answers.ts'
import { errorCodes, staleHeader } from './api/error-codes.ts'
import { ApiError } from './api/errors.ts'
import { formatContentPath, parseCid, parseContentPath, parsePeerId } from './api/identifiers.ts'
import type * as api from './api/index.ts'
import { DecodeError } from './api/json.ts'
import { ndjsonType } from './api/ndjson.ts'
import { parseOwnerName } from './api/owner-codec.ts'
import { defaultPinOptions } from './api/pin-options.ts'
import { defaultPinSearch } from './api/pin-search.ts'
import type { Answer, NoAnswer, ObjectAnswer, Route, StreamAnswer } from './api/route.ts'
import { routes } from './api/routes.ts'
import { accessTokenId } from './api/token-text.ts'
import { BackupCalls } from './backup-calls.ts'
import { createToken } from './create-token.ts'
import { DenialCalls } from './denial-calls.ts'
import type { AddSource } from './multipart.ts'
import { NameCalls } from './name-calls.ts'
import { encodePins, type PinManyItem } from './payloads.ts'
import { readEvents } from './read-events.ts'
import { type AbortOptions, pause, type QuorateClientInit, Requester } from './requester.ts'
import { SizeCalls } from './size-calls.ts'
import { TransportError } from './transport.ts'
import { type AddCallOptions, upload } from './upload.ts'
import { FollowCalls, VersionCalls } from './version-calls.ts'

export interface LocalOptions extends AbortOptions {
  /** Return only the status on the peer that answers. @default false */
  readonly local?: boolean
}

export interface StatusAllOptions extends LocalOptions {
  /** Return only pins that have a copy with one of these statuses. @default all */
  readonly filter?: Iterable<api.TrackerStatus>
  /** Return only these CIDs. The filter is ignored then. */
  readonly cids?: readonly string[]
}

/** A part of a request can be left out if it has nothing that is required. */
type Part<Name extends string, T> = undefined extends T
  ? Partial<Record<Name, T>>
  : Record<never, never> extends T
    ? Partial<Record<Name, T>>
    : Record<Name, T>

/** The path parameters, the query and the JSON body of a request, as its route declares them. */
export type RouteRequest<Params, Query, Body> = AbortOptions &
  Part<'params', Params> &
  Part<'query', Query> &
  Part<'body', Body>

/** The pause before `events` connects again. It doubles with each failure. */
const eventsPauseMs = 200
const maxEventsPauseMs = 5_000

/**
 * A client for the API of one or more peers of a cluster. If a peer cannot be reached, the client tries the next one. Methods that return an
 * `AsyncIterable` send the request when the iteration starts, and cancel it when the iteration stops.
 *
 * Every method throws {@link ApiError} or a subclass if the peer answers with an error, {@link TransportError} if there is no response,
 * {@link DecodeError} if the response is invalid, and the reason of the signal if it is aborted.
 */
export class QuorateClient {
  /** What `quorate-ctl backup` calls. */
  readonly backup: BackupCalls
  /** The cluster's own IPNS names. */
  readonly names: NameCalls
  /** What `quorate-ctl publish` calls. */
  readonly versions: VersionCalls
  /** The sizes of pins, and the largest ones. */
  readonly sizes: SizeCalls
  /** Pins that follow a name. */
  readonly follows: FollowCalls
  /** The list of denied content. */
  readonly denials: DenialCalls
  readonly #send: Requester

  constructor(init: QuorateClientInit) {
    this.#send = new Requester(init)
    this.denials = new DenialCalls(this.#send)
    this.sizes = new SizeCalls(this.#send)
    this.versions = new VersionCalls(this.#send)
    this.follows = new FollowCalls(this.#send)
    this.backup = new BackupCalls(this.#send)
    this.names = new NameCalls(this.#send)
  }

  /**
   * Calls a route that answers with one object, a stream of objects, or nothing. Routes whose body is a stream have their own methods.
   *
   * @example
   * ```ts
   * const { pins } = await client.call(routes.largestPins, { query: { limit: 10 } })
   * ```
   * @throws {TypeError} for any other route
   */
  call<P, Q, B, T>(route: Route<P, Q, B, ObjectAnswer<T>>, request: NoInfer<RouteRequest<P, Q, B>>): Promise<T>
  call<P, Q, B, T>(route: Route<P, Q, B, StreamAnswer<T>>, request: NoInfer<RouteRequest<P, Q, B>>): AsyncGenerator<T>
  call<P, Q, B>(route: Route<P, Q, B, NoAnswer>, request: NoInfer<RouteRequest<P, Q, B>>): Promise<void>
  call(route: Route<unknown, unknown, unknown, Answer>, request: RouteRequest<unknown, unknown, unknown>): unknown {
    return this.#send.call(route, request.params ?? {}, request.query ?? {}, request, request.body)
  }

  /** Returns the identity of the peer, and the peers that it knows. */
  async id(options: AbortOptions = {}): Promise<api.PeerInfo> {
    return await this.#send.object(routes.id, {}, {}, options)
  }

  async version(options: AbortOptions = {}): Promise<string> {
    return (await this.#send.object(routes.version, {}, {}, options)).version
  }

  /** Resolves if the peer answers. Needs no credentials. */
  async health(options: AbortOptions = {}): Promise<void> {
    await this.#send.nothing(routes.health, {}, {}, options)
  }

  /** Resolves if the peer can read and write pins. Needs no credentials. @throws {ApiError} `not-ready` with what it waits for */
  async ready(options: AbortOptions = {}): Promise<void> {
    await this.#send.object(routes.healthReady, {}, {}, options)
  }

  /** Lists all members. For an unreachable member, `error` is set and most other fields are empty. */
  peers(options: AbortOptions = {}): AsyncGenerator<api.PeerInfo> {
    return this.#send.stream(routes.peers, {}, {}, options)
  }

  async peerAdd(peer: string, options: AbortOptions = {}): Promise<api.PeerInfo> {
    return await this.#send.object(routes.peerAdd, {}, {}, options, { peerId: parsePeerId(peer) })
  }

  /** Removes a member. Also resolves if the peer is not a member. */
  async peerRemove(peer: string, options: AbortOptions = {}): Promise<void> {
    await this.#send.nothing(routes.peerRemove, { peer: parsePeerId(peer) }, {}, options)
  }

  /**
   * Moves the pins of a peer to other peers, and reports how many are left until there are none. Stopping the iteration does not stop the
   * drain. Another call reports its progress again.
   */
  peerDrain(peer: string, options: AbortOptions = {}): AsyncGenerator<api.DrainProgress> {
    return this.#send.stream(routes.peerDrain, { peer: parsePeerId(peer) }, {}, options)
  }

  /** Allows a drained peer to hold pins again. */
  async peerUndrain(peer: string, options: AbortOptions = {}): Promise<void> {
    await this.#send.nothing(routes.peerUndrain, { peer: parsePeerId(peer) }, {}, options)
  }

  /**
   * Moves pins from peers whose disks are fuller than the average to emptier ones, and reports the progress. Stopping the iteration stops the
   * rebalance, and another call continues it.
   */
  peersRebalance(options: AbortOptions = {}): AsyncGenerator<api.RebalanceProgress> {
    return this.#send.stream(routes.peersRebalance, {}, {}, options)
  }

  /** Returns the Raft state of each member: its role, whether it votes, and its log position. For an unreachable member, `error` is set. */
  peersRaft(options: AbortOptions = {}): AsyncGenerator<api.RaftPeer> {
    return this.#send.stream(routes.peersRaft, {}, {}, options)
  }

  /**
   * Transfers leadership to a voter. Without `to`, this is the voter that can take over first. Resolves when the transfer is complete.
   *
   * @returns the new leader
   * @throws {ApiError} `transfer-refused` if `to` is already the leader or does not vote, `transfer-failed` if it did not take over in
   *   time, `no-leader` if the cluster has no leader
   */
  async peersTransfer(to?: string, options: AbortOptions = {}): Promise<api.PeerIdString> {
    const query = { to: to === undefined ? undefined : parsePeerId(to) }
    return (await this.#send.object(routes.peersTransfer, {}, query, options)).leader
  }

  /** Describes the node that answers, also while it has no cluster yet. */
  async agent(options: AbortOptions = {}): Promise<api.AgentInfo> {
    return await this.#send.object(routes.agent, {}, {}, options)
  }

  /**
   * Lists the nodes of the group: servers and clients, also those that left or failed.
   *
   * @param options - `wan`: the servers of all datacenters instead
   */
  members(options: AbortOptions & { readonly wan?: boolean } = {}): AsyncGenerator<api.GroupMember> {
    return this.#send.stream(routes.members, {}, { wan: options.wan ?? false }, options)
  }

  /** Lists the datacenters that the node knows: its own first, then by distance. */
  datacenters(options: AbortOptions = {}): AsyncGenerator<api.DatacenterInfo> {
    return this.#send.stream(routes.datacenters, {}, {}, options)
  }

  /** Tries to reach the servers of all datacenters from the server that answers. */
  healthReachability(options: AbortOptions = {}): AsyncGenerator<api.ServerReach> {
    return this.#send.stream(routes.healthReachability, {}, {}, options)
  }

  /** Lets the nodes check each other's ports, and report their stalled pins. @param options - `local`: only the node that answers checks */
  healthChecks(options: AbortOptions & { readonly local?: boolean } = {}): AsyncGenerator<api.NodeCheck> {
    return this.#send.stream(routes.healthChecks, {}, { local: options.local ?? false }, options)
  }

  /**
   * Joins the node that answers with the nodes at these addresses.
   *
   * @param addresses - host names, IP addresses or multiaddresses
   * @param options - `wan`: they are servers of other datacenters
   */
  async join(
    addresses: readonly string[],
    options: AbortOptions & { readonly wan?: boolean } = {}
  ): Promise<api.JoinOutcome> {
    return await this.#send.object(routes.join, {}, { addresses, wan: options.wan ?? false }, options)
  }

  /** The node that answers leaves permanently, and stops. */
  async leave(options: AbortOptions = {}): Promise<void> {
    await this.#send.nothing(routes.leave, {}, {}, options)
  }

  /** Returns a text with which one new machine can join the cluster: `quorate-service join <token>`. @param options - `expireInMs`: 15 minutes by default. `storing`: the machine only stores, and the cluster admits by invitation only from now on */
  async invite(options: AbortOptions & Partial<api.InviteStoringQuery> = {}): Promise<api.Invitation> {
    const { expireInMs = 15 * 60_000, storing } = options
    return storing === undefined
      ? await this.#send.object(routes.invite, {}, { expireInMs }, options)
      : await this.#send.object(routes.inviteStoring, {}, { expireInMs, storing }, options)
  }

  /** Lets a peer that has the secret join a cluster that admits by invitation only. @param options - `storing`: as for `invite` */
  async admit(peer: api.PeerIdString, options: AbortOptions & Partial<api.AdmitQuery> = {}): Promise<void> {
    await this.#send.nothing(routes.admit, { peer }, { storing: options.storing }, options)
  }

  /** Declares that a failed node has left permanently. @param options - `prune` also removes it from the list */
  async forceLeave(name: string, options: AbortOptions & { readonly prune?: boolean } = {}): Promise<void> {
    await this.#send.nothing(routes.forceLeave, { name }, { prune: options.prune ?? false }, options)
  }

  /** Returns a JSON Web Token for the user of `basicAuth`, which is valid until the password changes. */
  async userToken(options: AbortOptions = {}): Promise<string> {
    return (await this.#send.object(routes.userToken, {}, {}, options)).token
  }

  /** Lists the access tokens of the cluster, without their secret parts. */
  tokens(options: AbortOptions = {}): AsyncGenerator<api.AccessToken> {
    return this.#send.stream(routes.tokens, {}, {}, options)
  }

  /** Creates an access token. Its `token` is not stored anywhere, and cannot be read again. @throws {ApiError} `not-ready` if the peer is too old for `owner` or `names` */
  async tokenCreate(
    request: Pick<api.AccessTokenRequest, 'role'> & Partial<api.AccessTokenRequest>,
    options: AbortOptions = {}
  ): Promise<api.CreatedAccessToken> {
    return await createToken(this.#send, { name: '', expireAtMs: undefined, ...request }, options)
  }

  /** Creates a URL to which a web page of any origin can upload once, without a token. */
  async uploadUrl(request: api.UploadUrlRequest = {}, options: AbortOptions = {}): Promise<api.UploadUrl> {
    return await this.#send.object(routes.uploadUrl, {}, {}, options, request)
  }

  /** Makes an access token invalid. @param id - the `id` of the token, or its text, of which only the ID is sent */
  async tokenRevoke(id: string, options: AbortOptions = {}): Promise<void> {
    await this.#send.nothing(routes.tokenRevoke, { name: accessTokenId(id) }, {}, options)
  }

  /** Lists the owners, by name. */
  owners(options: AbortOptions = {}): AsyncGenerator<api.Owner> {
    return this.#send.stream(routes.owners, {}, {}, options)
  }

  async owner(name: string, options: AbortOptions = {}): Promise<api.Owner> {
    return await this.#send.object(routes.ownerGet, { name }, {}, options)
  }

  /** Returns the owner whose token this client has. @throws {ApiError} `owner-not-found` for the operators */
  async ownOwner(options: AbortOptions = {}): Promise<api.Owner> {
    return await this.#send.object(routes.ownOwner, {}, {}, options)
  }

  /** @param limits - by default none */
  async ownerCreate(name: string, limits: api.OwnerChanges = {}, options: AbortOptions = {}): Promise<api.Owner> {
    const { quotaBytes = 0, maxPins = 0, maxCopies = 0 } = limits
    return await this.#send.object(routes.ownerCreate, {}, {}, options, {
      name: parseOwnerName(name),
      quotaBytes,
      maxPins,
      maxCopies
    })
  }

  /** Changes limits. It removes no content. */
  async ownerSet(name: string, changes: api.OwnerChanges, options: AbortOptions = {}): Promise<api.Owner> {
    return await this.#send.object(routes.ownerSet, { name }, {}, options, changes)
  }

  /**
   * Also ends its tokens.
   *
   * @param options - `purgeTrash`: also delete the content that its trash keeps, and its uploads without a pin
   * @throws {ApiError} `owner-in-use` while it has content or names
   */
  async ownerRemove(name: string, options: AbortOptions & { readonly purgeTrash?: boolean } = {}): Promise<void> {
    await this.#send.nothing(routes.ownerRemove, { name }, { purgeTrash: options.purgeTrash === true }, options)
  }

  /** Yields the log lines of the node that answers, from now on. */
  log(options: AbortOptions & Partial<api.LogQuery> = {}): AsyncGenerator<api.LogLine> {
    return this.#send.stream(routes.log, {}, { level: options.level ?? 'info' }, options)
  }

  /**
   * Yields what happens in the cluster, beginning with its state. Connects again after an interruption and continues where it ended. If changes of the
   * pinset are missing, the event `restored` says so. Ends with an error only if the peer refuses the request, or the signal is aborted.
   *
   * @param options - `after`: the `index` of an earlier event. `types`: only these events
   */
  async *events(
    options: AbortOptions & { readonly types?: Iterable<api.EventType>; readonly after?: number } = {}
  ): AsyncGenerator<api.ReceivedEvent> {
    const types = options.types === undefined ? undefined : new Set(options.types)
    let { after } = options
    let pauseMs = 0
    for (;;) {
      options.signal?.throwIfAborted()
      try {
        const exchange = await this.#send.exchange(routes.events, {}, { types, after }, options)
        try {
          for await (const received of readEvents(exchange.response.body)) {
            pauseMs = 0
            after = received.index ?? after
            yield received
          }
        } finally {
          exchange.close()
        }
      } catch (error) {
        options.signal?.throwIfAborted()
        const isRefused = error instanceof ApiError && !errorCodes[error.code].retryable
        if (isRefused || !(error instanceof ApiError || error instanceof TransportError)) throw error
      }
      pauseMs = Math.min(2 * pauseMs + eventsPauseMs, maxEventsPauseMs)
      await pause(pauseMs, options.signal)
    }
  }

  /** Reads the configuration again. Returns the keys that changed. */
  async reload(options: AbortOptions = {}): Promise<api.ReloadOutcome> {
    return await this.#send.object(routes.reload, {}, {}, options)
  }

  /**
   * Adds a CID, or the CID that a path resolves to, to the pinset. Resolves when the change is committed; the content is fetched afterwards.
   *
   * @param content - a CID, or a path that begins with `/ipfs/`, `/ipns/` or `/ipld/`
   * @returns the pin as it was submitted
   * @throws {SyntaxError} if `content` is neither
   */
  async pin(content: string, pin: Partial<api.PinOptions> = {}, options: AbortOptions = {}): Promise<api.Pin> {
    const { namespace, path } = pathOf(content)
    // Plain CIDs use the route for paths as well, because IPFS Cluster ignores `mode` on the other route.
    const route = { ipfs: routes.pinIpfs, ipns: routes.pinIpns, ipld: routes.pinIpld }[namespace]
    return await this.#send.object(route, { path }, { ...defaultPinOptions, ...pin }, options)
  }

  /**
   * Adds many CIDs to the pinset, and yields the answer to each in the same order. Use this instead of many calls of `pin`.
   *
   * @param pins - a string is sent as it is, and must be one line of JSON. The pins are sent many at a time, so the source must not wait for
   *   answers. A `fetch` transport sends them when the source has ended
   */
  async *pinMany(
    pins: Iterable<PinManyItem | string> | AsyncIterable<PinManyItem | string>,
    { merge = false, ...options }: AbortOptions & api.PinManyQuery = {}
  ): AsyncGenerator<api.PinAnswer> {
    const exchange = await this.#send.exchange(routes.pinMany, {}, { merge }, options, {
      contentType: ndjsonType,
      stream: encodePins(pins)
    })
    yield* readStreamAnswer(exchange, routes.pinMany.answer.codec)
  }

  /** Removes a pin. @returns the removed pin. @throws {PinNotFoundError} @throws {SyntaxError} */
  async unpin(content: string, options: AbortOptions = {}): Promise<api.Pin> {
    const { namespace, path } = pathOf(content)
    const route = { ipfs: routes.unpinIpfs, ipns: routes.unpinIpns, ipld: routes.unpinIpld }[namespace]
    return await this.#send.object(route, { path }, {}, options)
  }

  /** Lists the holders that need a CID, and the names that point to it. Both are empty for an unknown CID. */
  async claims(cid: string, options: AbortOptions = {}): Promise<api.PinClaims> {
    return await this.#send.object(routes.pinClaims, { cid: parseCid(cid) }, {}, options)
  }

  /** Yields the replaced pins that the cluster keeps until their successors have their copies. */
  async *replacements(options: AbortOptions = {}): AsyncGenerator<api.Replacement> {
    yield* this.#send.stream(routes.replacements, {}, {}, options)
  }

  /** Lets nobody remove a pin until it is unprotected. @throws {PinNotFoundError} */
  async protect(cid: string, options: AbortOptions = {}): Promise<api.Pin> {
    return await this.#send.object(routes.protect, { cid: parseCid(cid) }, {}, options)
  }

  /** Lets a protected pin be removed again. @throws {PinNotFoundError} */
  async unprotect(cid: string, options: AbortOptions = {}): Promise<api.Pin> {
    return await this.#send.object(routes.unprotect, { cid: parseCid(cid) }, {}, options)
  }

  /** Yields the pins in the trash, or those that the options select. */
  async *removedPins(options: AbortOptions & Partial<api.TrashSelection> = {}): AsyncGenerator<api.RemovedPin> {
    yield* this.#send.stream(routes.removedPins, {}, selectionOf(options), options)
  }

  /** Pins the selected pins of the trash again while the results are read. A pin that cannot be restored has an `error`. */
  async *restorePins(options: AbortOptions & Partial<api.TrashSelection>): AsyncGenerator<api.TrashOutcome> {
    yield* this.#send.stream(routes.restorePins, {}, selectionOf(options), options)
  }

  /** Deletes the selected pins from the trash while they are read, and lets the peers release their content. */
  async *purgePins(options: AbortOptions & Partial<api.TrashSelection>): AsyncGenerator<api.RemovedPin> {
    yield* this.#send.stream(routes.purgePins, {}, selectionOf(options), options)
  }

  /** Returns the pin of one CID. `stale` is true if the peer reached no quorum. @throws {PinNotFoundError} */
  async allocation(
    cid: string,
    options: AbortOptions & { readonly consistency?: api.Consistency } = {}
  ): Promise<{ pin: api.Pin; stale: boolean }> {
    const query = { consistency: options.consistency ?? 'default' }
    const exchange = await this.#send.exchange(routes.allocation, { cid: parseCid(cid) }, query, options)
    const pin = await readObjectAnswer(exchange, routes.allocation.answer.codec)
    return { pin, stale: exchange.response.header(staleHeader) === 'true' }
  }

  /** Lists the pinset. @param options - `consistency` is `local` by default: the peer answers from its own data */
  allocations(
    options: AbortOptions & { readonly filter?: Iterable<api.PinType>; readonly consistency?: api.Consistency } = {}
  ): AsyncGenerator<api.Pin> {
    const filter = options.filter === undefined ? undefined : new Set(options.filter)
    return this.#send.stream(routes.allocations, {}, { filter, consistency: options.consistency ?? 'local' }, options)
  }

  /** Returns the status of one CID on every peer. It is `unpinned` everywhere if the CID is not in the pinset. */
  async status(cid: string, options: LocalOptions = {}): Promise<api.GlobalPinInfo> {
    return await this.#send.object(routes.status, { cid: parseCid(cid) }, { local: options.local ?? false }, options)
  }

  statusAll(options: StatusAllOptions = {}): AsyncGenerator<api.GlobalPinInfo> {
    const query = {
      local: options.local ?? false,
      filter: options.filter === undefined ? undefined : new Set(options.filter),
      cids: (options.cids ?? []).map(parseCid)
    }
    return this.#send.stream(routes.statusAll, {}, query, options)
  }

  /**
   * Finds pins by name, metadata and status. Returns one page, which may have fewer pins than `limit`, also none, although more follow: continue with
   * `after` until `next` is undefined.
   */
  async searchPins(search: Partial<api.PinSearch>, options: AbortOptions = {}): Promise<api.PinPage> {
    return await this.#send.object(routes.search, {}, { ...defaultPinSearch, ...search }, options)
  }

  /** Returns how many copies are in which state, over all peers. Takes no longer for more pins. */
  async statusCount(options: LocalOptions = {}): Promise<api.GlobalStatusCount> {
    return await this.#send.object(routes.statusCount, {}, { local: options.local ?? false }, options)
  }

  /** Retries failed pins at once, and returns their new status. */
  async recover(cid: string, options: LocalOptions = {}): Promise<api.GlobalPinInfo> {
    return await this.#send.object(routes.recover, { cid: parseCid(cid) }, { local: options.local ?? false }, options)
  }

  recoverAll(options: LocalOptions = {}): AsyncGenerator<api.GlobalPinInfo> {
    return this.#send.stream(routes.recoverAll, {}, { local: options.local ?? false }, options)
  }

  /** Runs garbage collection on the IPFS nodes. @param options - `maxKeys` limits the list of removed keys. Without it, more than 950,000 of them are too large an answer. `collectUnknown`, with `local`, also deletes unpinned blocks of unknown origin */
  async repoGc(
    options: LocalOptions & {
      readonly maxKeys?: number | undefined
      readonly collectUnknown?: boolean | undefined
    } = {}
  ): Promise<api.GlobalRepoGc> {
    const { local = false, maxKeys, collectUnknown } = options
    return await this.#send.object(routes.repoGc, {}, { local, maxKeys, collectUnknown }, options)
  }

  /** Returns the connections between peers and IPFS nodes. */
  async healthGraph(options: AbortOptions = {}): Promise<api.ConnectGraph> {
    return await this.#send.object(routes.healthGraph, {}, {}, options)
  }

  /** Lists the current alerts of this peer, the newest first. */
  async healthAlerts(options: AbortOptions = {}): Promise<readonly api.Alert[]> {
    return await this.#send.object(routes.healthAlerts, {}, {}, options)
  }

  /** Returns the traffic of this peer in the cluster network. */
  async healthBandwidth(options: AbortOptions = {}): Promise<api.BandwidthByProtocol> {
    return await this.#send.object(routes.healthBandwidth, {}, {}, options)
  }

  /** Lists the datacenters whose pins are copied to this one, and how far that is. */
  mirrors(options: AbortOptions = {}): AsyncGenerator<api.MirrorStatus> {
    return this.#send.stream(routes.mirrors, {}, {}, options)
  }

  /** Keeps or releases the copies of pins that the datacenter `from` has lost in a rebuild. */
  async decideMirror(from: string, decision: api.MirrorDecision, options: AbortOptions = {}): Promise<void> {
    const route = { keep: routes.mirrorKeep, release: routes.mirrorRelease }[decision]
    await this.#send.nothing(route, { name: from }, {}, options)
  }

  /** Returns the IDs of the cluster. @throws {ApiError} `route-not-found` from a release before 0.13.0 */
  async identity(options: AbortOptions = {}): Promise<api.ClusterIdentity> {
    return await this.#send.object(routes.identity, {}, {}, options)
  }

  /** Lists the background work of the peer that answers. @throws {ApiError} `route-not-found` from a release before 0.4.0 */
  workers(options: AbortOptions = {}): AsyncGenerator<api.WorkerStatus> {
    return this.#send.stream(routes.workers, {}, {}, options)
  }

  /** Lists the names of the metrics that members report. */
  async metricNames(options: AbortOptions = {}): Promise<readonly string[]> {
    return await this.#send.object(routes.metricNames, {}, {}, options)
  }

  /** Returns the latest value of a metric for each member. */
  async metrics(name: string, options: AbortOptions = {}): Promise<readonly api.PeerMetric[]> {
    return await this.#send.object(routes.metrics, { name }, {}, options)
  }

  /**
   * Uploads files and directories, and pins their root. Yields each added entry during the upload, the root last.
   *
   * @param sources - the entries of one directory must follow each other
   */
  async *add(
    sources: Iterable<AddSource> | AsyncIterable<AddSource>,
    add: Partial<api.AddOptions> = {},
    options: AddCallOptions = {}
  ): AsyncGenerator<api.AddedOutput> {
    yield* upload(this.#send, { route: routes.add, params: {} }, sources, add, options)
  }
}

function pathOf(content: string): { namespace: 'ipfs' | 'ipns' | 'ipld'; path: string } {
  const parts = parseContentPath(content.startsWith('/') ? content : `/ipfs/${parseCid(content)}`)
  // Normalized here, because a URL parser would interpret `..`.
  return { namespace: parts.namespace, path: formatContentPath(parts) }
}

const selectionOf = ({ cids = [], sinceMs, by, all }: Partial<api.TrashSelection>): api.TrashSelection => ({
  cids: cids.map(parseCid),
  sinceMs,
  by,
  all
})
