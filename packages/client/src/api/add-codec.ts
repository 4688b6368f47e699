import type { Codec } from './json.ts'
import {
  cid,
  documentOf,
  integer,
  list,
  map,
  nullable,
  object,
  omitEmpty,
  optional,
  peerId,
  type Shape,
  strings,
  text,
  unlessBlank
} from './shape.ts'

const shortfall = {
  /** The copies that are confirmed to be on disk. */
  copies: integer,
  /** The number of peers that should hold a copy. */
  wanted: integer,
  /** One sentence for each peer that has no copy; for a few of them if there are many. */
  causes: strings()
}
/** The copies that added content lacks. */
export interface Shortfall extends Shape<typeof shortfall> {}
const shortfallCodec: Codec<Shortfall> = object('added.shortfall', shortfall)

/** Says how many copies added content has, and why the others are missing. */
export const describeShortfall = ({ copies, wanted, causes }: Shortfall): string =>
  `${copies} of ${wanted} copies ${copies === 1 ? 'is' : 'are'} confirmed: ${causes.join('; ')}`

const addedOutput = {
  name: text,
  /** Undefined for a progress report. */
  cid: nullable(unlessBlank(cid)),
  bytes: omitEmpty(integer),
  size: omitEmpty(integer),
  allocations: omitEmpty(strings(peerId)),
  /** Only on the root, if the upload has ended with fewer copies than it should have. The peers go on trying. */
  shortfall: optional(shortfallCodec)
}
export interface AddedOutput extends Shape<typeof addedOutput> {}
export const addedOutputCodec: Codec<AddedOutput> = object('added', addedOutput)

/** The answer with `stream-channels=false` is one array, or null if nothing was added. */
export const addedOutputsCodec: Codec<readonly AddedOutput[]> = documentOf('added', nullable(list(addedOutputCodec)))

const repoGcKey = {
  /** Undefined if the error does not concern a single key. */
  key: nullable(unlessBlank(cid)),
  /** Why the key could not be removed. Otherwise empty. */
  error: omitEmpty(text)
}
/** A key that a garbage collection removed or failed to remove. */
export interface RepoGcKey extends Shape<typeof repoGcKey> {}
const repoGcKeyCodec: Codec<RepoGcKey> = object('gc.keys', repoGcKey)

const repoGc = {
  peer: peerId,
  peername: text,
  keys: list(repoGcKeyCodec),
  /** The number of further keys that were removed, beyond `maxKeys`. Absent if there are none. */
  omittedKeys: optional(integer),
  /** Why the whole garbage collection failed. Otherwise empty. */
  error: omitEmpty(text)
}
/** The result of the garbage collection of one peer. */
export interface RepoGc extends Shape<typeof repoGc> {}
const repoGcCodec: Codec<RepoGc> = object('gc', repoGc)

const globalRepoGc = { peerMap: map(repoGcCodec) }
export interface GlobalRepoGc extends Shape<typeof globalRepoGc> {}
export const globalRepoGcCodec: Codec<GlobalRepoGc> = object('gc', globalRepoGc)
