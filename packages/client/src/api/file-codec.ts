/** The objects with which the API describes a tree, which is the replicated folder in which files can be changed. */

import { foundFileCodec } from './content-codec.ts'
import type { Codec } from './json.ts'
import * as s from './shape.ts'

/** The maximum length of a path in a tree, in bytes of UTF-8. */
export const maxTreePathBytes = 4096

/**
 * Checks a path in a tree, and returns it unchanged.
 *
 * @throws {SyntaxError} if it does not begin with a slash, is too long, or cannot be written in a URL
 */
export function parseTreePath(text: string): string {
  const shown = JSON.stringify(text.slice(0, 80))
  if (!text.startsWith('/')) throw new SyntaxError(`a path in the tree must begin with a slash, but ${shown} does not`)
  if (!text.isWellFormed() || text.includes('\0')) throw new SyntaxError(`the path ${shown} has an invalid character`)
  if (new TextEncoder().encode(text).length > maxTreePathBytes)
    throw new SyntaxError(`the path ${shown}… is longer than ${maxTreePathBytes} bytes`)
  return text
}

/** The default and the maximum number of matches of one search. */
export const findLimits = { default: 10_000, max: 1_000_000 } as const

/** Checks the text of a search for names, and returns it unchanged. @throws {SyntaxError} */
export function parseFindText(text: string): string {
  if (/^[^/\0\p{Cs}]{1,255}$/u.test(text)) return text
  throw new SyntaxError(`a search needs 1 to 255 characters without a slash, not ${JSON.stringify(text.slice(0, 80))}`)
}

const findStep = {
  match: s.optional(foundFileCodec),
  /** An entry that may match or contain matches, but that is denied or cannot be read. */
  skipped: s.optional(s.object('skipped entry', { path: s.text, error: s.text, errorCode: s.text })),
  /** The number of names that were compared so far. */
  searched: s.integer,
  /** Set in the last step if the search has ended early: at the `limit` of matches, or for its `time` or `size`. */
  cutOff: s.named('cut_off', s.optional(s.oneOf(['limit', 'time', 'size'], 'size')))
}
/** One line of a search's response. A step without `match` and `skipped` only reports progress. */
export interface FindStep extends s.Shape<typeof findStep> {}
export const findStepCodec: Codec<FindStep> = s.object('search step', findStep)

/** Says why a search has ended early, and what the user can do. */
export function describeCutOff(reason: NonNullable<FindStep['cutOff']>): string {
  const causes = { limit: 'too many names match', time: 'it has taken too long', size: 'the folder is too large' }
  return `the search was cut off, because ${causes[reason]}. Search in a subfolder`
}

const treeVersion = {
  /** The CID of the whole tree. After a change, it contains that change, and may contain concurrent changes too. */
  root: s.cid,
  /** Grows with every change. It is 0 for a tree that was never changed. */
  revision: s.integer
}
export interface TreeVersion extends s.Shape<typeof treeVersion> {}
export const treeVersionCodec: Codec<TreeVersion> = s.object('tree', treeVersion)

const treeStatus = {
  ...treeVersion,
  replicationFactorMin: s.integer,
  replicationFactorMax: s.integer,
  /** The peers that should have a copy. */
  holders: s.strings(s.peerId),
  /** The size of the distinct blocks, including those of removed files. Undefined if it has not been measured yet. */
  bytes: s.orUndefined(s.integer),
  /** The part of `bytes` that only removed files need. Absent if it has not been measured. */
  removedBytes: s.optional(s.orUndefined(s.integer)),
  /** How long removed files are kept. */
  keepMs: s.integer,
  /** True for the default history, which gives way when a quota or a disk needs the room. */
  givesWay: s.optional(s.boolean),
  /** Whether strangers can get the tree and its removed files. */
  isPublic: s.named('public', s.boolean)
}
export interface TreeStatus extends s.Shape<typeof treeStatus> {}
export const treeStatusCodec: Codec<TreeStatus> = s.object('tree', treeStatus)

const removedFile = {
  path: s.text,
  cid: s.cid,
  /** Together with `path`, this identifies the version. */
  removedAtMs: s.named('removed_at', s.time),
  /** When the file expires. Without `givesWay`, it can be restored at least until this time. */
  untilMs: s.named('until', s.time),
  /** Set for a file in the default history, which is dropped earlier if a quota or a disk needs the room. */
  givesWay: s.optional(s.boolean),
  /** Set for a folder whose removed files are not all listed. Ask for the folders in it. */
  isCutOff: s.named('cut_off', s.optional(s.boolean))
}
/** A file or folder that was deleted or overwritten, and that can still be restored. */
export interface RemovedFile extends s.Shape<typeof removedFile> {}
export const removedFileCodec: Codec<RemovedFile> = s.object('removed file', removedFile)

const fileVersion = {
  path: s.text,
  cid: s.cid,
  /** When the tree last had this version, and until when it keeps it. Both are absent for the current version. */
  removedAtMs: s.named('removed_at', s.optional(s.givenTime)),
  untilMs: s.named('until', s.optional(s.givenTime)),
  /** As in `RemovedFile`. */
  givesWay: s.optional(s.boolean)
}
/** A version of a file or folder that a tree or its past has. */
export interface FileVersion extends s.Shape<typeof fileVersion> {}
export const fileVersionCodec: Codec<FileVersion> = s.object('version', fileVersion)

const syncedVersion = {
  /** The destination of the sync. */
  folder: s.text,
  /** What the sync has stored, without the files that were purged or erased since. */
  cid: s.cid,
  storedAtMs: s.named('stored_at', s.time),
  /** The `/ipfs/` path that the requested path has in this version. It need not exist. */
  path: s.text
}
export interface SyncedVersion extends s.Shape<typeof syncedVersion> {}
export const syncedVersionCodec: Codec<SyncedVersion> = s.object('synced version', syncedVersion)

const restoredEntries = {
  /** A folder that has come back as a whole is one entry. */
  restoredCount: s.named('restored_count', s.integer),
  /** How many files and folders of the tree were replaced. */
  replacedCount: s.named('replaced_count', s.integer),
  /** How many paths were left alone, because the tree has other content there, or because their version is denied. */
  skippedCount: s.named('skipped_count', s.integer),
  /** The first 1,000 paths of each kind. */
  restored: s.list(s.text),
  skipped: s.list(s.text)
}

const restoredFile = {
  ...treeVersion,
  /** With `entries`, this has the present CID of the path, and the time of the last removal that was undone. */
  restored: removedFileCodec,
  /** Set if the entries of a folder were restored one by one. */
  entries: s.optional(s.object<typeof restoredEntries>('restored entries', restoredEntries))
}
export interface RestoredFile extends s.Shape<typeof restoredFile> {}
export const restoredFileCodec: Codec<RestoredFile> = s.object('restored file', restoredFile)

const contentPlace = {
  /** Among the files of the tree, among its removed files and saved syncs, or in a share. */
  where: s.oneOf(['tree', 'past', 'share']),
  /** The path that the content has or had in the tree. */
  path: s.text,
  /** The ID of the share. */
  share: s.optional(s.cid)
}
/** A file or folder with the same CID as a purged one. */
export interface ContentPlace extends s.Shape<typeof contentPlace> {}

const purgedFiles = {
  ...treeVersion,
  /** The number of versions that were deleted. */
  purged: s.integer,
  /** Where the purged content stays. */
  elsewhere: s.list(s.object<typeof contentPlace>('place', contentPlace)),
  /** Set if the content may stay in further places, because the search has reached a limit. */
  isCutOff: s.named('cut_off', s.optional(s.boolean))
}
export interface PurgedFiles extends s.Shape<typeof purgedFiles> {}
export const purgedFilesCodec: Codec<PurgedFiles> = s.object('purged files', purgedFiles)

const treeRepair = {
  /** One sentence for each file that no holder can supply, or else for each holder that has no intact copy. */
  problems: s.strings()
}
export interface TreeRepair extends s.Shape<typeof treeRepair> {}
export const treeRepairCodec: Codec<TreeRepair> = s.object('repair', treeRepair)

const lostTree = {
  /** The owner of the tree, or an empty string for the operators' tree. */
  owner: s.text,
  /** The current root, of which the peers that are up lack blocks. */
  root: s.cid,
  /** The newest version that still exists, with the time at which it was made and the peer that has it. */
  older: s.object('older version', { root: s.cid, timestampMs: s.named('time', s.time), peer: s.peerId }),
  /** The peers that did not answer. They may have a newer version. */
  silent: s.strings(s.peerId)
}
export interface LostTree extends s.Shape<typeof lostTree> {}
export const lostTreeCodec: Codec<LostTree> = s.object('lost tree', lostTree)

export const MAX_PUBLISHED_PINS = 100

const publishedPin = {
  cid: s.cid,
  name: s.text,
  /** The owner of the pin, or an empty string for the operators. */
  owner: s.text,
  /** Whether the pin is from before the cluster had private content. Otherwise its root is a folder of a tree. */
  isOld: s.named('old', s.boolean)
}
export interface PublishedPin extends s.Shape<typeof publishedPin> {}

const publishedPins = {
  /** The public pins that share blocks with a private tree. */
  pins: s.list(s.object('published pin', publishedPin)),
  /** Why the list may be incomplete. Empty if it is complete. */
  unfinished: s.text
}
export interface PublishedPins extends s.Shape<typeof publishedPins> {}
export const publishedPinsCodec: Codec<PublishedPins> = s.object('published pins', publishedPins)

const treeRollback = {
  ...lostTree,
  ...treeVersion,
  /** False if the request only described the rollback. If true, `root` and `revision` describe the new version. */
  isDone: s.named('done', s.boolean),
  /** The files and folders of the older version that do not come back. */
  leftOut: s.list(s.object('left-out file', { path: s.text, reason: s.oneOf(['purged', 'erased', 'damaged']) })),
  /** The files and folders that may have been purged. With `isRemoved`, they are among the version's removed files. */
  doubtful: s.list(s.object('doubtful file', { path: s.text, isRemoved: s.named('removed', s.boolean) })),
  /** Whether files may have been purged that neither list names. They come back. */
  isUnrecorded: s.named('unrecorded', s.boolean)
}
export interface TreeRollback extends s.Shape<typeof treeRollback> {}
export const treeRollbackCodec: Codec<TreeRollback> = s.object('rollback', treeRollback)
