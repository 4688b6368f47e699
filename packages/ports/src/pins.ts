/** The pinset: how it is read, followed and changed. */

import type { AbortOptions } from '@quorate/base'
import type {
  CidString,
  GlobalPinInfo,
  GlobalStatusCount,
  LargestPins,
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
  /** In the order of the CIDs' bytes, from a consistent view. */
  list(options?: AbortOptions): AsyncIterable<Pin>
  count(): number
}

/** A pin as it is stored (`state/pin-codec.ts`). */
export interface PinRecord {
  /** The hex of the CID's bytes. Lists are sorted by it. */
  readonly id: string
  readonly record: Uint8Array
}

/** For the tracker, which reads long lists without decoding each pin. */
export interface PinRecordReader extends PinsetReader {
  /** The same as `list`, many pins at a time. */
  pages(options?: PageOptions): AsyncIterable<readonly PinRecord[]>
}

export interface PageOptions extends AbortOptions {
  /** Only what follows this ID. */
  readonly after?: string | undefined
}

/** The whole pinset at one moment. Its user must close it. */
export interface PinsetView {
  /** The log index of the last change in it. */
  readonly index: number
  pages(options?: PageOptions): AsyncIterable<readonly PinRecord[]>
  close(): Promise<void>
}

/** The pinset as the log has made it on a server. Peers compare theirs by the log index. */
export interface ReplicatedPinset {
  view(): Promise<PinsetView>
  /** Whether this node has made all changes up to `index`. Waits for a moment if it has not. */
  reaches(index: number, options?: AbortOptions): Promise<boolean>
}

/**
 * Who needs a CID (`state/claims.ts`). After the colon is the hash of the ID of a series, the name of a datacenter, the CID of a sharded root, the CID that
 * replaces this one, or the name of an owner. The name of an owner is followed by `/upload`, `/trash`, `/series:<hash>` or `/superseded:<CID>`, unless it is
 * the owner's own pin.
 */
export type Claimant = 'operators' | 'upload' | `${'series' | 'mirror' | 'root' | 'superseded' | 'owner'}:${string}`

export interface Claim {
  readonly claimant: Claimant
  /** The pin as it would be if this were the only claim. */
  readonly pin: Pin
}

/**
 * A pin that has only superseded claims is hidden: the peers keep and repair it, but the API does not list it. `now`: this change hides the pin.
 * `already`: it was hidden before the change, and is still hidden or gone afterwards.
 */
export type Hidden = 'now' | 'already'

export type PinsetChange =
  /** `before`: the pin of the same CID that it replaces. `claims`: on a server, unless only the operators have one. */
  | {
      readonly type: 'pin'
      readonly pin: Pin
      readonly before?: Pin
      readonly claims?: readonly Claim[]
      readonly hidden?: Hidden
    }
  /** `successor`: on a server, the CID that has replaced the pin. */
  | {
      readonly type: 'unpin'
      readonly cid: CidString
      readonly pin: Pin
      readonly hidden?: Hidden
      readonly successor?: CidString
    }
  /** Changes are missing before this point, because the state was replaced or too much time has passed: compare everything. */
  | { readonly type: 'restored' }

/** @param index - of the log entry that made the change; several changes may share one */
export type PinsetListener = (change: PinsetChange, index: number) => void
/** Follows the whole pinset, also on a client. @returns stops the calls */
export type FollowPins = (listener: PinsetListener, after: number | undefined) => Promise<() => void>

export type ReadConsistency = 'default' | 'linearizable' | 'local'

/** Makes a pin the root or a shard of content that is spread over several peers (`content/upload/sharded-uploads.ts`). */
export interface PinPart {
  readonly type: 'meta-pin' | 'shard-pin'
  /** The last shard of a root, or the previous one of a shard. */
  readonly reference?: CidString | undefined
}

export interface PinsetRequest extends PinRequest {
  readonly part?: PinPart | undefined
}

export interface ClaimOptions extends WarnOptions {
  /** Whose claims the call changes. A client can only name `upload`. @default the operators */
  readonly claimant?: Claimant
}

export interface WarnOptions extends AbortOptions {
  /** Is told when a request succeeds, but may keep the content less safely than the caller expects. */
  readonly warn?: ((message: string, cid: CidString) => void) | undefined
}

export interface PinCall extends RemovalOptions, WarnOptions {
  /** Another pin, which this one replaces. Its content is kept until this one has its copies (decision 0071). */
  readonly replaces?: CidString | undefined
}

/** Reads and changes the pinset of the cluster. `pins/requests/local-pins.ts` is the one of a server. */
export interface Pins extends PinsetReader {
  /** Validates, allocates and commits. Resolves with the pin once this node can read it. @throws {BadRequestError} beyond `pinLimits` */
  pin(cid: CidString, options: PinOptions, call?: PinCall): Promise<Pin>
  /** The same as `get`, but without the options of superseded claims, and undefined for a pin that is {@link Hidden}. */
  listed(cid: CidString): Promise<Pin | undefined>
  isHidden(cid: CidString): Promise<boolean>
  /** The superseded claims, many at a time. There are usually none. */
  replacements(call?: AbortOptions): AsyncIterable<readonly Replacement[]>
  /**
   * Does the same for many pins, in a few commits.
   *
   * @returns why each request was refused, in their order; undefined for each that is pinned
   * @throws {ConsensusUnavailableError} when a commit fails; some of the requests may be pinned then
   */
  pinMany(requests: readonly PinsetRequest[], call?: ClaimOptions): Promise<readonly (Error | undefined)[]>
  /** Finds pins by name and metadata. `statuses` is ignored, because only the trackers know them. */
  scan(query: PinSearch, call?: AbortOptions): Promise<PinPage>
  /** Validates and allocates a pin of content that is not there yet. Commits nothing; the CID is empty. */
  plan(options: PinOptions, call?: AbortOptions): Promise<Pin>
  /** Who needs a CID. */
  claims(cid: CidString, call?: AbortOptions): Promise<PinClaims>
  /** Ends the claim of `claimant`, or else all. @returns the pin as it was. @throws {PinNotFoundError} @throws {ApiError} `pin-protected` */
  unpin(cid: CidString, call?: RemovalOptions & ClaimOptions): Promise<Pin>
  /** Protects a pin against removal, or removes the protection. @returns the pin. @throws {PinNotFoundError} */
  protect(cid: CidString, isProtected: boolean, call?: AbortOptions): Promise<Pin>
  /**
   * Makes sure that the following reads are up to date.
   *
   * @returns true if they may be stale, because there is no quorum
   * @throws {ConsensusUnavailableError} when `linearizable` was asked for and there is no quorum
   */
  refresh(consistency: ReadConsistency, call?: AbortOptions): Promise<boolean>
  /** Resolves once `follow` has told of every change that was committed before the call. @throws {ConsensusUnavailableError} if there is no quorum */
  allFollowed(call?: AbortOptions): Promise<void>
  /**
   * Calls `listener` with every change of the pinset, in order, from now on or after the log index `after`.
   *
   * @returns stops the calls
   */
  follow(listener: PinsetListener, after?: number): () => void
}

export interface ListOptions extends AbortOptions {
  /** For mirrors, which must keep the {@link Hidden} pins too. */
  readonly withHidden?: boolean | undefined
}

/** The pinset and the status of its copies (`api/operations/pins.ts`). */
export interface PinsApi {
  /** Validates, allocates and commits. Returns the pin. */
  pin(cid: CidString, options: PinOptions, call?: PinCall): Promise<Pin>
  /** Pins many CIDs while their lines arrive. Yields the answers in the order of the lines. */
  pinMany(lines: AsyncIterable<readonly PinLine[]>, call?: AbortOptions): AsyncIterable<readonly PinAnswer[]>
  pinPath(path: string, options: PinOptions, call?: WarnOptions): Promise<Pin>
  unpin(cid: CidString, call?: RemovalOptions): Promise<Pin>
  unpinPath(path: string, call?: RemovalOptions): Promise<Pin>
  protect(cid: CidString, isProtected: boolean, call?: WarnOptions): Promise<Pin>
  allocation(cid: CidString, consistency: ReadConsistency, call?: ListOptions): Promise<{ pin: Pin; stale: boolean }>
  allocations(consistency: ReadConsistency, call?: ListOptions): AsyncIterable<Pin>
  replacements(call?: AbortOptions): AsyncIterable<readonly Replacement[]>
  claims(cid: CidString, call?: AbortOptions): Promise<PinClaims>
  searchPins(query: PinSearch, call?: AbortOptions): Promise<PinPage>
  status(cid: CidString, options: { local: boolean }, call?: AbortOptions): Promise<GlobalPinInfo>
  /** Yields many at a time, because a list can be long. */
  statusAll(
    options: { local: boolean; filter: ReadonlySet<TrackerStatus> | undefined },
    call?: AbortOptions
  ): AsyncIterable<readonly GlobalPinInfo[]>
  /** How many copies are in which state. A peer that does not answer has an error instead. */
  statusCount(options: { local: boolean }, call?: AbortOptions): Promise<GlobalStatusCount>
  recover(cid: CidString, options: { local: boolean }, call?: AbortOptions): Promise<GlobalPinInfo>
  recoverAll(options: { local: boolean }, call?: AbortOptions): AsyncIterable<GlobalPinInfo>
}

/** What takes the space (`api/operations/sizes.ts`). A member that only stores throws the {@link ApiError} `forbidden`. */
export interface SizesApi {
  /** Yields many at a time, in the order of the pinset or of `cids`. */
  list(query: SizesQuery, call?: AbortOptions): AsyncIterable<readonly SizedPin[]>
  largest(limit: number, call?: AbortOptions): Promise<LargestPins>
}

/** A line of a bulk request: what to pin, or why it cannot be read. */
export interface PinLine {
  readonly line: number
  readonly request: PinRequest | Error
}

export interface RemovalOptions extends AbortOptions {
  /** Who removes the pin, for the trash. Never a secret. */
  readonly by?: string | undefined
}
