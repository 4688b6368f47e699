import type { Codec } from './json.ts'
import * as s from './shape.ts'

const shortfall = {
  /** The copies that are confirmed to be on disk. */
  copies: s.integer,
  /** The number of peers that should hold a copy. */
  wanted: s.integer,
  /** One sentence for each peer that has no copy; for a few of them if there are many. */
  causes: s.strings(),
  /** The minimum number of copies, only if there are fewer. */
  minimum: s.optional(s.integer)
}
/** The copies that added content lacks. */
export interface Shortfall extends s.Shape<typeof shortfall> {}
const shortfallCodec: Codec<Shortfall> = s.object('added.shortfall', shortfall)

/** Says how many copies added content has, and why the others are missing. */
export const describeShortfall = ({ copies, wanted, causes }: Shortfall): string =>
  `${copies} of ${wanted} copies ${copies === 1 ? 'is' : 'are'} confirmed: ${causes.join('; ')}`

const addedOutput = {
  name: s.text,
  /** Undefined for a progress report. */
  cid: s.nullable(s.unlessBlank(s.cid)),
  bytes: s.omitEmpty(s.integer),
  size: s.omitEmpty(s.integer),
  allocations: s.omitEmpty(s.strings(s.peerId)),
  /** Only on the root, if the upload has ended with fewer copies than it should have. The peers go on trying. */
  shortfall: s.optional(shortfallCodec),
  /** Only on the root, if the content was pinned before, and the upload has given it an earlier expiry or fewer copies. */
  warning: s.optional(s.text)
}
export interface AddedOutput extends s.Shape<typeof addedOutput> {}
export const addedOutputCodec: Codec<AddedOutput> = s.object('added', addedOutput)

/** The answer with `stream-channels=false` is one array, or null if nothing was added. */
export const addedOutputsCodec: Codec<readonly AddedOutput[]> = s.documentOf(
  'added',
  s.nullable(s.list(addedOutputCodec))
)

const repoGcKey = {
  /** Undefined if the error does not concern a single key. */
  key: s.nullable(s.unlessBlank(s.cid)),
  /** Why the key could not be removed. Otherwise empty. */
  error: s.omitEmpty(s.text)
}
/** A key that a garbage collection removed or failed to remove. */
export interface RepoGcKey extends s.Shape<typeof repoGcKey> {}
const repoGcKeyCodec: Codec<RepoGcKey> = s.object('gc.keys', repoGcKey)

const repoGc = {
  peer: s.peerId,
  peername: s.text,
  keys: s.list(repoGcKeyCodec),
  /** The number of further keys that were removed, beyond `maxKeys`. Absent if there are none. */
  omittedKeys: s.optional(s.integer),
  /** Why the whole garbage collection failed. Otherwise empty. */
  error: s.omitEmpty(s.text)
}
/** The result of the garbage collection of one peer. */
export interface RepoGc extends s.Shape<typeof repoGc> {}
const repoGcCodec: Codec<RepoGc> = s.object('gc', repoGc)

const globalRepoGc = { peerMap: s.map(repoGcCodec) }
export interface GlobalRepoGc extends s.Shape<typeof globalRepoGc> {}
export const globalRepoGcCodec: Codec<GlobalRepoGc> = s.object('gc', globalRepoGc)
