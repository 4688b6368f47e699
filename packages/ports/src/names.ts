/**
 * Interfaces for IPNS names. `Names` resolves any name, and `OwnNames` manages the names whose keys the cluster stores
 * (decision 0053). Both are implemented in `service/src/features/names/`.
 */

import type { AbortOptions } from '@quorate/base'
import type {
  CidString,
  ContentPath,
  NameAnnouncement,
  NameContent,
  NameValue,
  NewKey,
  PeerIdString,
  RecordTimes
} from '@quorate/client/api'

export interface ResolveOptions extends AbortOptions {
  /**
   * If true, the name is looked up again, and the call fails instead of falling back to a cached result.
   *
   * @default false
   */
  readonly isFresh?: boolean
  /** If true, only the IPNS records that this peer already has are used. @default false */
  readonly isLocal?: boolean
  /**
   * Called by `resolve` before it looks up each name in a chain of names, with that name and the path segments after
   * it. It may throw to stop the resolution.
   */
  readonly onName?: (path: ContentPath) => void
}

/** The result of resolving a name, which points to `/ipfs/<root>/<segments>`. */
export interface ResolvedName {
  readonly root: CidString
  readonly segments: readonly string[]
  /** The sequence number of each IPNS record that was used, by IPNS key. */
  readonly sequences?: ReadonlyMap<PeerIdString, bigint>
  /** How much longer this result may be cached. */
  readonly ttlMs: number
}

/** An IPNS record that was verified. */
export interface NameRecord {
  readonly bytes: Uint8Array
  readonly value: string
  readonly sequence: bigint
  /** The TTL that is written in the record. It may extend beyond `expiresAtMs`. */
  readonly ttlMs: number
  readonly expiresAtMs: number
}

/**
 * Resolves the IPNS keys and DNSLink domains below `/ipns/`. Implemented in `service/src/features/names/resolve/`.
 * Calls reject with an `ApiError`:
 *
 * - `bad-request` if the name is invalid
 * - `content-not-found` if the name has no record
 * - `ipfs-timeout` if the lookup failed
 * - `rate-limited` if too many lookups are running
 */
export interface Names {
  /** Resolves an IPNS key or a domain to content, following any chain of other names. */
  resolve(name: string, options?: ResolveOptions): Promise<ResolvedName>
  /** Resolves an IPNS key or a domain by one step. The result may be another name. */
  target(name: string, options?: ResolveOptions): Promise<ContentPath>
  /** Returns the newest IPNS record for a key. */
  record(key: string, options?: ResolveOptions): Promise<NameRecord>
  /**
   * Verifies an IPNS record and keeps it in memory until it expires. Unless the IPFS node is private, it also publishes
   * the record to the network.
   */
  put(key: string, bytes: Uint8Array, options?: AbortOptions): Promise<void>
}

export type KeyType = 'ed25519' | 'rsa' | 'secp256k1'
/** The formats of `ipfs key export`. */
export type KeyFormat = 'libp2p-protobuf-cleartext' | 'pem-pkcs8-cleartext'

/** One of the cluster's own IPNS names, without its private key. */
export interface OwnName {
  readonly label: string
  /** The ID of the name in base58, such as `12D3KooW…`. */
  readonly id: PeerIdString
  /** The ID in base36, such as `k51…`. This is the form that is written after `/ipns/`. */
  readonly name: string
  readonly keyType: KeyType
  readonly createdMs: number
  /** The log index of the last change to the name. */
  readonly revision: number
  /** The current value of the name. Undefined if nothing has been published yet. */
  readonly published?: NameValue | undefined
  /** Set by `publish` if it has made private content public. */
  readonly warning?: string
}

/** The leader's progress in announcing a name's newest record to the IPFS network. */
export type Announcement = NameAnnouncement

export interface ListedName extends OwnName {
  /** The state of the announcement. Undefined if nothing has been published yet. */
  readonly announcement?: Announcement | undefined
  /**
   * Whether the cluster keeps the content that the name points to. Set only if the name has a value and the list was
   * requested with `withContent`.
   */
  readonly content?: NameContent | undefined
}

export interface ListNamesOptions extends AbortOptions {
  /**
   * If true, the list also says whether the cluster keeps the content of each name. Only the wrapper in
   * `service/src/features/names/own/guard.ts` implements this option.
   *
   * @default false
   */
  readonly withContent?: boolean
}

export type CreateNameOptions = NewKey & AbortOptions

export interface PublishOptions extends RecordTimes, AbortOptions {
  /**
   * If true, a TTL or lifetime that is inherited from the previous record is capped at `LONGEST_MS` (`name-rules.ts`).
   * It is set for callers that are not admins.
   */
  readonly isLimited?: boolean | undefined
  /**
   * Makes the change conditional: it fails with `name-changed` unless the name currently has this value or already has
   * the new value. An empty string requires that the name has no value yet.
   */
  readonly ifValue?: string | undefined
}

/** A name with its private key, as it is saved in a backup. */
export interface SavedName {
  readonly label: string
  /** The private key, in the format `libp2p-protobuf-cleartext`. */
  readonly key: Uint8Array
  /** The highest known sequence number of the name's records. */
  readonly sequence: bigint
  readonly published?: Pick<NameValue, 'value' | 'ttlMs' | 'lifetimeMs'> | undefined
}

/**
 * Manages the IPNS names whose private keys the cluster stores. The parameter `which` is a label, or an IPNS name in
 * any of its encodings. A call that changes a name returns only once lookups on this peer reflect the change.
 *
 * Calls reject with the `ApiError` `name-not-found`, `name-exists`, `name-changed` or `bad-request`.
 */
export interface OwnNames {
  /** Lists the names, sorted by label. Without a quorum, it returns one server's possibly stale list. */
  list(options?: ListNamesOptions): Promise<readonly ListedName[]>
  get(which: string, options?: AbortOptions): Promise<OwnName>
  create(label: string, options?: CreateNameOptions): Promise<OwnName>
  /**
   * Points a name at a new value. This does not pin the content. The leader announces the new record in the background.
   *
   * @param value - a CID or a content path
   */
  publish(which: string, value: string, options?: PublishOptions): Promise<OwnName>
  rename(which: string, label: string, options?: AbortOptions): Promise<OwnName>
  /**
   * Deletes a name and its private key.
   *
   * @returns the name as it was before the deletion
   */
  remove(which: string, options?: AbortOptions): Promise<OwnName>
  /**
   * Creates a name from an existing private key, whose format is detected automatically. If the IPFS network has a
   * record for the key, the name starts with that record's value. Importing the same key under the same label again is
   * not an error.
   */
  importKey(label: string, key: Uint8Array, options?: AbortOptions): Promise<OwnName>
  exportKey(which: string, format: KeyFormat, options?: AbortOptions): Promise<Uint8Array>
  /** Signs a message, as `ipfs key sign` does. The signature cannot be used for an IPNS record. */
  sign(which: string, message: Uint8Array, options?: AbortOptions): Promise<Uint8Array>
  /** Returns the name's public key in libp2p's protobuf encoding. */
  publicKey(which: string, options?: AbortOptions): Promise<Uint8Array>
  /** Returns all names with their private keys, for a backup. This needs a quorum. */
  saved(options?: AbortOptions): Promise<readonly SavedName[]>
  /**
   * Recreates a name from a backup, with a higher sequence number than the saved one. Returns `present` and changes
   * nothing if the cluster already has the key.
   */
  restore(saved: SavedName, options?: AbortOptions): Promise<'restored' | 'present'>
}
