/** The routes that read and change a tree of files. IPFS Cluster's API has none of these routes. */

import { type AddOptions, readAddOptions, writeAddOptions } from '../add-options.ts'
import { contentListingCodec, fileStatCodec } from '../content-codec.ts'
import { formatDuration, parseHumanDuration } from '../durations.ts'
import { BadRequestError } from '../errors.ts'
import {
  fileVersionCodec,
  findLimits,
  findStepCodec,
  lostTreeCodec,
  parseFindText,
  parseTreePath,
  publishedPinsCodec,
  purgedFilesCodec,
  removedFileCodec,
  restoredFileCodec,
  syncedVersionCodec,
  treeRepairCodec,
  treeRollbackCodec,
  treeStatusCodec,
  treeVersionCodec
} from '../file-codec.ts'
import { parseCid } from '../identifiers.ts'
import { parseOwnerName } from '../owner-codec.ts'
import { writePinOptions } from '../pin-options.ts'
import { booleanParameter, type QueryCodec } from '../query.ts'
import { formatTime, parseTime } from '../times.ts'
import { type ContentQuery, formatParameter, type ListingQuery, pageParameters } from './content.ts'
import { addedEntries, bytes, objectOf, route, streamOf } from './declare.ts'
import { addParameters } from './parameters.ts'
import {
  type Parameter,
  queryFlag,
  queryInteger,
  queryOf,
  queryOptional,
  queryText,
  unlessAbsent,
  wordOf
} from './query-of.ts'

export interface LockOverride {
  /** Makes the change even if a WebDAV client has locked what it alters. The lock stays. */
  readonly breakLocks?: boolean | undefined
}

export interface FileCondition extends LockOverride {
  /**
   * The change fails with `file-changed` unless the path has this CID. `none` demands that the path does not exist. For
   * a move, the condition applies to the source.
   */
  readonly ifCid?: string | undefined
}

export interface FileParents {
  /** Creates missing parent folders. */
  readonly parents?: boolean | undefined
}

export interface MkdirOptions extends FileCondition, FileParents {
  /** @default the version of the parent folder */
  readonly cidVersion?: 0 | 1 | undefined
  /** The name of a hash function. It implies version 1. @default the function of the parent folder */
  readonly hash?: string | undefined
}

export interface PlaceFileOptions extends FileCondition, FileParents {
  /** What may be replaced at the destination: a `file`, or `any` entry, even a folder. @default nothing */
  readonly overwrite?: 'file' | 'any' | undefined
}

export interface MoveFileOptions extends FileCondition {
  /** Fails with `file-changed` if anything is at the destination, instead of replacing it or moving into it. */
  readonly noClobber?: boolean | undefined
}

export interface RemoveFileOptions extends FileCondition {
  readonly recursive?: boolean | undefined
  /** Implies `recursive`, and accepts a path that does not exist. */
  readonly force?: boolean | undefined
}

export interface WriteFileOptions extends MkdirOptions {
  /** The position of the first byte to write. @default 0 */
  readonly offset?: number | undefined
  /** Creates the file if it does not exist. */
  readonly create?: boolean | undefined
  /** Empties the file first. Without this option, the bytes after the written ones stay. */
  readonly truncate?: boolean | undefined
  /** @default true if the file's CID has version 1 */
  readonly rawLeaves?: boolean | undefined
  /** Stores the current time with the file, as `touch` does, in the same change. */
  readonly touch?: boolean | undefined
}

export interface TouchFileOptions extends FileCondition {
  /** Seconds since the Unix epoch. @default now */
  readonly mtime?: number | undefined
  readonly mtimeNsecs?: number | undefined
}

export interface RestoreFileOptions extends LockOverride {
  /** Selects a version. @default the newest version that differs from the present one */
  readonly removedAtMs?: number | undefined
  /**
   * Restores only what was removed at or below the path at this time or later. With `force`, each file gets the version
   * that it had at this time.
   */
  readonly sinceMs?: number | undefined
  /** @default the path that the file had */
  readonly to?: string | undefined
  /** Replaces what is at the destination, which then becomes a removed file itself. */
  readonly force?: boolean | undefined
}

export interface RepairFilesOptions {
  /** Permanently deletes the files that have lost a block on every holder. Until then, they block every change. */
  readonly removeLost?: boolean | undefined
}

export interface RollbackFilesOptions {
  /** The owner whose tree is rolled back. @default the operators' tree */
  readonly owner?: string | undefined
  /** The root of the older version, as a confirmation. Without it, the rollback is only described. */
  readonly to?: string | undefined
  /** What to do with the files that may have been purged. If there are any, the rollback is refused without it. */
  readonly doubtful?: 'keep' | 'drop' | undefined
}

export interface FileQuery {
  readonly path: string
}
export interface FindQuery extends FileQuery {
  readonly name: string
  readonly limit: number
}
export interface FilePairQuery {
  readonly from: string
  readonly to: string
}

const treePath = (name: string, fallback = ''): Parameter<string> =>
  queryText(name, `parameter ${name} invalid`, (text) => parseTreePath(text || fallback), parseTreePath)
const integer = (name: string, min: number, max = Number.MAX_SAFE_INTEGER): Parameter<number | undefined> =>
  unlessAbsent(queryInteger(name, 0, min, max))

/** Parses the permissions of a file, such as `644`. @throws {SyntaxError} for anything but 12 bits in octal */
export function parseFileMode(text: string): number {
  if (/^0?[0-7]{1,4}$/.test(text)) return Number.parseInt(text, 8)
  throw new SyntaxError(`${JSON.stringify(text.slice(0, 80))} is not an octal number up to 7777`)
}

/** Parses the retention period of a tree into milliseconds. @throws {SyntaxError} */
export function parseRetention(text: string): number | 'default' {
  if (text === 'default') return text
  const ms = parseHumanDuration(text)
  if (ms === 0 || (ms >= 1000 && ms <= 36_500 * 86_400_000)) return Math.ceil(ms)
  throw new SyntaxError(`a retention period must be 0, or from 1s to 36500d, not ${JSON.stringify(text.slice(0, 80))}`)
}

const [path, from, to] = [treePath('path'), treePath('from'), treePath('to')]
const pathOrRoot = treePath('path', '/')
const ifCid = queryOptional(
  'if-cid',
  (text) => (text === 'none' ? text : parseCid(text)),
  (cid) => cid || 'none'
)
const [parents, force, breakLocks] = [queryFlag('parents'), queryFlag('force'), queryFlag('break-locks')]
const creating = {
  parents,
  cidVersion: integer('cid-version', 0, 1) as Parameter<0 | 1 | undefined>,
  hash: queryOptional('hash', (text) => text.toLowerCase()),
  ifCid,
  breakLocks
}
const placing = {
  parents,
  overwrite: queryOptional('overwrite', (text) => wordOf(['file', 'any'] as const, text)),
  ifCid,
  breakLocks
}

const placeQuery = queryOf<FileQuery & PlaceFileOptions>({ path, ...placing })
const addQuery: QueryCodec<AddOptions & FileQuery & PlaceFileOptions> = {
  read(query, nowMs) {
    const options = { ...readAddOptions(query, nowMs), noPin: booleanParameter(query, 'no-pin', true) }
    if (options.onlyHash === true || options.shard)
      throw new BadRequestError('an upload into the tree cannot use only-hash or shard')
    const [ofPin] = options.noPin ? writePinOptions({ ...options, shardSizeBytes: 0 }).keys() : []
    if (ofPin !== undefined)
      throw new BadRequestError(`parameter ${ofPin} is an option of a pin, but with no-pin the upload is not pinned`)
    return { ...options, ...placeQuery.read(query) }
  },
  write(options) {
    const query = new URLSearchParams([...placeQuery.write(options), ...writeAddOptions(options)])
    query.set('no-pin', String(options.noPin))
    return query
  }
}

const reading = { role: 'read', ownerRole: 'read' } as const
const changing = { role: 'pin', ownerRole: 'pin', answer: objectOf(treeVersionCodec) } as const

export const fileRoutes = {
  filesStatus: route('GET', '/files', {
    ...reading,
    answer: objectOf(treeStatusCodec),
    meaning:
      'Describes the tree, a replicated folder whose files can be changed. The response has its root CID, size and replication factors, and the peers that should store it.'
  }),
  filesStat: route('GET', '/files/stat', {
    ...reading,
    query: queryOf<FileQuery>({ path: pathOrRoot }),
    answer: objectOf(fileStatCodec),
    meaning: 'Describes a file or folder in the tree.'
  }),
  filesList: route('GET', '/files/ls', {
    ...reading,
    query: queryOf<ListingQuery>({ path: pathOrRoot, ...pageParameters }),
    answer: objectOf(contentListingCodec),
    meaning: 'Lists a folder in the tree, in the same format as `/ls`.'
  }),
  filesFind: route('GET', '/files/find', {
    ...reading,
    query: queryOf<FindQuery>({
      path: pathOrRoot,
      name: queryText('name', 'parameter name invalid', (text) => parseFindText(text || '*'), parseFindText),
      limit: queryInteger('limit', findLimits.default, 1, findLimits.max)
    }),
    answer: streamOf(findStepCodec),
    meaning:
      '[Searches](trees.md#searching) a folder and its subfolders for names that contain the text `name`, or for all names. A line has a `match`, a `skipped` entry, or only the progress. The last line has `cut_off` if the search has ended early.'
  }),
  filesRead: route('GET', '/files/read', {
    ...reading,
    query: queryOf<FileQuery & Pick<ContentQuery, 'format'>>({ path, format: formatParameter }),
    answer: bytes,
    meaning:
      'Downloads a file from the tree. `format` works as it does for [`/ipfs/` paths](api-content.md#reading-content).'
  }),
  filesWrite: route('POST', '/files/write', {
    ...changing,
    query: queryOf<FileQuery & WriteFileOptions>({
      path,
      offset: integer('offset', 0),
      create: queryFlag('create'),
      truncate: queryFlag('truncate'),
      touch: queryFlag('touch'),
      rawLeaves: unlessAbsent({ ...queryFlag('raw-leaves'), write: String }),
      ...creating
    }),
    body: 'multipart',
    meaning: 'Writes to a file in the tree. The body is either the raw bytes or a multipart form with one file.'
  }),
  filesAdd: route('POST', '/files/add', {
    ...changing,
    query: addQuery,
    parameters: [
      ...Object.keys(placeQuery.types),
      ...addParameters.filter((name) => !/^(?:only-hash|shard)/.test(name))
    ],
    body: 'multipart',
    answer: addedEntries,
    meaning:
      'Uploads files like `/add`, and puts them into the tree. By default, the upload gets no pin of its own. To pin it as well, set `no-pin=false`.'
  }),
  filesMkdir: route('POST', '/files/mkdir', {
    ...changing,
    query: queryOf<FileQuery & MkdirOptions>({ path, ...creating }),
    meaning: 'Creates a folder in the tree.'
  }),
  filesCopy: route('POST', '/files/cp', {
    ...changing,
    query: queryOf<FilePairQuery & PlaceFileOptions>({ from, to, ...placing }),
    meaning:
      'Copies a file or folder within the tree. If `from` is an `/ipfs/` or `/ipns/` path, that content is fetched and copied into the tree.'
  }),
  filesMove: route('POST', '/files/mv', {
    ...changing,
    query: queryOf<FilePairQuery & MoveFileOptions>({
      from,
      to,
      noClobber: queryFlag('no-clobber'),
      ifCid,
      breakLocks
    }),
    meaning: 'Moves or renames a file or folder in the tree.'
  }),
  filesRemove: route('POST', '/files/rm', {
    ...changing,
    query: queryOf<FileQuery & RemoveFileOptions>({
      path,
      recursive: queryFlag('recursive'),
      force,
      ifCid,
      breakLocks
    }),
    meaning: 'Removes a file or folder from the tree.'
  }),
  filesChmod: route('POST', '/files/chmod', {
    ...changing,
    query: queryOf<FileQuery & FileCondition & { readonly mode: number }>({
      path,
      mode: queryText('mode', 'parameter mode invalid', parseFileMode, (mode) => mode.toString(8)),
      ifCid,
      breakLocks
    }),
    meaning: 'Sets the Unix permissions of a file or folder in the tree. `mode` is an octal number, such as `644`.'
  }),
  filesTouch: route('POST', '/files/touch', {
    ...changing,
    query: queryOf<FileQuery & TouchFileOptions>({
      path,
      mtime: integer('mtime', Number.MIN_SAFE_INTEGER),
      mtimeNsecs: integer('mtime-nsecs', 0, 999_999_999),
      ifCid,
      breakLocks
    }),
    meaning: 'Sets the modification time of a file or folder in the tree.'
  }),
  filesCopies: route('POST', '/files/copies', {
    ...changing,
    query: queryOf<{ readonly min?: number | undefined; readonly max?: number | undefined }>({
      min: integer('replication-min', -1),
      max: integer('replication-max', -1)
    }),
    meaning:
      'Sets the replication factors of the tree, and waits until the minimum number of copies exists. Both parameters are required.'
  }),
  filesRepair: route('POST', '/files/repair', {
    ...changing,
    query: queryOf<RepairFilesOptions>({ removeLost: queryFlag('remove-lost') }),
    answer: objectOf(treeRepairCodec),
    meaning:
      'Makes every peer that stores the tree verify its copy and fetch damaged blocks again. With `remove-lost=true`, files that are damaged on all of these peers are deleted.'
  }),
  filesLost: route('GET', '/files/lost', {
    role: 'read',
    answer: streamOf(lostTreeCodec),
    meaning:
      'Lists the trees whose current version is lost on all peers that are up, each with the newest version that still exists.'
  }),
  filesRollback: route('POST', '/files/rollback', {
    role: 'admin',
    query: queryOf<RollbackFilesOptions>({
      owner: queryOptional('owner', parseOwnerName),
      to: queryOptional('to', parseCid),
      doubtful: queryOptional('doubtful', (text) => wordOf(['keep', 'drop'] as const, text))
    }),
    answer: objectOf(treeRollbackCodec),
    meaning:
      'Takes a lost tree [back to the newest version that still exists](trees.md#if-the-current-version-is-lost). `to` must be the root of that version. Without `to`, the response describes the rollback, and nothing is changed.'
  }),
  filesKeep: route('POST', '/files/keep', {
    role: 'admin',
    query: queryOf<{ readonly owner?: string | undefined; readonly period: number | 'default' }>({
      owner: queryOptional('owner', parseOwnerName),
      period: queryText('period', 'parameter period invalid', parseRetention, (ms) =>
        ms === 'default' ? ms : formatDuration(ms)
      )
    }),
    answer: objectOf(treeStatusCodec),
    meaning:
      'Sets how long a tree keeps the files that are [removed](../start/files.md#recover-a-removed-file) from now on. `period` is a duration such as `720h`, `0` for none, or `default` for `cluster.keep_removed` if that is set, and otherwise for the [default history](trees.md#the-default-history).'
  }),
  filesPublic: route('POST', '/files/public', {
    role: 'admin',
    query: queryOf<{
      readonly owner?: string | undefined
      readonly isPublic: boolean
      readonly withRemoved?: boolean | undefined
    }>({
      owner: queryOptional('owner', parseOwnerName),
      isPublic: queryText('public', 'parameter public invalid', parseTruth, String),
      withRemoved: queryFlag('with-removed')
    }),
    answer: objectOf(treeStatusCodec),
    meaning:
      'Publishes a whole tree with its removed files, or makes it [private](../secure/privacy.md) again. `public` is `true` or `false`. If the default history has files, publishing needs `with-removed`.'
  }),
  filesPublished: route('GET', '/files/published', {
    role: 'admin',
    answer: objectOf(publishedPinsCodec),
    meaning:
      'Lists up to 100 [public pins that share blocks with a private tree](doctor.md#public-pins-in-private-trees), such as old snapshots.'
  }),
  filesSynced: route('GET', '/files/synced', {
    isInternal: true,
    ...reading,
    query: queryOf<FileQuery & { readonly atMs: number }>({
      path,
      atMs: queryText('at', 'parameter at invalid', (text) => parseTime(text) ?? 0, formatTime)
    }),
    answer: objectOf(syncedVersionCodec),
    meaning:
      'Finds the [last sync](../start/sync.md#get-an-earlier-version-back) up to the time `at` whose destination contains `path`. The response has the `/ipfs/` path from which that version can be read.'
  }),
  filesRemoved: route('GET', '/files/removed', {
    ...reading,
    query: queryOf<FileQuery & { readonly search?: string | undefined }>({
      path: pathOrRoot,
      search: queryOptional('search', parseSearch)
    }),
    answer: streamOf(removedFileCodec),
    meaning:
      'Lists the tree’s [removed files](../start/files.md#recover-a-removed-file) that can still be restored. Only files at or below `path` are listed.'
  }),
  filesVersions: route('GET', '/files/versions', {
    isInternal: true,
    ...reading,
    query: queryOf<FileQuery>({ path }),
    answer: streamOf(fileVersionCodec),
    meaning:
      'Lists each CID that the tree or its past has at a path, and for a folder also the removed versions below it. Empty files and folders are left out.'
  }),
  filesRestore: route('POST', '/files/restore', {
    ...changing,
    query: queryOf<FileQuery & RestoreFileOptions>({
      path,
      removedAtMs: queryOptional('removed-at', (text) => parseTime(text) ?? 0, formatTime),
      to: unlessAbsent(to),
      breakLocks,
      sinceMs: queryOptional('since', (text) => parseTime(text) ?? 0, formatTime),
      force
    }),
    answer: objectOf(restoredFileCodec),
    meaning: 'Puts a removed file, or [the removed files of a folder](trees.md#restoring-a-folder), back into the tree.'
  }),
  filesPurge: route('DELETE', '/files/removed', {
    role: 'admin',
    ownerRole: 'pin',
    query: queryOf<FileQuery>({ path }),
    answer: objectOf(purgedFilesCodec),
    meaning:
      'Permanently deletes the files that were removed from the tree at or below a path, so that they can no longer be restored. The response names the places where the same content stays.'
  })
}

function parseSearch(text: string): string {
  if (text.length <= 4096) return text
  throw new SyntaxError(`a search can have at most 4096 characters, not ${text.length}`)
}

function parseTruth(text: string): boolean {
  if (text === 'true' || text === 'false') return text === 'true'
  throw new SyntaxError(`${JSON.stringify(text.slice(0, 80))} is neither true nor false`)
}
