/**
 * The edits of a tree of files, and their errors. An edit is plain data, so that it can travel between peers. This file
 * has no dependencies, and `@quorate/ipfs` exports it, so using it does not load the editor.
 *
 * Paths are absolute, and are cleaned as in Kubo: `.`, `..` and repeated slashes are resolved without reading anything.
 * They may contain arbitrary bytes (see `@quorate/base/byte-names`).
 */

import type { CidString } from '../types.ts'

/** A link to a file or folder, as its parent stores it. */
export interface TreeLink {
  readonly cid: CidString
  /** Total size of the block and all blocks below it. A block that is linked several times is counted each time. */
  readonly dagBytes: number
}

/** The data of a write, as `importWriteData` has stored it. */
export interface WriteData extends TreeLink {
  readonly fileBytes: number
}

/** The CIDs of new files and folders. Without these options they follow the parent folder. `hash` implies version 1. */
export interface CidOptions {
  readonly cidVersion?: 0 | 1 | undefined
  readonly hash?: string | undefined
}

export interface TreeTime {
  /** Seconds since 1970. They may be negative. */
  readonly seconds: number
  readonly nanoseconds: number
}

interface AtPath {
  readonly path: string
  /** The edit fails with `changed` unless `path` has this CID. The empty string means that it must not exist. */
  readonly ifCid?: CidString | undefined
}

interface Placement extends AtPath {
  /** If true, missing parent folders are created. */
  readonly parents?: boolean | undefined
  /** What may be replaced at `path`. `file` is Kubo's `--force`. `any` also replaces a folder, and even the root. */
  readonly overwrite?: 'file' | 'any' | undefined
}

export interface WriteOptions extends AtPath, CidOptions {
  readonly offset?: number | undefined
  readonly create?: boolean | undefined
  readonly parents?: boolean | undefined
  readonly truncate?: boolean | undefined
  /** @default true if the file's CID has version 1 */
  readonly rawLeaves?: boolean | undefined
}

export type TreeEdit =
  /** With `parents`, missing parents are created, and an existing folder is not an error. */
  | (AtPath & CidOptions & { readonly op: 'mkdir'; readonly parents?: boolean | undefined })
  /**
   * Links content at `path`. If `path` ends with a slash, the CID is the name. Without `dagBytes`, the root block of
   * the content is read, and must be UnixFS. With `dagBytes`, nothing is read.
   */
  | (Placement & { readonly op: 'put'; readonly cid: CidString; readonly dagBytes?: number | undefined })
  /** Copies within the tree. If `path` ends with a slash, the last name of `from` is appended. */
  | (Placement & { readonly op: 'cp'; readonly from: string })
  /** Replaces a file at `path`, or moves into a folder at `path`. Here `ifCid` applies to `from`. */
  | (AtPath & { readonly op: 'mv'; readonly from: string })
  /**
   * `force` implies `recursive`, and accepts a path that does not exist. `everywhere` needs `ifCid`, and also removes
   * that CID from all copies of the folders above it, at the end of the list (`pruner.ts`).
   */
  | (AtPath & {
      readonly op: 'rm'
      readonly recursive?: boolean | undefined
      readonly force?: boolean | undefined
      readonly everywhere?: boolean | undefined
    })
  | (WriteOptions & { readonly op: 'write'; readonly data: WriteData })
  /** `mode` has the 12 permission bits of POSIX. 0 removes the mode. */
  | (AtPath & { readonly op: 'chmod'; readonly mode: number })
  /** Without `mtime`, the editor's current time is used. */
  | (AtPath & { readonly op: 'touch'; readonly mtime?: TreeTime | undefined })

/** An entry that an edit has deleted or overwritten. Appends and changes of the mode or time are not reported. */
export interface RemovedEntry extends TreeLink {
  readonly path: string
}

export type TreeEditErrorCode =
  | 'not-found'
  | 'exists'
  | 'not-a-directory'
  | 'is-a-directory'
  /** The condition `ifCid` does not hold. */
  | 'changed'
  /** A path or option is invalid, or the edit is impossible, such as moving a folder into itself. */
  | 'invalid'
  /** A block is not valid UnixFS. */
  | 'malformed'
  /** The edit exceeds a limit on paths, sizes or work. */
  | 'too-large'

export class TreeEditError extends Error {
  static override readonly name = 'TreeEditError'
  override readonly name = 'TreeEditError'
  readonly code: TreeEditErrorCode

  constructor(code: TreeEditErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

/** The CID of the empty folder, which is the root of a new tree. */
export const EMPTY_FOLDER = 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn'
