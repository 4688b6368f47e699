/**
 * The interfaces through which this package reaches the outside: the target that stores the backup files, the cluster
 * that is backed up, and the cluster that is restored into.
 */

import type { ClusterPolicy, PolicyRules, SavedStamp } from '@quorate/client/api'
import type { CID } from 'multiformats/cid'

/** One file in the listing of a target. */
export interface TargetEntry {
  /** The path within the target, with `/` as the separator. */
  readonly path: string
  /** The stored size. In an encrypted target, this is larger than the content. */
  readonly bytes: number
  /** The modification time, according to the target's clock. */
  readonly modifiedMs: number
}

/**
 * A folder or a bucket that stores backups. Its files are small enough to fit in memory, and are always written as a
 * whole. Error messages name the target, the file and the cause.
 */
export interface Target extends AsyncDisposable {
  /** The name of the target, for use in messages. It contains no secret. */
  readonly name: string
  /**
   * Whether the files are encrypted. The private keys of IPNS names are saved only in an encrypted target.
   *
   * @default false
   */
  readonly isEncrypted?: boolean
  /**
   * Writes a file atomically. Once the promise resolves, the file survives a power failure, and the caller may reuse
   * the memory of `parts`.
   */
  put(path: string, parts: readonly Uint8Array[], signal: AbortSignal): Promise<void>
  /**
   * Reads a file, or returns undefined if it does not exist. The caller may modify the returned bytes. An error with
   * the code `damaged` means that the file exists but its content is invalid.
   *
   * @param buffer - memory that the target may use for the result instead of allocating one
   */
  get(path: string, signal: AbortSignal, buffer?: Buffer): Promise<Uint8Array | undefined>
  /**
   * Lists all files below a folder such as `locks`, in any order. The folder `''` stands for the whole target. The
   * listing includes every file whose `put` has resolved.
   */
  list(folder: string, signal: AbortSignal): AsyncIterable<TargetEntry>
  /** Deletes a file. Succeeds even if the file does not exist. */
  delete(path: string, signal: AbortSignal): Promise<void>
  /** Returns the size that `list` reports for a file with `contentBytes` bytes of content. @default `contentBytes` */
  storedBytes?(contentBytes: number): number
  /**
   * Writes a file with a stored size of 0 bytes, which succeeds on most targets even when they are full. `get` may
   * report such a file as damaged.
   *
   * @default `put` without parts
   */
  putEmpty?(path: string, signal: AbortSignal): Promise<void>
  /**
   * Deletes temporary data from interrupted writes, which `list` does not show. This may cause a large concurrent `put`
   * to fail.
   *
   * @returns the number of bytes freed
   */
  deleteLeftovers?(signal: AbortSignal): Promise<number>
  /**
   * Returns whether deleted files are only hidden and still take up space, as in a versioned bucket. Returns undefined
   * if the target does not reveal this. If a target lacks this method, deleting a file frees its space.
   *
   * Call it after deleting files, because the responses to deletions can also provide the answer. It writes nothing,
   * and fails only if it is aborted.
   */
  hidesDeleted?(signal: AbortSignal): Promise<boolean | undefined>
}

export interface Block {
  readonly cid: CID
  readonly bytes: Uint8Array
}

/** A snapshot of the pinset at one index of the cluster's log. */
export interface PinsetSnapshot extends AsyncDisposable {
  readonly cluster: string
  readonly index: number
  readonly count: number
  /** Two snapshots with the same version have the same pins. */
  readonly version: string
  /** The rules of the cluster's policy. */
  readonly policy?: PolicyRules | undefined
  /**
   * Yields the pins in batches, each pin as a line of `state export` without the line feed. An owner's pin has a line
   * of its own, with the field `owner`. The lines can be read only once.
   */
  lines(): AsyncIterable<readonly string[]>
}

/**
 * The optional kinds of data that a backup can contain besides pins and content. The data is stored as the JSON that
 * the cluster returns.
 */
export type ExtraKind = 'names' | 'services' | 'tokens'

export interface BackupSource {
  pinset(signal: AbortSignal): Promise<PinsetSnapshot>
  /**
   * Fetches blocks from whichever peers have them. Yields one result per CID, in any order. `bytes` is undefined if the
   * cluster does not have the block. The bytes are not verified, and the caller may modify or free them.
   */
  blocks(cids: readonly CID[], signal: AbortSignal): AsyncIterable<{ cid: CID; bytes: Uint8Array | undefined }>
  extra(kind: ExtraKind, signal: AbortSignal): Promise<unknown>
  /** Returns the number of the cluster's own IPNS names. */
  nameCount?(signal: AbortSignal): Promise<number>
  /** Returns the number of registered services and checks, even if `extra` refuses to send them. */
  serviceCount?(signal: AbortSignal): Promise<number>
  /**
   * Returns one JSON value for each owner, and one for each of their pending pins, whose content has not been fetched
   * yet.
   */
  owners?(signal: AbortSignal): Promise<readonly unknown[]>
  /**
   * Returns one JSON value for each series of versions and for each followed name, plus the values that list the denied
   * content.
   */
  series?(signal: AbortSignal): Promise<readonly unknown[]>
}

export type PinOutcome = 'restored' | 'present' | { readonly refused: string }

export interface RestorePinsOptions {
  /** If true, pins with missing blocks are pinned too, and the call does not wait for their copies. */
  readonly allowIncomplete?: boolean
  /** If true, the links of shares are turned on again. */
  readonly withShares?: boolean
  /** Called for each share whose content is restored, but whose link stays off. */
  readonly onLinkOff?: () => void
  /** Called for each pin that is restored with a limitation, such as fewer copies than it asks for. */
  readonly onNote?: (note: string) => void
  /**
   * The destination may call this with the bytes of a block that it has finished using, so that the memory can be
   * reused.
   */
  readonly onUnused?: (bytes: Uint8Array) => void
}

export interface RestoreDestination {
  /**
   * Returns whether an error thrown by `restore` could mean that a block does not match its CID. If the destination
   * lacks this method, the caller verifies every block before sending it.
   */
  mayBeDamage?(error: unknown): boolean
  /**
   * Called before private pins are restored. A destination without this method keeps every pin's privacy.
   *
   * @returns why the cluster cannot keep pins private, if it cannot
   */
  preparePrivacy?(signal: AbortSignal): Promise<string | undefined>
  /** Publishes each given pin that an earlier restore has made private, and returns their number. */
  publish?(pins: readonly SavedStamp[], signal: AbortSignal): Promise<number>
  /** Returns, for each line, whether the cluster has both that pin and its content. */
  has(lines: readonly string[], signal: AbortSignal): Promise<readonly boolean[]>
  /**
   * Verifies and stores the blocks, and then creates the pins with new allocations. The blocks are protected from
   * garbage collection until the pins have their copies. A pin that already exists keeps its options and receives any
   * content that it is missing.
   *
   * @param blocks - all blocks that the pins need, in any order
   */
  restore(
    lines: readonly string[],
    blocks: AsyncIterable<Block>,
    signal: AbortSignal,
    options?: RestorePinsOptions
  ): Promise<readonly PinOutcome[]>
  /** Returns whether the cluster has no pin and no files. */
  isEmpty(signal: AbortSignal): Promise<boolean>
  /** Counts the saved names, services or tokens that the cluster does not have. */
  countLacking(kind: ExtraKind, value: unknown, signal: AbortSignal): Promise<number>
  /**
   * Restores the names, the services or the tokens.
   *
   * @returns a sentence for each item that was left out, such as a revoked token
   */
  restoreExtra(kind: ExtraKind, value: unknown, signal: AbortSignal): Promise<readonly string[]>
  /** The policy of the cluster. Without it, a backup whose policy has any strict rule cannot be restored. */
  readonly policy?: {
    get(signal: AbortSignal): Promise<ClusterPolicy>
    /** Applies the rules that are stricter than the cluster's, and waits until the running members obey them. */
    tighten(rules: PolicyRules, signal: AbortSignal): Promise<ClusterPolicy>
    createAdminToken(signal: AbortSignal): Promise<string>
  }
  /**
   * Adds the owners and the pending pins that the cluster does not have yet. If the destination lacks this method,
   * restoring a backup with owners fails.
   *
   * @returns a sentence for each item that was left out
   */
  restoreOwners?(rows: readonly unknown[], signal: AbortSignal): Promise<readonly string[]>
  /**
   * Adds the entries of the list of denied content that the cluster does not have yet. If the destination lacks this
   * method, restoring a backup with denied content fails.
   *
   * @returns `erased`, the CIDs that the cluster had already erased before this call, and `notes` for the user
   */
  restoreDenials?(
    lines: readonly unknown[],
    signal: AbortSignal
  ): Promise<{ readonly erased: readonly string[]; readonly notes: readonly string[] }>
  /**
   * Registers the restored pins again as versions of a series or as the content of followed names.
   *
   * @param isPartial - true if only some of the backup's pins were restored
   * @returns a sentence for each item that was left out
   */
  restoreSeries?(series: readonly unknown[], isPartial: boolean, signal: AbortSignal): Promise<readonly string[]>
}
