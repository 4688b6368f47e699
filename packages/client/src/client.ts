/**
 * The typed API client that the command line, the dashboard and applications use. It has convenience methods for the
 * routes in `api/routes.ts`, and a generic `call` method.
 */

import { readObjectAnswer, readStreamAnswer } from './answers.ts'
import { errorCodes, staleHeader } from './api/error-codes.ts'
import { ApiError } from './api/errors.ts'
import { formatContentPath, parseCid, parseContentPath, parsePeerId } from './api/identifiers.ts'
import type * as api from './api/index.ts'
import { DecodeError } from './api/json.ts'
import { ndjsonType } from './api/ndjson.ts'
import { parseOwnerName } from './api/owner-codec.ts'
import { pinQueryOf } from './api/pin-query.ts'
import { defaultPinSearch } from './api/pin-search.ts'
import type { Answer, NoAnswer, ObjectAnswer, Route, StreamAnswer } from './api/route.ts'
import { routes } from './api/routes.ts'
import { accessTokenId } from './api/token-text.ts'
import { BackupCalls } from './backup-calls.ts'
import { ContentCalls } from './content-calls.ts'
import { DenialCalls } from './denial-calls.ts'
import { FileCalls } from './file-calls.ts'
import type { AddSource } from './multipart.ts'
import { NameCalls } from './name-calls.ts'
import { encodePins, type PinManyItem } from './payloads.ts'
import { readEvents } from './read-events.ts'
import { type AbortOptions, pause, type QuorateClientInit, Requester } from './requester.ts'
import { SizeCalls } from './size-calls.ts'
import { DifferenceCalls, UploadCalls } from './sync-calls.ts'
import { TransportError } from './transport.ts'
import { type AddCallOptions, upload } from './upload.ts'
import { FollowCalls, VersionCalls } from './version-calls.ts'

export interface LocalOptions extends AbortOptions {
  /**
   * Limits the request to the peer that receives it, instead of all peers.
   *
   * @default false
   */
  readonly local?: boolean
}

export interface StatusAllOptions extends LocalOptions {
  /** Return only pins that have a copy with one of these statuses. @default all */
  readonly filter?: Iterable<api.TrackerStatus>
  /** Return only these CIDs. If this is set, `filter` is ignored. */
  readonly cids?: readonly string[]
}

/** One part of a request (`params`, `query` or `body`). The part is optional if it has no required fields. */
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

/** The initial delay before `events` reconnects. It roughly doubles with each failure. */
const eventsPauseMs = 200
const maxEventsPauseMs = 5_000

/**
 * A client for the API of one or more peers of a cluster. If a peer cannot be reached, the client tries the next one.
 * Methods that return an `AsyncIterable` send the request when the iteration starts, and cancel it when the iteration
 * stops.
 *
 * Every method throws {@link ApiError} or a subclass if the peer answers with an error, {@link TransportError} if there
 * is no response, {@link DecodeError} if the response is invalid, and the reason of the signal if it is aborted.
 */
export class QuorateClient {
  /** Reads and restores the cluster's data for backups, as `quorate-ctl backup` does. */
  readonly backup: BackupCalls
  /** Lists folders, and downloads files and folders. */
  readonly content: ContentCalls
  /** Reads and changes the tree, which is the replicated folder in which single files can be changed. */
  readonly files: FileCalls
  /** Sends only the changes of a folder, as `quorate-ctl sync` does. */
  readonly differences: DifferenceCalls
  /** Uploads blocks that the caller has built, in several requests. */
  readonly uploads: UploadCalls
  /** Manages the cluster's own IPNS names. */
  readonly names: NameCalls
  /** Publishes and rolls back the versions of a name, as `quorate-ctl publish` does. */
  readonly versions: VersionCalls
  /** Reads the sizes of pins, and finds the largest pins. */
  readonly sizes: SizeCalls
  /** Manages pins that are updated automatically to whatever an IPNS name points to. */
  readonly follows: FollowCalls
  /** Manages the list of denied content, and erases content. */
  readonly denials: DenialCalls
  readonly #send: Requester

  constructor(init: QuorateClientInit) {
    this.#send = new Requester(init)
    this.content = new ContentCalls(this.#send)
    this.files = new FileCalls(this.#send)
    this.differences = new DifferenceCalls(this.#send)
    this.uploads = new UploadCalls(this.#send)
    this.denials = new DenialCalls(this.#send)
    this.sizes = new SizeCalls(this.#send)
    this.versions = new VersionCalls(this.#send)
    this.follows = new FollowCalls(this.#send)
    this.backup = new BackupCalls(this.#send)
    this.names = new NameCalls(this.#send)
  }

  /**
   * Calls any route that responds with one object, a stream of objects, or nothing. Routes whose request body is a
   * stream have their own methods.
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

  /**
   * Resolves if the peer can read and write pins. Needs no credentials.
   *
   * @throws {ApiError} `not-ready`, with a message that says what the peer is waiting for
   */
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

  /** Removes a member from the cluster. It is not an error if the peer is not a member. */
  async peerRemove(peer: string, options: AbortOptions & api.PeerRemoveQuery = {}): Promise<void> {
    await this.#send.nothing(routes.peerRemove, { peer: parsePeerId(peer) }, options, options)
  }

  /**
   * Drains a peer by moving its pins to other peers, and yields the progress until no pins are left. The drain
   * continues if the iteration is stopped. Call this method again to resume watching it.
   */
  peerDrain(peer: string, options: AbortOptions = {}): AsyncGenerator<api.DrainProgress> {
    return this.#send.stream(routes.peerDrain, { peer: parsePeerId(peer) }, {}, options)
  }

  /** Allows a drained peer to hold pins again. */
  async peerUndrain(peer: string, options: AbortOptions = {}): Promise<void> {
    await this.#send.nothing(routes.peerUndrain, { peer: parsePeerId(peer) }, {}, options)
  }

  /**
   * Moves pins from peers whose disks are fuller than average to emptier peers, and yields the progress. Stopping the
   * iteration stops the rebalancing. Call this method again to continue it.
   */
  peersRebalance(options: AbortOptions = {}): AsyncGenerator<api.RebalanceProgress> {
    return this.#send.stream(routes.peersRebalance, {}, {}, options)
  }

  /**
   * Returns the Raft state of each member: its role, whether it votes, and its log position. For an unreachable member,
   * `error` is set.
   */
  peersRaft(options: AbortOptions = {}): AsyncGenerator<api.RaftPeer> {
    return this.#send.stream(routes.peersRaft, {}, {}, options)
  }

  /**
   * Transfers leadership to the voter `to`, or by default to the voter that can take over soonest. Resolves when the
   * transfer is complete.
   *
   * @returns the new leader
   * @throws {ApiError} `transfer-refused` if `to` is already the leader or does not vote, `transfer-failed` if it did
   *   not take over in time, `no-leader` if the cluster has no leader
   */
  async peersTransfer(to?: string, options: AbortOptions = {}): Promise<api.PeerIdString> {
    const query = { to: to === undefined ? undefined : parsePeerId(to) }
    return (await this.#send.object(routes.peersTransfer, {}, query, options)).leader
  }

  /** Describes the node that receives the request. This works even before the node has joined a cluster. */
  async agent(options: AbortOptions = {}): Promise<api.AgentInfo> {
    return await this.#send.object(routes.agent, {}, {}, options)
  }

  /**
   * Lists the nodes that gossip knows, both servers and clients, including nodes that have left or failed.
   *
   * @param options - set `wan` to list the servers of all datacenters instead
   */
  members(options: AbortOptions & { readonly wan?: boolean } = {}): AsyncGenerator<api.GroupMember> {
    return this.#send.stream(routes.members, {}, { wan: options.wan ?? false }, options)
  }

  /**
   * Lists the datacenters that the node knows. Its own datacenter comes first, followed by the others in order of
   * distance.
   */
  datacenters(options: AbortOptions = {}): AsyncGenerator<api.DatacenterInfo> {
    return this.#send.stream(routes.datacenters, {}, {}, options)
  }

  /** Tests whether the server that receives the request can reach the servers of all datacenters. */
  healthReachability(options: AbortOptions = {}): AsyncGenerator<api.ServerReach> {
    return this.#send.stream(routes.healthReachability, {}, {}, options)
  }

  /**
   * Asks the nodes to test each other's ports and to report their stalled pins.
   *
   * @param options - set `local` to run the checks only on the node that receives the request
   */
  healthChecks(options: AbortOptions & { readonly local?: boolean } = {}): AsyncGenerator<api.NodeCheck> {
    return this.#send.stream(routes.healthChecks, {}, { local: options.local ?? false }, options)
  }

  /**
   * Makes the node that receives the request join the nodes at the given addresses.
   *
   * @param addresses - host names, IP addresses or multiaddresses
   * @param options - set `wan` if the addresses belong to servers of other datacenters
   */
  async join(
    addresses: readonly string[],
    options: AbortOptions & { readonly wan?: boolean } = {}
  ): Promise<api.JoinOutcome> {
    return await this.#send.object(routes.join, {}, { addresses, wan: options.wan ?? false }, options)
  }

  /** Makes the node that receives the request leave the cluster permanently and shut down. */
  async leave(options: AbortOptions = {}): Promise<void> {
    await this.#send.nothing(routes.leave, {}, {}, options)
  }

  /**
   * Creates an invitation with which one new machine can join the cluster, by running `quorate-service join <token>`.
   *
   * @param options - `expireInMs` is how long the invitation is valid, 15 minutes by default. With `storing`, the
   *   machine joins as a storing member, and the cluster becomes invitation-only
   */
  async invite(options: AbortOptions & Partial<api.InviteStoringQuery> = {}): Promise<api.Invitation> {
    const { expireInMs = 15 * 60_000, storing } = options
    return storing === undefined
      ? await this.#send.object(routes.invite, {}, { expireInMs }, options)
      : await this.#send.object(routes.inviteStoring, {}, { expireInMs, storing }, options)
  }

  /**
   * Allows a peer that knows the cluster secret to join an invitation-only cluster.
   *
   * @param options - with `storing`, the peer may join only as a storing member
   */
  async admit(peer: api.PeerIdString, options: AbortOptions & Partial<api.AdmitQuery> = {}): Promise<void> {
    await this.#send.nothing(routes.admit, { peer }, { storing: options.storing }, options)
  }

  /**
   * Marks a failed node as having left permanently.
   *
   * @param options - set `prune` to also remove the node from the list of nodes
   */
  async forceLeave(name: string, options: AbortOptions & Partial<api.ForceLeaveQuery> = {}): Promise<void> {
    await this.#send.nothing(routes.forceLeave, { name }, { prune: false, ...options }, options)
  }

  /**
   * Returns a JSON Web Token for the user given in `basicAuth`. The token is valid until that user's password changes.
   */
  async userToken(options: AbortOptions = {}): Promise<string> {
    return (await this.#send.object(routes.userToken, {}, {}, options)).token
  }

  /** Lists the access tokens of the cluster, without their secret parts. */
  tokens(options: AbortOptions = {}): AsyncGenerator<api.AccessToken> {
    return this.#send.stream(routes.tokens, {}, {}, options)
  }

  /**
   * Creates an access token. The cluster does not store the secret `token` of the result, so it cannot be retrieved
   * later.
   */
  async tokenCreate(
    request: Pick<api.AccessTokenRequest, 'role'> & Partial<api.AccessTokenRequest>,
    options: AbortOptions = {}
  ): Promise<api.CreatedAccessToken> {
    return await this.#send.object(routes.tokenCreate, {}, {}, options, { name: '', expireAtMs: undefined, ...request })
  }

  /** Creates a URL to which a web page of any origin can upload once, without a token. */
  async uploadUrl(request: api.UploadUrlRequest = {}, options: AbortOptions = {}): Promise<api.UploadUrl> {
    return await this.#send.object(routes.uploadUrl, {}, {}, options, request)
  }

  /**
   * Revokes an access token.
   *
   * @param id - the token's `id`, or the whole token. Only the ID is sent to the peer
   */
  async tokenRevoke(id: string, options: AbortOptions = {}): Promise<void> {
    await this.#send.nothing(routes.tokenRevoke, { name: accessTokenId(id) }, {}, options)
  }

  /** Lists the owners, sorted by name. */
  owners(options: AbortOptions = {}): AsyncGenerator<api.Owner> {
    return this.#send.stream(routes.owners, {}, {}, options)
  }

  async owner(name: string, options: AbortOptions = {}): Promise<api.Owner> {
    return await this.#send.object(routes.ownerGet, { name }, {}, options)
  }

  /**
   * Returns the owner that this client is authenticated as.
   *
   * @throws {ApiError} `owner-not-found` if the client has an operator's credentials
   */
  async ownOwner(options: AbortOptions = {}): Promise<api.Owner> {
    return await this.#send.object(routes.ownOwner, {}, {}, options)
  }

  /**
   * Creates an owner.
   *
   * @param limits - the owner's limits. By default the owner is unlimited
   */
  async ownerCreate(name: string, limits: api.OwnerChanges = {}, options: AbortOptions = {}): Promise<api.Owner> {
    const { quotaBytes = 0, maxPins = 0, maxCopies = 0 } = limits
    return await this.#send.object(routes.ownerCreate, {}, {}, options, {
      name: parseOwnerName(name),
      quotaBytes,
      maxPins,
      maxCopies
    })
  }

  /** Changes an owner's limits. Lowering a limit does not remove any content. */
  async ownerSet(name: string, changes: api.OwnerChanges, options: AbortOptions = {}): Promise<api.Owner> {
    return await this.#send.object(routes.ownerSet, { name }, {}, options, changes)
  }

  /**
   * Removes an owner and revokes its tokens.
   *
   * @param options - set `purgeTrash` to also delete the content in the owner's trash, and the owner's uploads that
   *   have no pin
   * @throws {ApiError} `owner-in-use` if the owner still has content or names
   */
  async ownerRemove(name: string, options: AbortOptions & { readonly purgeTrash?: boolean } = {}): Promise<void> {
    await this.#send.nothing(routes.ownerRemove, { name }, { purgeTrash: options.purgeTrash === true }, options)
  }

  /** Yields new log lines of the node that receives the request, as they are written. */
  log(options: AbortOptions & Partial<api.LogQuery> = {}): AsyncGenerator<api.LogLine> {
    return this.#send.stream(routes.log, {}, { level: options.level ?? 'info' }, options)
  }

  /**
   * Yields the cluster's events, beginning with a `state` event. After an interruption it reconnects and resumes where
   * it left off. If some changes of the pinset were missed, it yields a `restored` event. It throws only if the peer
   * refuses the request or sends an invalid event, or if the signal is aborted.
   *
   * @param options - `after` is the `index` of an earlier event after which to resume. `types` selects the types of
   *   events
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

  /** Makes the peer reload its configuration. Returns the keys that changed. */
  async reload(options: AbortOptions = {}): Promise<api.ReloadOutcome> {
    return await this.#send.object(routes.reload, {}, {}, options)
  }

  /**
   * Adds a CID, or the CID that a path resolves to, to the pinset. Resolves when the change is committed. The peers
   * fetch the content afterwards.
   *
   * @param content - a CID, or a path that begins with `/ipfs/`, `/ipns/` or `/ipld/`
   * @param options - with `merge`, an existing pin keeps the options that `pin` does not have as keys. Otherwise they
   *   are reset, as in IPFS Cluster
   * @returns the pin as it was submitted
   * @throws {SyntaxError} if `content` is neither a CID nor such a path
   */
  async pin(
    content: string,
    pin: Partial<api.PinOptions> = {},
    { merge = false, ...options }: AbortOptions & api.PinManyQuery = {}
  ): Promise<api.Pin> {
    const { namespace, path } = pathOf(content)
    // A plain CID is also sent to the route for paths, because IPFS Cluster ignores `mode` on the route for CIDs.
    const route = { ipfs: routes.pinIpfs, ipns: routes.pinIpns, ipld: routes.pinIpld }[namespace]
    return await this.#send.object(route, { path }, pinQueryOf(pin, merge), options)
  }

  /**
   * Adds many CIDs to the pinset, and yields the result for each in the same order. Use this instead of calling `pin`
   * many times.
   *
   * @param pins - the pins to add. A string is sent unchanged, and must be one line of JSON. Pins are sent in batches,
   *   so the iterable must not wait for a result before it produces the next pin. With a `fetch` transport, nothing is
   *   sent until the iterable has ended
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

  /**
   * Removes a pin.
   *
   * @returns the removed pin
   * @throws {PinNotFoundError} if the content is not pinned
   * @throws {SyntaxError} if `content` is neither a CID nor a path
   */
  async unpin(content: string, options: AbortOptions = {}): Promise<api.Pin> {
    const { namespace, path } = pathOf(content)
    const route = { ipfs: routes.unpinIpfs, ipns: routes.unpinIpns, ipld: routes.unpinIpld }[namespace]
    return await this.#send.object(route, { path }, {}, options)
  }

  /** Lists the claims on a CID, and the IPNS names that point to it. Both lists are empty for an unknown CID. */
  async claims(cid: string, options: AbortOptions = {}): Promise<api.PinClaims> {
    return await this.#send.object(routes.pinClaims, { cid: parseCid(cid) }, {}, options)
  }

  /**
   * Yields the pins that have been replaced by another pin. The cluster keeps each of them until its replacement has
   * its copies.
   */
  async *replacements(options: AbortOptions = {}): AsyncGenerator<api.Replacement> {
    yield* this.#send.stream(routes.replacements, {}, {}, options)
  }

  /**
   * Protects a pin, so that nobody can remove it until `unprotect` is called.
   *
   * @throws {PinNotFoundError} if the CID is not pinned
   */
  async protect(cid: string, options: AbortOptions = {}): Promise<api.Pin> {
    return await this.#send.object(routes.protect, { cid: parseCid(cid) }, {}, options)
  }

  /**
   * Removes the protection of a pin, so that it can be unpinned again.
   *
   * @throws {PinNotFoundError} if the CID is not pinned
   */
  async unprotect(cid: string, options: AbortOptions = {}): Promise<api.Pin> {
    return await this.#send.object(routes.unprotect, { cid: parseCid(cid) }, {}, options)
  }

  /** Yields the pins on the peers for which the cluster has no reason, and a row for each peer that could not tell. */
  unexplainedPins(options: AbortOptions = {}): AsyncGenerator<api.UnexplainedRow> {
    return this.#send.stream(routes.unexplainedPins, {}, {}, options)
  }

  /** Makes a peer unpin up to 100 unexplained pins, and returns their CIDs. It leaves all other CIDs alone. */
  async releaseUnexplained(
    peer: string,
    cids: readonly string[],
    options: AbortOptions = {}
  ): Promise<readonly string[]> {
    return (await this.#send.object(routes.releaseUnexplained, {}, { peer, cids: cids.map(parseCid) }, options)).cids
  }

  /** Yields the removed pins whose retained content has too few copies. */
  lackingRetained(options: AbortOptions = {}): AsyncGenerator<api.RemovedPin> {
    return this.#send.stream(routes.lackingRetained, {}, {}, options)
  }

  /** Yields the removed pins that are in the trash. The options can narrow the selection. */
  async *removedPins(options: AbortOptions & Partial<api.TrashSelection> = {}): AsyncGenerator<api.RemovedPin> {
    yield* this.#send.stream(routes.removedPins, {}, selectionOf(options), options)
  }

  /**
   * Restores the selected pins from the trash, and yields the result for each. The restore advances as the results are
   * read. A pin that cannot be restored has an `error`.
   */
  async *restorePins(options: AbortOptions & Partial<api.TrashSelection>): AsyncGenerator<api.TrashOutcome> {
    yield* this.#send.stream(routes.restorePins, {}, selectionOf(options), options)
  }

  /**
   * Deletes the selected pins from the trash, so that the peers can release their content, and yields each deleted pin.
   * The purge advances as the results are read.
   */
  async *purgePins(options: AbortOptions & Partial<api.TrashSelection>): AsyncGenerator<api.RemovedPin> {
    yield* this.#send.stream(routes.purgePins, {}, selectionOf(options), options)
  }

  /**
   * Returns the pin of one CID. `stale` is true if the peer could not reach a quorum and answered from its own data.
   *
   * @throws {PinNotFoundError} if the CID is not pinned
   */
  async allocation(
    cid: string,
    options: AbortOptions & { readonly consistency?: api.Consistency } = {}
  ): Promise<{ pin: api.Pin; stale: boolean }> {
    const query = { consistency: options.consistency ?? 'default' }
    const exchange = await this.#send.exchange(routes.allocation, { cid: parseCid(cid) }, query, options)
    const pin = await readObjectAnswer(exchange, routes.allocation.answer.codec)
    return { pin, stale: exchange.response.header(staleHeader) === 'true' }
  }

  /**
   * Lists the pinset.
   *
   * @param options - without `consistency`, the list fails unless a majority confirms that it is complete
   */
  allocations(
    options: AbortOptions & { readonly filter?: Iterable<api.PinType>; readonly consistency?: api.Consistency } = {}
  ): AsyncGenerator<api.Pin> {
    const filter = options.filter === undefined ? undefined : new Set(options.filter)
    return this.#send.stream(routes.allocations, {}, { filter, consistency: options.consistency }, options)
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
   * Searches the pins by name, metadata and status, and returns one page of results. A page may have fewer pins than
   * `limit`, or none, even if more results follow. Pass its `next` as `after` to get the next page, until `next` is
   * undefined.
   */
  async searchPins(search: Partial<api.PinSearch>, options: AbortOptions = {}): Promise<api.PinPage> {
    return await this.#send.object(routes.search, {}, { ...defaultPinSearch, ...search }, options)
  }

  /**
   * Counts the copies in each status across all peers. The time that this takes does not depend on the number of pins.
   */
  async statusCount(options: LocalOptions = {}): Promise<api.GlobalStatusCount> {
    return await this.#send.object(routes.statusCount, {}, { local: options.local ?? false }, options)
  }

  /** Immediately retries the failed pin or unpin operations of a CID, and returns its new status. */
  async recover(cid: string, options: LocalOptions = {}): Promise<api.GlobalPinInfo> {
    return await this.#send.object(routes.recover, { cid: parseCid(cid) }, { local: options.local ?? false }, options)
  }

  recoverAll(options: LocalOptions = {}): AsyncGenerator<api.GlobalPinInfo> {
    return this.#send.stream(routes.recoverAll, {}, { local: options.local ?? false }, options)
  }

  /**
   * Runs garbage collection on the IPFS nodes.
   *
   * @param options - `maxKeys` limits how many removed keys the result lists. Without it, the response is too large if
   *   more than 950,000 keys are removed. `collectUnknown` also deletes unpinned blocks of unknown origin, and requires
   *   `local`
   */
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

  /** Lists the current alerts of this peer, newest first. */
  async healthAlerts(options: AbortOptions = {}): Promise<readonly api.Alert[]> {
    return await this.#send.object(routes.healthAlerts, {}, {}, options)
  }

  /** Returns the traffic of this peer in the cluster network. */
  async healthBandwidth(options: AbortOptions = {}): Promise<api.BandwidthByProtocol> {
    return await this.#send.object(routes.healthBandwidth, {}, {}, options)
  }

  /** Lists the datacenters whose pins are mirrored to this datacenter, with the progress of each mirror. */
  mirrors(options: AbortOptions = {}): AsyncGenerator<api.MirrorStatus> {
    return this.#send.stream(routes.mirrors, {}, {}, options)
  }

  /**
   * Decides whether to keep or release orphaned copies. These are mirrored pins that the source datacenter `from` lost
   * when it was rebuilt.
   */
  async decideMirror(from: string, decision: api.MirrorDecision, options: AbortOptions = {}): Promise<void> {
    const route = { keep: routes.mirrorKeep, release: routes.mirrorRelease }[decision]
    await this.#send.nothing(route, { name: from }, {}, options)
  }

  /** Returns the cluster ID and the founding ID. */
  async identity(options: AbortOptions = {}): Promise<api.ClusterIdentity> {
    return await this.#send.object(routes.identity, {}, {}, options)
  }

  /** Lists the background workers of the peer that receives the request. */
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
   * Uploads files and directories, and pins their root. Yields each added entry during the upload. The root comes last.
   *
   * @param sources - the entries to upload. All entries of one directory must be consecutive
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
  // Normalize the path here, because a URL parser would otherwise resolve `..` against the route.
  return { namespace: parts.namespace, path: formatContentPath(parts) }
}

const selectionOf = ({ cids = [], sinceMs, by, all }: Partial<api.TrashSelection>): api.TrashSelection => ({
  cids: cids.map(parseCid),
  sinceMs,
  by,
  all
})
