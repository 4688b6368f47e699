/** Interfaces for reading the pinset, subscribing to its changes, and changing it. */

import type { AbortOptions } from '@quorate/base'
import type {
  CidString,
  GlobalPinInfo,
  GlobalStatusCount,
  LargestPins,
  PeerIdString,
  Pin,
  PinAnswer,
  PinClaims,
  PinOptions,
  PinPage,
  PinRequest,
  PinSearch,
  Replacement,
  SizedPin,
  SizesQuery,
  TrackerStatus
} from '@quorate/client/api'

/** Reads the pinset as this node knows it. */
export interface PinsetReader {
  get(cid: CidString): Promise<Pin | undefined>
  /** Yields all pins from a consistent snapshot, ordered by the bytes of their CIDs. */
  list(options?: AbortOptions): AsyncIterable<Pin>
  count(): number
}

/** A pin in its stored binary encoding (see `service/src/state/pins/pin-codec.ts`). */
export interface PinRecord {
  /** The bytes of the CID, in hexadecimal. Lists are sorted by this ID. */
  readonly id: string
  readonly record: Uint8Array
}

/**
 * Reads the pinset as encoded records. The pin tracker uses this to go through long lists without decoding every pin.
 */
export interface PinRecordReader extends PinsetReader {
  /** Like `list`, but yields batches of encoded records. */
  pages(options?: PageOptions): AsyncIterable<readonly PinRecord[]>
}

export interface PageOptions extends AbortOptions {
  /** If set, the list starts after the record with this ID. */
  readonly after?: string | undefined
}

/** A snapshot of the whole pinset. It must be closed after use. */
export interface PinsetView {
  /** The log index of the last change that the snapshot includes. */
  readonly index: number
  pages(options?: PageOptions): AsyncIterable<readonly PinRecord[]>
  close(): Promise<void>
}

/**
 * A server's own replica of the pinset. Peers use the log index to tell whether their replicas are equally up to date.
 */
export interface ReplicatedPinset {
  view(): Promise<PinsetView>
  /** Whether this node has applied the log up to `index`. If it has not, the call waits briefly for it to catch up. */
  reaches(index: number, options?: AbortOptions): Promise<boolean>
}

/**
 * Identifies who has a claim on a CID (see `service/src/state/pins/claims.ts`):
 *
 * - `operators`: a pin by the operators.
 * - `upload`: an incomplete upload, such as part of a DAG or shards that have no root yet.
 * - `upload:<ID>`: a request that waits for the content before it pins it (see {@link PinAttempt}).
 * - `series:<hash>`: the version list of a name, or a followed path. The hash is that of the series ID.
 * - `mirror:<datacenter>`: a pin that is mirrored from another datacenter.
 * - `root:<CID>`: the root of the sharded content to which this shard belongs.
 * - `superseded:<CID>`: a replaced pin, which is kept until the pin with the given CID has its copies.
 * - `owner:<name>`: an owner's pin. An owner's other claims have the suffix `/upload`, `/trash`, `/series:<hash>` or
 *   `/superseded:<CID>`.
 * - `tree:<name>`: the tree of mutable files of an owner. The operators' tree is `tree:`.
 */
export type Claimant =
  | 'operators'
  | 'upload'
  | `${'series' | 'mirror' | 'root' | 'superseded' | 'owner' | 'tree' | 'upload'}:${string}`

export interface Claim {
  readonly claimant: Claimant
  /** The pin as it would be if this were the only claim. */
  readonly pin: Pin
}

/**
 * A pin is *hidden* if all its claims are superseded, which means that it has been replaced. The peers still keep and
 * repair it, but the API does not list it. In a `PinsetChange`:
 *
 * - `now` means that this change hides the pin.
 * - `already` means that the pin was hidden before the change, and is either still hidden or removed afterwards.
 */
export type Hidden = 'now' | 'already'

export type PinsetChange =
  /**
   * A pin was added or changed. `before` is the previous pin of the same CID. `claims` is set only on a server, and is
   * omitted if the operators are the only claimant.
   */
  | {
      readonly type: 'pin'
      readonly pin: Pin
      readonly before?: Pin
      readonly claims?: readonly Claim[]
      readonly hidden?: Hidden
    }
  /** A pin was removed. `successor` is the CID that has replaced it, and is set only on a server. */
  | {
      readonly type: 'unpin'
      readonly cid: CidString
      readonly pin: Pin
      readonly hidden?: Hidden
      readonly successor?: CidString
    }
  /**
   * Some changes could not be reported, because the state was replaced or the changes are too old. The listener must
   * resynchronize with the whole pinset.
   */
  | { readonly type: 'restored' }

/**
 * Receives a change of the pinset.
 *
 * @param index - the index of the log entry that made the change. Several changes may have the same index
 */
export type PinsetListener = (change: PinsetChange, index: number) => void
/**
 * Subscribes to the changes of the whole pinset. This also works on a client.
 *
 * @returns a function that ends the subscription
 */
export type FollowPins = (listener: PinsetListener, after: number | undefined) => Promise<() => void>

export type ReadConsistency = 'default' | 'linearizable' | 'local'

/**
 * Marks a pin as part of sharded content, which is content that is spread over several peers. A `meta-pin` is the root,
 * and a `shard-pin` is one shard. See `service/src/content/upload/sharded-uploads.ts`.
 */
export interface PinPart {
  readonly type: 'meta-pin' | 'shard-pin'
  /** Links the shards into a chain. For the root, this is the last shard. For a shard, it is the previous shard. */
  readonly reference?: CidString | undefined
}

export interface PlanCall extends AbortOptions {
  /**
   * The peer that receives the content, which is preferred among equally good holders. When a client asks a server for
   * a plan, the receiver is always that client.
   */
  readonly receiver?: PeerIdString | undefined
}

export interface PinsetRequest extends PinRequest {
  readonly part?: PinPart | undefined
}

/**
 * Says that a request comes from an upload, which is merged with the claimant's existing claim and never weakens it.
 * With `rename`, the request's name replaces the name of that claim.
 */
export type UploadMerge = 'keep-name' | 'rename'

export interface ClaimOptions extends WarnOptions {
  /**
   * The claimant whose claims the call changes. On a client, the only allowed value is `upload`.
   *
   * @default the operators
   */
  readonly claimant?: Claimant
  /** Only for the claims of the operators. */
  readonly upload?: UploadMerge | undefined
}

export interface WarnOptions extends AbortOptions {
  /** Called with a warning if the request succeeds but the content may be less safe than the caller expects. */
  readonly warn?: ((message: string, cid: CidString) => void) | undefined
}

export interface PinCall extends RemovalOptions, WarnOptions {
  /**
   * The CID of an existing pin that the new pin replaces. The old content is kept until the new pin has its copies
   * (decision 0071).
   */
  readonly replaces?: CidString | undefined
  /** The options that the request changes, as in `PinRequest`. Without this and `upload`, it replaces all options. */
  readonly stated?: PinRequest['stated']
  readonly upload?: UploadMerge | undefined
}

/**
 * The claim of one request that waits for content. It makes the holders fetch the content. It belongs to that request
 * alone, so ending it cannot remove anybody else's pin.
 */
export interface PinAttempt {
  readonly cid: CidString
  readonly id: string
  /** The options of the claim, or undefined to end it. */
  readonly options?: PinOptions | undefined
}

/** A *fence* limits how long a write may rely on the leases of its holders (decision 0100). */
export interface Fences {
  /** Returns the fence for a write that is about to be copied. Undefined until a client has received one. */
  next(call: AbortOptions): Promise<number | undefined>
  /** Returns the last fence that the cluster had passed when this peer's latest write committed, or a later one. */
  passed(call: AbortOptions): Promise<number>
  /** Gives the writes with this fence a moment to commit, and then makes the cluster pass it. */
  pass(fence: number, call: AbortOptions): Promise<void>
}

/**
 * Reads and changes the pinset of the cluster. The implementation for a server is
 * `service/src/pins/requests/local-pins.ts`.
 */
export interface Pins extends PinsetReader {
  readonly fences?: Fences | undefined
  /**
   * Validates, allocates and commits a pin. Resolves with the pin once reads on this node reflect it.
   *
   * @throws {BadRequestError} if the options exceed `pinLimits`
   */
  pin(cid: CidString, options: PinOptions, call?: PinCall): Promise<Pin>
  /**
   * Like `pin`, for a CID that is neither pinned nor in the trash. It never changes an existing pin, even one that this
   * node has not heard of yet. If it resolves to undefined, the CID was not new, and the caller must use `pin`.
   */
  pinIfNew?(cid: CidString, options: PinOptions, call?: AbortOptions): Promise<Pin | undefined>
  /**
   * Makes, renews or ends the claim of an attempt.
   *
   * @returns false if no claim was made, because the operators' pin already asks for the content, or because the
   *   cluster lacks the feature level
   */
  attempt?(attempt: PinAttempt, call?: AbortOptions): Promise<boolean>
  /**
   * Returns a pin as the API shows it. Unlike `get`, it leaves out the options of superseded claims, and returns
   * undefined for a pin that is {@link Hidden}.
   */
  listed(cid: CidString): Promise<Pin | undefined>
  isHidden(cid: CidString): Promise<boolean>
  /**
   * Yields, in batches, the replaced pins that are kept until their replacements have their copies. There are usually
   * none.
   */
  replacements(call?: AbortOptions): AsyncIterable<readonly Replacement[]>
  /**
   * Like `pin`, but for many pins, which are combined into a few commits.
   *
   * @returns for each request in order, undefined if it was pinned, or the error with which it was refused
   * @throws {ConsensusUnavailableError} if a commit fails. Some of the requests may have been pinned by then
   */
  pinMany(requests: readonly PinsetRequest[], call?: ClaimOptions): Promise<readonly (Error | undefined)[]>
  /**
   * Searches the pins by name and metadata. The `statuses` filter is ignored, because only each peer's pin tracker
   * knows the status of its copies.
   */
  scan(query: PinSearch, call?: AbortOptions): Promise<PinPage>
  /**
   * Validates pin options and chooses the allocations for content that has not been uploaded yet. Nothing is committed,
   * and the CID of the returned pin is empty.
   */
  plan(options: PinOptions, call?: PlanCall): Promise<Pin>
  /** Returns the claims on a CID. */
  claims(cid: CidString, call?: AbortOptions): Promise<PinClaims>
  /** Whether strangers may be asked for a block, because it is certain that it is no private content of the cluster. */
  mayReveal(cid: CidString, call?: AbortOptions): Promise<boolean>
  /** Whether the cluster has ever had private content. Only a server can tell. */
  hasPrivateContent?(): boolean
  /**
   * Removes the claim of `call.claimant` on a CID, or all claims if no claimant is given.
   *
   * @returns the pin as it was before the removal
   * @throws {PinNotFoundError} if the CID is not pinned
   * @throws {ApiError} `pin-protected` if the pin is protected
   */
  unpin(cid: CidString, call?: RemovalOptions & ClaimOptions): Promise<Pin>
  /**
   * Protects a pin against removal, or removes that protection.
   *
   * @returns the updated pin
   * @throws {PinNotFoundError} if the CID is not pinned
   */
  protect(cid: CidString, isProtected: boolean, call?: AbortOptions): Promise<Pin>
  /**
   * Gives a sharded root the pinned shards that end with `to`, and releases its old shards. No claim on the root
   * changes. If the root was removed, or its last shard is not `from` any more, the new shards are released instead.
   */
  switchShards(cid: CidString, from: CidString | undefined, to: CidString, call?: AbortOptions): Promise<void>
  /**
   * Brings this node's view of the pinset up to date, as far as `consistency` requires, before further reads.
   *
   * @returns true if those reads may be stale because there is no quorum
   * @throws {ConsensusUnavailableError} if `consistency` is `linearizable` and there is no quorum
   */
  refresh(consistency: ReadConsistency, call?: AbortOptions): Promise<boolean>
  /**
   * Resolves once the listeners of `follow` have received every change that was committed before this call.
   *
   * @throws {ConsensusUnavailableError} if there is no quorum
   */
  allFollowed(call?: AbortOptions): Promise<void>
  /**
   * Calls `listener` with every change of the pinset, in order. It starts after the log index `after`, or with the next
   * change if `after` is omitted.
   *
   * @returns a function that ends the subscription
   */
  follow(listener: PinsetListener, after?: number): () => void
}

export interface ListOptions extends AbortOptions {
  /**
   * If true, {@link Hidden} pins are included. Mirrors in other datacenters use this, because they must keep those pins
   * too.
   */
  readonly withHidden?: boolean | undefined
}

/**
 * The operations on pins and on the status of their copies that the HTTP endpoints call. Implemented in
 * `service/src/api/operations/pins.ts`.
 */
export interface PinsApi {
  /** Validates, allocates and commits a pin, and returns it. */
  pin(cid: CidString, options: PinOptions, call?: PinCall): Promise<Pin>
  /**
   * Pins the CIDs of a bulk request while its lines are still arriving. Yields the results in the order of the lines.
   */
  pinMany(lines: AsyncIterable<readonly PinLine[]>, call?: AbortOptions): AsyncIterable<readonly PinAnswer[]>
  /**
   * Makes the holders fetch content until the result is disposed of (see {@link PinAttempt}). If the result is
   * undefined, as it is for an owner, only a pin does that.
   */
  attempt?(cid: CidString, options: PinOptions, call?: AbortOptions): Promise<AsyncDisposable | undefined>
  pinPath(path: string, options: PinOptions, call?: PinCall): Promise<Pin>
  unpin(cid: CidString, call?: RemovalOptions): Promise<Pin>
  unpinPath(path: string, call?: RemovalOptions): Promise<Pin>
  protect(cid: CidString, isProtected: boolean, call?: WarnOptions): Promise<Pin>
  allocation(cid: CidString, consistency: ReadConsistency, call?: ListOptions): Promise<{ pin: Pin; stale: boolean }>
  allocations(consistency: ReadConsistency, call?: ListOptions): AsyncIterable<Pin>
  replacements(call?: AbortOptions): AsyncIterable<readonly Replacement[]>
  claims(cid: CidString, call?: AbortOptions): Promise<PinClaims>
  searchPins(query: PinSearch, call?: AbortOptions): Promise<PinPage>
  status(cid: CidString, options: { local: boolean }, call?: AbortOptions): Promise<GlobalPinInfo>
  /** Yields the status of all pins. The results come in batches, because the list can be long. */
  statusAll(
    options: { local: boolean; filter: ReadonlySet<TrackerStatus> | undefined },
    call?: AbortOptions
  ): AsyncIterable<readonly GlobalPinInfo[]>
  /**
   * Returns for each peer how many of its copies have each status. A peer that does not respond has an error instead of
   * counts.
   */
  statusCount(options: { local: boolean }, call?: AbortOptions): Promise<GlobalStatusCount>
  recover(cid: CidString, options: { local: boolean }, call?: AbortOptions): Promise<GlobalPinInfo>
  recoverAll(options: { local: boolean }, call?: AbortOptions): AsyncIterable<GlobalPinInfo>
}

/**
 * Reports how much space the pins use. On a storing member, calls throw the {@link ApiError} `forbidden`. Implemented
 * in `service/src/api/operations/sizes.ts`.
 */
export interface SizesApi {
  /**
   * Yields pins with their sizes, in batches. They come in the order of `query.cids` if it is given, and otherwise in
   * the order of the pinset.
   */
  list(query: SizesQuery, call?: AbortOptions): AsyncIterable<readonly SizedPin[]>
  largest(limit: number, call?: LargestCall): Promise<LargestPins>
}

export interface LargestCall extends AbortOptions {
  /** Selects the pins to rank. @default all pins */
  readonly includes?: (pin: Pin) => boolean
}

/** One line of a bulk pin request. `request` is the parsed request, or the error if the line could not be parsed. */
export interface PinLine {
  readonly line: number
  readonly request: PinRequest | Error
}

export interface RemovalOptions extends AbortOptions {
  /** Who is removing the pin. This text is recorded in the trash, so it must never contain a secret. */
  readonly by?: string | undefined
}
