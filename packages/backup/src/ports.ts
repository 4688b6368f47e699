/** What a backup needs from outside: a place for its files, and a cluster. */

import type { CID } from 'multiformats/cid'

/** A file of a target. */
export interface TargetEntry {
  /** With `/` between the folders. */
  readonly path: string
  /** As stored, which is more than the content in an encrypted target. */
  readonly bytes: number
  /** By the clock of the target. */
  readonly modifiedMs: number
}

/** A folder or a bucket. Its files are small enough for memory, and are never changed in part. Errors name the target, the file and the cause. */
export interface Target extends AsyncDisposable {
  /** For messages. It contains no secret. */
  readonly name: string
  /** Only such a target gets the keys of names. @default false */
  readonly isEncrypted?: boolean
  /** The file appears whole or not at all, and survives a loss of power when this resolves. The caller may then overwrite the memory of the parts. */
  put(path: string, parts: readonly Uint8Array[], signal: AbortSignal): Promise<void>
  /**
   * Undefined if there is no such file. The caller may change the bytes. An error with the code `damaged` means that the file exists, but has no valid content.
   *
   * @param room - memory that the result may use
   */
  get(path: string, signal: AbortSignal, room?: Buffer): Promise<Uint8Array | undefined>
  /** All files below a folder, such as `locks`, or `''` for the whole target, in any order. It has every file whose `put` has resolved. */
  list(folder: string, signal: AbortSignal): AsyncIterable<TargetEntry>
  /** Resolves also if there is no such file. */
  delete(path: string, signal: AbortSignal): Promise<void>
  /** The `bytes` that `list` gives for a file with so much content. @default the same number */
  storedBytes?(contentBytes: number): number
  /** Writes a file of 0 stored bytes, which fits on most full targets. `get` may call it damaged. @default `put` without parts */
  putEmpty?(path: string, signal: AbortSignal): Promise<void>
  /** Deletes what interrupted writes have left outside the listed files. A large `put` that is running may fail. @returns the bytes freed */
  deleteLeftovers?(signal: AbortSignal): Promise<number>
  /**
   * Whether a deleted file is only hidden and still takes its space, as in a bucket with versions. Undefined if the target does not tell. Ask after the
   * deletions, because their answers tell it too. It writes nothing, and fails only at an abort. A target without this function frees the space.
   */
  hidesDeleted?(signal: AbortSignal): Promise<boolean | undefined>
}

export interface Block {
  readonly cid: CID
  readonly bytes: Uint8Array
}

/** The pinset at one index of the log. */
export interface PinsetSnapshot extends AsyncDisposable {
  readonly cluster: string
  readonly index: number
  readonly count: number
  /** Two snapshots with the same version have the same pins. */
  readonly version: string
  /** Each pin as a line of `state export` without the line feed, many at a time. The pin of an owner has its own line, with `owner`. It can be read once. */
  lines(): AsyncIterable<readonly string[]>
}

/** What a backup can contain besides pins and content. Its JSON is that of the cluster. */
export type ExtraKind = 'names' | 'services' | 'tokens'

export interface BackupSource {
  pinset(signal: AbortSignal): Promise<PinsetSnapshot>
  /** Answers each CID once, in any order, from whichever peer has the block. Without bytes if the cluster lacks it. The bytes are not verified, and belong to the caller. */
  blocks(cids: readonly CID[], signal: AbortSignal): AsyncIterable<{ cid: CID; bytes: Uint8Array | undefined }>
  extra(kind: ExtraKind, signal: AbortSignal): Promise<unknown>
  /** The number of the cluster's own IPNS names. */
  nameCount?(signal: AbortSignal): Promise<number>
  /** JSON for each owner, and for each of their pins that waits to be fetched. */
  owners?(signal: AbortSignal): Promise<readonly unknown[]>
  /** JSON for each list of versions and each follow, and the lines with the denied content. */
  series?(signal: AbortSignal): Promise<readonly unknown[]>
}

export type PinOutcome = 'restored' | 'present' | { readonly refused: string }

export interface RestorePinsOptions {
  /** Also pins what lacks blocks, and does not wait for its copies. */
  readonly allowIncomplete?: boolean
  /** Called for each pin that is restored with a limitation, such as fewer copies than it asks for. */
  readonly onNote?: (note: string) => void
  /** May be called with the bytes of a block that the destination needs no more. */
  readonly onUnused?: (bytes: Uint8Array) => void
}

export interface RestoreDestination {
  /** Whether this error of `restore` may mean that a block does not match its CID. Without this function, the caller verifies each block first. */
  mayBeDamage?(error: unknown): boolean
  /** For each pin, whether the cluster has it together with its content. */
  has(lines: readonly string[], signal: AbortSignal): Promise<readonly boolean[]>
  /**
   * Stores the blocks, verified, and then pins with new allocations. The blocks are safe from collection until the pins have their copies. A pin that
   * the cluster has keeps its options, and gets the content that it lacks.
   *
   * @param blocks - all that the pins need, in any order
   */
  restore(
    lines: readonly string[],
    blocks: AsyncIterable<Block>,
    signal: AbortSignal,
    options?: RestorePinsOptions
  ): Promise<readonly PinOutcome[]>
  /** @returns a sentence for each thing that was left out, such as a revoked token */
  restoreExtra(kind: ExtraKind, value: unknown, signal: AbortSignal): Promise<readonly string[]>
  /** Adds the owners and waiting pins that are missing. A destination without it gets no backup with owners. @returns as `restoreExtra` */
  restoreOwners?(rows: readonly unknown[], signal: AbortSignal): Promise<readonly string[]>
  /** Adds the denials that are missing. A destination without it gets no backup with denials. @returns the CIDs that the cluster had erased before */
  restoreDenials?(
    lines: readonly unknown[],
    signal: AbortSignal
  ): Promise<{ readonly erased: readonly string[]; readonly notes: readonly string[] }>
  /** Lists restored pins as versions and follows again. @param isPartial - only some pins were restored. @returns as `restoreExtra` */
  restoreSeries?(series: readonly unknown[], isPartial: boolean, signal: AbortSignal): Promise<readonly string[]>
}
