/**
 * The list of a tree's purged files. A holder that was down during a purge still has these files in its older version
 * of the tree, and a rollback to that version must leave them out (decision 0085).
 *
 * The list is in the replicated state, because it must outlast the tree's current blocks. It has only hashes, so it
 * reveals no names. It begins with the time up to which it has forgotten removals. Each entry then has three numbers of
 * six bytes: the hash of a key, the hash of a CID or 0, and the time of the removal.
 */

import { hash } from 'node:crypto'
import { orUndefined } from '@quorate/base'
import { unescapeName } from '@quorate/base/byte-names'
import type { CidString } from '@quorate/client/api'
import { blockKey, entriesOf, parseCid, UnixFsBlock } from '@quorate/ipfs/dag'
import type { RemovedFile } from '@quorate/ports'
import type { CID } from 'multiformats/cid'
import { MAX_PURGED_BYTES } from '../../state/trees/stored-tree.ts'

const NUMBER_BYTES = 6
const ENTRY_BYTES = 3 * NUMBER_BYTES
const MAX_ENTRIES = Math.floor((MAX_PURGED_BYTES - NUMBER_BYTES) / ENTRY_BYTES)
/**
 * One purge lists at most this many entries of folders, and records at most this many of them. A folder beyond these
 * limits is recorded as a whole.
 */
const LIMITS = { listed: 20_000, recorded: 1000 } as const

export type PurgedEntry = readonly [key: number, cid: number, removedAtMs: number]

export interface PurgedFiles {
  /** Files that were removed up to this time may have been purged without being in `entries`. */
  readonly forgottenMs: number
  readonly entries: readonly PurgedEntry[]
}

/** Reads a block. It rejects if the block is not available. */
export type ReadBlock = (cid: CidString) => Promise<Uint8Array>

const hashOf = (text: string): number =>
  hash('sha256', Buffer.from(text, 'utf16le'), 'buffer').readUIntBE(0, NUMBER_BYTES)
const hashOfCid = (cid: CidString): number => hashOf(blockKey(parseCid(cid)))

const keys = {
  /** A version among the removed files. */
  removed: (path: string, atMs: number): number => hashOf(`removed ${atMs} ${path}`),
  /** Whatever is at a path, because it is an earlier form of the purged file. */
  path: (path: string): number => hashOf(`path ${path}`),
  /** A folder with exactly this content. Otherwise its files are judged one by one. */
  folder: (path: string, cid: CidString): number => hashOf(`folder ${cid} ${path}`)
}

export function decodePurgedFiles(bytes: Uint8Array = new Uint8Array(NUMBER_BYTES)): PurgedFiles {
  const buffer = Buffer.from(bytes)
  const numberAt = (at: number): number => buffer.readUIntBE(at * NUMBER_BYTES, NUMBER_BYTES)
  const length = Math.floor((bytes.length - NUMBER_BYTES) / ENTRY_BYTES)
  const entryAt = (at: number): PurgedEntry => [numberAt(3 * at + 1), numberAt(3 * at + 2), numberAt(3 * at + 3)]
  return { forgottenMs: numberAt(0), entries: Array.from({ length }, (_none, at) => entryAt(at)) }
}

/** Adds entries to an encoded list. If it is full, it forgets the files that were removed first. */
export function withPurged(bytes: Uint8Array | undefined, added: readonly PurgedEntry[]): Uint8Array {
  const { forgottenMs, entries } = decodePurgedFiles(bytes)
  const all = [...entries, ...added].sort((a, b) => b[2] - a[2])
  const numbers = [Math.max(forgottenMs, all[MAX_ENTRIES]?.[2] ?? 0), ...all.slice(0, MAX_ENTRIES).flat()]
  const encoded = Buffer.alloc(numbers.length * NUMBER_BYTES)
  for (const [at, number] of numbers.entries()) encoded.writeUIntBE(number, at * NUMBER_BYTES, NUMBER_BYTES)
  return encoded
}

/** Returns the entries of a folder, `empty` for a file without content, and otherwise undefined. */
async function contentOf(read: ReadBlock, cid: CidString, signal: AbortSignal, budget = { listed: Infinity }) {
  const [root, bytes] = [parseCid(cid), await read(cid)]
  const stat = orUndefined(() => new UnixFsBlock(root, bytes))
  if (stat?.type !== 'directory') return stat?.size === 0 ? 'empty' : undefined
  const blocks = { read: async (wanted: CID) => (wanted.equals(root) ? bytes : await read(wanted.toString())) }
  const entries = new Map<string, CidString>()
  for await (const entry of entriesOf(root, blocks, signal)) {
    if (--budget.listed < 0) return undefined
    entries.set(entry.name, entry.cid.toString())
  }
  return entries
}

/**
 * Returns the entries that record a purge. A purged folder can share most of its files with the tree, as the old
 * destination of a `sync` does. Files that the tree still has at the same path are therefore not recorded.
 *
 * @param versions - the purged versions. If only a part of one is purged, `inner` is its path and `cid` its CID.
 *   `live` is the CID that the tree has at the same path
 */
export async function entriesOfPurge(
  read: ReadBlock,
  versions: readonly (Omit<RemovedFile, 'untilMs'> & {
    readonly inner?: string
    readonly live: CidString | undefined
  })[],
  signal: AbortSignal
): Promise<PurgedEntry[]> {
  const budget: Record<keyof typeof LIMITS, number> = { ...LIMITS }
  const open = async (cid: CidString) => {
    try {
      return budget.listed > 0 ? await contentOf(read, cid, signal, budget) : undefined
    } catch {
      signal.throwIfAborted()
      // A purge must work even if blocks are lost, so it does not wait for any further block.
      budget.listed = 0
      return undefined
    }
  }
  const entries = versions.map(
    ({ path, removedAtMs }): PurgedEntry => [keys.removed(path, removedAtMs), 0, removedAtMs]
  )
  const queue = versions.filter(({ cid, live }) => cid !== live).map((one) => ({ ...one, path: one.inner ?? one.path }))
  // The loop also visits the entries that it adds to the queue.
  for (const { path, cid, live, removedAtMs } of queue) {
    const content = await open(cid)
    const present = content instanceof Map && live !== undefined ? await open(live) : undefined
    const liveAt = (name: string): CidString | undefined => (present instanceof Map ? present.get(name) : undefined)
    const gone = content instanceof Map ? [...content].filter(([name, child]) => child !== liveAt(name)) : undefined
    if (gone === undefined || gone.length > budget.recorded) {
      // All empty files have the same CID, so it does not identify the purged one.
      entries.push([keys.path(path), content === 'empty' ? 0 : hashOfCid(cid), removedAtMs])
      continue
    }
    budget.recorded -= gone.length
    if (live === undefined) entries.push([keys.folder(path, cid), 0, removedAtMs])
    const parent = path === '/' ? '' : path
    for (const [name, child] of gone)
      queue.push({ path: `${parent}/${name}`, cid: child, live: liveAt(name), removedAtMs })
  }
  return entries
}

/**
 * Returns the paths in an older version of a tree that were purged after that version was made. A purged file is
 * recognized by its path, or by its CID if it was moved before its removal. Folders that cannot be read are skipped.
 */
export async function purgedIn(
  read: ReadBlock,
  { root, timestampMs }: { readonly root: CidString; readonly timestampMs: number },
  purged: PurgedFiles,
  signal: AbortSignal
): Promise<string[]> {
  const entries = purged.entries.filter(([, , removedAtMs]) => removedAtMs > timestampMs)
  if (entries.length === 0) return []
  const byKey = Map.groupBy(entries, ([key]) => key)
  const byCid = Map.groupBy(entries, ([, cid]) => cid)
  const [paths, moved] = [[] as string[], [] as { readonly path: string; readonly entries: PurgedEntry[] }[]]
  /** The entries whose file was found at its own path. Other files with the same CID are then copies, which stay. */
  const inPlace = new Set<PurgedEntry>()
  const clean = new Set<CidString>()
  async function visit(path: string, cid: CidString): Promise<void> {
    const [ofCid = [], ofPath = []] = [byCid.get(hashOfCid(cid)), byKey.get(keys.path(path))]
    for (const entry of ofPath) if (ofCid.includes(entry)) inPlace.add(entry)
    if (ofPath.length > 0 || byKey.has(keys.folder(path, cid))) paths.push(path)
    else if (ofCid.length > 0) moved.push({ path, entries: ofCid })
    // A purged file in a folder without any match here is still a file of the tree, in a copy of that folder.
    if (clean.has(cid) || paths.length + moved.length > 2 * MAX_ENTRIES) return
    const before = paths.length + moved.length
    const content = await contentOf(read, cid, signal).catch(() => signal.throwIfAborted())
    if (!(content instanceof Map)) return
    for (const [name, child] of content) await visit(`${path === '/' ? '' : path}/${name}`, child)
    if (paths.length + moved.length === before) clean.add(cid)
  }
  await visit('/', root)
  if (paths.length + moved.length > 2 * MAX_ENTRIES)
    throw new Error(`more than ${2 * MAX_ENTRIES} of its paths were purged`)
  return [...paths, ...moved.filter((one) => one.entries.some((entry) => !inPlace.has(entry))).map(({ path }) => path)]
}

/** Returns a test of whether a removed version was purged, or may have been. */
export function isPurgedBy({ forgottenMs, entries }: PurgedFiles): (file: RemovedFile) => boolean {
  const known = new Set(entries.map(([key]) => key))
  return ({ path, removedAtMs }) => removedAtMs <= forgottenMs || known.has(keys.removed(path, removedAtMs))
}

/** Reads a path in the folder of removed files. It may lead into a version, and `inner` includes that rest. */
export function parseRemovedPath(place: string): Omit<RemovedFile, 'cid'> & { readonly inner: string } {
  const [, bucket, escaped = '', time, ...rest] = place.split('/')
  const path = unescapeName(escaped)
  const inner = [path, ...rest].join('/').replace(/^\/\//, '/')
  return { path, inner, removedAtMs: Number(time), untilMs: Number(bucket) }
}
