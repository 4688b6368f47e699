/** IPNS names: those that a peer resolves, and the cluster's own (`names/own/`, decision 0053). */

import type { AbortOptions } from '@quorate/base'
import type { CidString, ContentPath, NameContent, NameValue, PeerIdString } from '@quorate/client/api'

export interface ResolveOptions extends AbortOptions {
  /** Looks the name up again, and fails instead of using an old answer. @default false */
  readonly isFresh?: boolean
  /** Uses only the IPNS records that this peer has. @default false */
  readonly isLocal?: boolean
  /** `resolve` calls it before it looks up each name on the way, with the segments that follow that name. It may throw. */
  readonly onName?: (path: ContentPath) => void
}

/** A name stands for `/ipfs/<root>/<segments>`. */
export interface ResolvedName {
  readonly root: CidString
  readonly segments: readonly string[]
  /** The sequence number of each IPNS record on the way, by key. */
  readonly sequences?: ReadonlyMap<PeerIdString, bigint>
  /** How much longer the answer may be cached. */
  readonly ttlMs: number
}

/** An IPNS record that was verified. */
export interface NameRecord {
  readonly bytes: Uint8Array
  readonly value: string
  readonly sequence: bigint
  /** As the record states it. It may reach beyond `expiresAtMs`. */
  readonly ttlMs: number
  readonly expiresAtMs: number
}

/**
 * The names below `/ipns/` (`names/resolve/`). Calls reject with an `ApiError`: `bad-request` for an invalid name, `content-not-found` if it has no
 * record, `ipfs-timeout` if the lookup failed, and `rate-limited` if too many names are being looked up.
 */
export interface Names {
  /** Follows a key or a domain, also through other names. */
  resolve(name: string, options?: ResolveOptions): Promise<ResolvedName>
  /** What a key or a domain points to, which may be another name. */
  target(name: string, options?: ResolveOptions): Promise<ContentPath>
  /** The newest record of a key. */
  record(key: string, options?: ResolveOptions): Promise<NameRecord>
  /** Verifies a record, and keeps it in memory until it expires. A node that is not private also publishes it. */
  put(key: string, bytes: Uint8Array, options?: AbortOptions): Promise<void>
}

export type KeyType = 'ed25519' | 'rsa' | 'secp256k1'
/** The formats of `ipfs key export`. */
export type KeyFormat = 'libp2p-protobuf-cleartext' | 'pem-pkcs8-cleartext'

/** A name without its key. */
export interface OwnName {
  readonly label: string
  /** In base58, like `12D3KooW…`. */
  readonly id: PeerIdString
  /** The same in base36, like `k51…`, as it is written after `/ipns/`. */
  readonly name: string
  readonly keyType: KeyType
  readonly createdMs: number
  /** The log index of its last change. */
  readonly revision: number
  /** Undefined until it has a value. */
  readonly published?: NameValue | undefined
}

/** What the leader has done with the newest record. */
export interface Announcement {
  /** `private`: the leader has a private node, so only the members resolve the name. `unknown`: the leader does not answer. */
  readonly state: 'announced' | 'pending' | 'failing' | 'private' | 'unknown'
  /** When the network last took it. */
  readonly announcedMs?: number | undefined
  readonly error?: string | undefined
}

export interface ListedName extends OwnName {
  /** Undefined until it has a value. */
  readonly announcement?: Announcement | undefined
  /** Only if it has a value, and the list was asked for it. */
  readonly content?: NameContent | undefined
}

export interface ListNamesOptions extends AbortOptions {
  /** Also checks whether the cluster keeps the content of each name. Only `features/names/own/guard.ts` does this. @default false */
  readonly withContent?: boolean
}

export interface CreateNameOptions extends AbortOptions {
  /** @default ed25519 */
  readonly keyType?: 'ed25519' | 'rsa' | undefined
  /** Of an RSA key: 2048, 3072 or 4096. @default 2048 */
  readonly bits?: number | undefined
}

export interface PublishOptions extends AbortOptions {
  /** @default that of the last record, or one minute */
  readonly ttlMs?: number | undefined
  /** @default that of the last record, or 48 hours */
  readonly lifetimeMs?: number | undefined
  /** The times of the last record are taken over only up to `LONGEST_MS` of `state/stored-name.ts`. For callers that are not admins. */
  readonly isLimited?: boolean | undefined
  /** Fails with `name-changed` unless the name has this value, or already the new one. The empty string: no value. */
  readonly ifValue?: string | undefined
}

/** A name with its key, for a backup. */
export interface SavedName {
  readonly label: string
  /** In the format `libp2p-protobuf-cleartext`. */
  readonly key: Uint8Array
  /** The highest sequence number that is known. */
  readonly sequence: bigint
  readonly published?: Pick<NameValue, 'value' | 'ttlMs' | 'lifetimeMs'> | undefined
}

/**
 * The names whose keys the cluster has. `which` is a label, or a name in any of its forms. Calls reject with an `ApiError`: `name-not-found`,
 * `name-exists`, `name-changed`, `bad-request`, or `not-ready` while a server is too old. A change resolves once this peer resolves the name accordingly.
 */
export interface OwnNames {
  /** Sorted by label. Without a quorum, what a server has. */
  list(options?: ListNamesOptions): Promise<readonly ListedName[]>
  get(which: string, options?: AbortOptions): Promise<OwnName>
  create(label: string, options?: CreateNameOptions): Promise<OwnName>
  /** Pins nothing. The leader announces the record afterwards. @param value - a CID or a path */
  publish(which: string, value: string, options?: PublishOptions): Promise<OwnName>
  rename(which: string, label: string, options?: AbortOptions): Promise<OwnName>
  /** Deletes the key. @returns the name as it was */
  remove(which: string, options?: AbortOptions): Promise<OwnName>
  /** Recognises the format. If the network has a record of the key, the name keeps its value. The same key with the same label is no error. */
  importKey(label: string, key: Uint8Array, options?: AbortOptions): Promise<OwnName>
  exportKey(which: string, format: KeyFormat, options?: AbortOptions): Promise<Uint8Array>
  /** Signs a message as `ipfs key sign` does. The signature is not valid for a record. */
  sign(which: string, message: Uint8Array, options?: AbortOptions): Promise<Uint8Array>
  /** As a protobuf of libp2p. */
  publicKey(which: string, options?: AbortOptions): Promise<Uint8Array>
  /** All names with their keys. Needs a quorum. */
  saved(options?: AbortOptions): Promise<readonly SavedName[]>
  /** Creates a name of a backup, with a higher sequence number. `present`: the cluster has the key, and nothing is changed. */
  restore(saved: SavedName, options?: AbortOptions): Promise<'restored' | 'present'>
}
