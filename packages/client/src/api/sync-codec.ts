/**
 * The objects of the routes that receive a *difference*: only those blocks of a new version of a folder that its
 * previous version, the *base*, lacks. `docs/reference/api-sync.md` describes the protocol.
 */

import type { Codec } from './json.ts'
import * as s from './shape.ts'

export const syncLimits = {
  /** Maximum number of parts that one difference may use. */
  parts: 256,
  /** Maximum number of blocks that one difference may contain, open or reach through the links of opened blocks. */
  blocks: 3_000_000,
  /** An answer with blocks of the base ends once it has this many bytes. The caller then asks again for the rest. */
  answerBytes: 4 * 1024 * 1024,
  /** Maximum number of bytes of frames in one spooled block. */
  spoolBytes: 128 * 1024,
  /** Maximum number of bytes in the name of a job. */
  jobBytes: 128
} as const

export const isJobName = (text: string): boolean =>
  /^[^\p{Cc}\p{Cs}]+$/u.test(text) && new TextEncoder().encode(text).length <= syncLimits.jobBytes

/** Gives a request with frames a random ID, with which `/sync/status` can be asked about it. */
export const syncRequestHeader = 'X-Quorate-Sync-Request'

const syncStatus = {
  /** False if the peer's network is private. */
  isPublic: s.named('public', s.boolean),
  /** Whether the caller's tree is private. Absent in the answer about a request, and for a token without a tree. */
  isTreePrivate: s.named('tree_private', s.optional(s.boolean)),
  /** Whether the peer is at work on the request, and is not waiting for more of its body. */
  isWorking: s.named('working', s.boolean)
}
export interface SyncStatus extends s.Shape<typeof syncStatus> {}
export const syncStatusCodec: Codec<SyncStatus> = s.object('the status', syncStatus)

const syncBase = {
  /** The content of the destination. Absent if the destination does not exist. */
  cid: s.optional(s.cid),
  /** Those parts of the request that the peer still keeps for the caller. */
  parts: s.strings(s.cid),
  /** How many bytes further parts may have within an owner's quota. Absent if there is no limit. */
  roomBytes: s.optional(s.integer),
  /** How long the tree keeps removed files. */
  keepMs: s.integer,
  /**
   * Identifies the cluster and the owner of the tree, and is the same at every peer. Absent in a new cluster until it
   * has its founding ID.
   */
  tree: s.optional(s.text),
  /** The paths within the destination that WebDAV clients have locked. Absent if there are none. */
  locked: s.optional(s.strings()),
  /** The job that has last synced to the destination, and whether the destination still has what that job stored. */
  lastSync: s.optional(s.object('the last sync', { job: s.text, isUnchanged: s.named('unchanged', s.boolean) }))
}
/** What a new difference may build on. */
export interface SyncBase extends s.Shape<typeof syncBase> {}
export const syncBaseCodec: Codec<SyncBase> = s.object('base', syncBase)

const syncNote = {
  /** The parts that the request builds on. Only the first frame may have this field. */
  parts: s.optional(s.strings(s.cid)),
  /** Together with `parts`, asks `/sync/open` for the outlines of the files that have one block. */
  outlines: s.optional(s.boolean),
  /** The file to which the following blocks belong. It is used only in error messages. */
  file: s.optional(s.text),
  /** The root of the new version. It ends the request. */
  root: s.optional(s.cid),
  /** The following frames name the blocks that contain the rest of the request. */
  spooled: s.optional(s.boolean)
}
/** The JSON in a text frame of a difference. */
export interface SyncNote extends s.Shape<typeof syncNote> {}
export const syncNoteCodec: Codec<SyncNote> = s.object('a text frame', syncNote)

const syncOutline = {
  /** A hash of the content, without the mode and the time. */
  digest: s.text,
  mode: s.optional(s.integer),
  /** The modification time, in seconds since 1970 and nanoseconds. */
  mtime: s.integer,
  mtimeNsecs: s.integer
}
/** The JSON that stands for a file with a modification time in an answer of `/sync/open`. */
export const syncOutlineCodec: Codec<s.Shape<typeof syncOutline>> = s.object('an outline', syncOutline)

const storedDifference = {
  cid: s.cid,
  /** After a check, a sentence for each holder without an intact copy. For a name, why it has too few copies. */
  problems: s.omitEmpty(s.strings())
}
export interface StoredDifference extends s.Shape<typeof storedDifference> {}
export const storedDifferenceCodec: Codec<StoredDifference> = s.object('the difference', storedDifference)

const syncChange = {
  change: s.oneOf(['added', 'changed', 'deleted']),
  path: s.text,
  /** A moved file is listed twice: as added with its old path in `from`, and as deleted with its new path in `to`. */
  from: s.optional(s.text),
  to: s.optional(s.text),
  /** True for a changed file or folder of which only the modification time differs. */
  onlyTime: s.optional(s.boolean)
}

const syncReport = {
  cid: s.cid,
  /** Number of files and symbolic links in the source. `readFiles` is the number of those that were read. */
  files: s.integer,
  readFiles: s.integer,
  sentBlocks: s.integer,
  sentBytes: s.integer,
  /** What the destination had before. Absent if it did not exist. */
  previous: s.optional(s.cid),
  /** The numbers of files and symbolic links that the run has added, changed and deleted. */
  added: s.optional(s.integer),
  changed: s.optional(s.integer),
  deleted: s.optional(s.integer),
  /** How many of the deleted files were added at another path. They count in `added` and in `deleted` too. */
  moved: s.optional(s.integer),
  /** How many of the changed files differ only in their modification time. */
  touched: s.optional(s.integer),
  /** The files in which the run undoes somebody else's change. Absent if there are none. */
  conflicts: s.optional(s.strings()),
  /** The paths that differ from the source, but stay as they are because they are locked. Absent if there are none. */
  locked: s.optional(s.strings()),
  /** Only in a dry run. The path of a folder ends with a slash. */
  changes: s.optional(s.list(s.object('a change', syncChange)))
}
/** What `quorate-ctl sync` prints as JSON. */
export interface SyncReport extends s.Shape<typeof syncReport> {}
export const syncReportCodec: Codec<SyncReport> = s.object('the report', syncReport)
