/** The JSON formats of the responses to an upload and to a garbage collection. */

import { treeVersionCodec } from './file-codec.ts'
import type { Codec } from './json.ts'
import * as s from './shape.ts'

const shortfall = {
  /** Number of copies that are confirmed to be on disk. */
  copies: s.integer,
  /** The number of peers that should hold a copy. */
  wanted: s.integer,
  /** One sentence for each peer that lacks a copy, explaining why. If many peers lack one, only a few are listed. */
  causes: s.strings(),
  /** The pin's minimum number of copies. Present only if fewer copies than this are confirmed. */
  minimum: s.optional(s.integer),
  /**
   * Set if a CAR file lacks blocks of its DAG, so that no copy can be complete. `minimum` is then present only if the
   * blocks that have arrived have too few copies.
   */
  lacksBlocks: s.optional(s.orUndefined(s.boolean))
}
/** Reports that uploaded content has fewer copies than it should. */
export interface Shortfall extends s.Shape<typeof shortfall> {
  /**
   * True if the pin is for every peer, and misses its minimum only because holders are down. It is known only inside
   * the peer.
   */
  readonly isExcused?: boolean
}
const shortfallCodec: Codec<Shortfall> = s.object('added.shortfall', shortfall)

/** Says how many copies added content has, and why the others are missing. */
export const describeShortfall = ({ copies, wanted, causes }: Shortfall): string =>
  `${copies} of ${wanted} copies ${copies === 1 ? 'is' : 'are'} confirmed: ${causes.join('; ')}`

/** Returns why an upload has failed if its root has fewer copies than the minimum, and otherwise undefined. */
export const missedMinimum = ({
  cid,
  shortfall
}: {
  readonly cid: string | undefined
  readonly shortfall?: Shortfall | undefined
}): string | undefined =>
  shortfall?.minimum === undefined
    ? undefined
    : `${cid} has fewer copies than the minimum of ${shortfall.minimum}. ${describeShortfall(shortfall)}. It stays pinned, and the peers go on trying`

const addedOutput = {
  name: s.text,
  /** The CID of the added entry. Undefined if this item is only a progress report. */
  cid: s.nullable(s.unlessBlank(s.cid)),
  bytes: s.omitEmpty(s.integer),
  size: s.omitEmpty(s.integer),
  allocations: s.omitEmpty(s.strings(s.peerId)),
  /**
   * Set on the root if the upload finished with fewer copies than wanted. The peers keep trying to make the missing
   * copies.
   */
  shortfall: s.optional(shortfallCodec),
  /** Set on the root if the content was already pinned and has kept an option that the upload would have weakened. */
  warning: s.optional(s.text),
  /** Set on the last item of an upload into a tree: the version of the tree that has the upload. */
  tree: s.optional(treeVersionCodec)
}
/** One item in the response to an upload: an added file or directory, or a progress report. */
export interface AddedOutput extends s.Shape<typeof addedOutput> {}
export const addedOutputCodec: Codec<AddedOutput> = s.object('added', addedOutput)

/** The codec for the response with `stream-channels=false`, which is one array, or null if nothing was added. */
export const addedOutputsCodec: Codec<readonly AddedOutput[]> = s.documentOf(
  'added',
  s.nullable(s.list(addedOutputCodec))
)

const openUpload = {
  id: s.text,
  /** The peers that get the blocks, and will hold the pin. */
  allocations: s.strings(s.peerId)
}
/** An upload in parts that has just begun. */
export interface OpenUpload extends s.Shape<typeof openUpload> {}
export const openUploadCodec: Codec<OpenUpload> = s.object('the upload', openUpload)

const uploadProgress = {
  /** How many frames the peer has taken so far. */
  frames: s.integer,
  /** Only after the last part: the root, which is pinned and has its copies. */
  root: s.optional(addedOutputCodec)
}
export interface UploadProgress extends s.Shape<typeof uploadProgress> {}
export const uploadProgressCodec: Codec<UploadProgress> = s.object('the progress', uploadProgress)

const repoGcKey = {
  /** The CID of the block. Undefined for an error that does not concern a single block. */
  key: s.nullable(s.unlessBlank(s.cid)),
  /** Why the block could not be removed. Empty if it was removed. */
  error: s.omitEmpty(s.text)
}
/** A block that garbage collection removed or failed to remove. */
export interface RepoGcKey extends s.Shape<typeof repoGcKey> {}
const repoGcKeyCodec: Codec<RepoGcKey> = s.object('gc.keys', repoGcKey)

const repoGc = {
  peer: s.peerId,
  peername: s.text,
  keys: s.list(repoGcKeyCodec),
  /** Number of removed blocks that are not listed in `keys` because of `maxKeys`. Absent if all are listed. */
  omittedKeys: s.optional(s.integer),
  /** Why the garbage collection as a whole failed. Empty if it did not fail. */
  error: s.omitEmpty(s.text)
}
/** The result of the garbage collection of one peer. */
export interface RepoGc extends s.Shape<typeof repoGc> {}
const repoGcCodec: Codec<RepoGc> = s.object('gc', repoGc)

const globalRepoGc = { peerMap: s.map(repoGcCodec) }
export interface GlobalRepoGc extends s.Shape<typeof globalRepoGc> {}
export const globalRepoGcCodec: Codec<GlobalRepoGc> = s.object('gc', globalRepoGc)
