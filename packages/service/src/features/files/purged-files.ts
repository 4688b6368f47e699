/**
 * The list of a tree's purged files. A holder that was down during a purge still has these files in its older version
 * of the tree. `purge.ts` writes the entries, and `purged-since.ts` judges such a version by them (decision 0096).
 *
 * The list is in the replicated state, because it must outlast the tree's current blocks. It has only hashes, so it
 * reveals no names. It begins with the time up to which it has forgotten entries. Each entry then has three numbers of
 * six bytes: the hash of a key, a mark, and a time. An entry applies to what the tree had up to that time.
 */

import { hash } from 'node:crypto'
import { blockKey, unpackCid } from '@quorate/ipfs/dag'
import type { RemovedFile } from '@quorate/ports'
import type { Packed } from './folders.ts'
import { historyLimits } from './history-limits.ts'

const NUMBER_BYTES = 6
const ENTRY_BYTES = 3 * NUMBER_BYTES

export type PurgedEntry = readonly [key: number, mark: number, timeMs: number]

export interface PurgedFiles {
  /** What the tree had up to this time may have been purged without being in `entries`. */
  readonly forgottenMs: number
  readonly entries: readonly PurgedEntry[]
}

const digestOf = (text: string): Buffer => hash('sha256', Buffer.from(text, 'utf16le'), 'buffer')
const hashOf = (text: string): number => digestOf(text).readUIntBE(0, NUMBER_BYTES)

export const keys = {
  /** A saved version or result that was deleted. The mark is one of `versionMarks`. */
  version: ({ path, removedAtMs }: Pick<RemovedFile, 'path' | 'removedAtMs'>): number =>
    hashOf(`removed ${removedAtMs} ${path}`),
  /** A file that was removed from this path at the entry's time. The mark is `last`, `copy` or `unsure`. */
  removal: (path: string): number => hashOf(`path ${path}`),
  /** A file or folder that was cut out of the past at this path. It has the mark `cut` and the time of the purge. */
  cut: (path: string): number => hashOf(`cut ${path}`),
  /** A folder whose files have no entries, with the mark `cut`. With the mark 0, anything may have been purged. */
  unlisted: hashOf('unlisted')
}

/** Only releases up to 0.21.1 wrote `unsure`, also if they had purged only one file of the version. */
export const versionMarks = { unsure: 0, version: 1, result: 2 } as const

/** The marks that stand for one content. Each is another part of its hash. */
export interface Marks {
  /** It is unknown whether the tree still had the content. Releases up to 0.21.1 wrote only this mark. */
  readonly unsure: number
  /** The tree had the content nowhere else. */
  readonly last: number
  /** The tree still had the content, or a part of it, at another path. */
  readonly copy: number
  readonly cut: number
}

export function marksOf(cid: Packed): Marks {
  const digest = digestOf(blockKey(unpackCid(cid)))
  const part = (at: number): number => digest.readUIntBE(at * NUMBER_BYTES, NUMBER_BYTES)
  return { unsure: part(0), last: part(1), copy: part(2), cut: part(3) }
}

export function decodePurgedFiles(bytes: Uint8Array = new Uint8Array(NUMBER_BYTES)): PurgedFiles {
  const buffer = Buffer.from(bytes)
  const numberAt = (at: number): number => buffer.readUIntBE(at * NUMBER_BYTES, NUMBER_BYTES)
  const length = Math.floor((bytes.length - NUMBER_BYTES) / ENTRY_BYTES)
  const entryAt = (at: number): PurgedEntry => [numberAt(3 * at + 1), numberAt(3 * at + 2), numberAt(3 * at + 3)]
  return { forgottenMs: numberAt(0), entries: Array.from({ length }, (_none, at) => entryAt(at)) }
}

/** Adds entries to an encoded list. If it is full, it forgets those with the earliest times. */
export function withPurged(bytes: Uint8Array | undefined, added: readonly PurgedEntry[]): Uint8Array {
  const { forgottenMs, entries } = decodePurgedFiles(bytes)
  const most = historyLimits.purgedEntries
  const all = [...entries, ...added].sort((a, b) => b[2] - a[2])
  const numbers = [Math.max(forgottenMs, all[most]?.[2] ?? 0), ...all.slice(0, most).flat()]
  const encoded = Buffer.alloc(numbers.length * NUMBER_BYTES)
  for (const [at, number] of numbers.entries()) encoded.writeUIntBE(number, at * NUMBER_BYTES, NUMBER_BYTES)
  return encoded
}
