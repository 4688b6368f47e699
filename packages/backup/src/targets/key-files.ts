/**
 * The files in `keys/` of an encrypted target. Age cannot tell a wrong key from a damaged header, so the name of each has a checksum of its content. There
 * are two copies, because one flipped byte would otherwise make all backups unreadable.
 *
 * The copies 1 and 2 open with the password as it was typed, which the program `age` needs. If that is in no normal form of Unicode, another keyboard cannot
 * guess it, so the copies 3 and 4 have the same key for the composed form.
 */

import { createHash } from 'node:crypto'
import type { Target } from '../ports.ts'

export const KEYS = 'keys'
export const ENCRYPTED_SUFFIX = '.age'

/** The number of the first of two copies. */
export type FirstCopy = 1 | 3

export interface KeyFile {
  readonly first: FirstCopy
  /** Undefined if no copy is intact. */
  readonly bytes: Uint8Array | undefined
  /** The paths of the copies that are damaged or missing. */
  readonly damaged: readonly string[]
}

const checksumOf = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex').slice(0, 32)
const pathsOf = (checksum: string, first: FirstCopy): string[] =>
  [first, first + 1].map((copy) => `${KEYS}/${checksum}.${copy}${ENCRYPTED_SUFFIX}`)

/** Several have different keys only if two commands have prepared the target at the same time. */
export async function readKeyFiles(target: Target, signal: AbortSignal): Promise<KeyFile[]> {
  const firsts = new Map<string, FirstCopy>()
  for await (const { path } of target.list(KEYS, signal)) {
    const [, checksum, copy] = /^keys\/([\da-f]{32})\.([1-4])\.age$/.exec(path) ?? []
    if (checksum !== undefined) firsts.set(checksum, Number(copy) < 3 ? 1 : 3)
  }
  const files: KeyFile[] = []
  for (const [checksum, first] of [...firsts].sort()) {
    const paths = pathsOf(checksum, first)
    const copies = await Promise.all(paths.map((path) => target.get(path, signal)))
    const intact = copies.map((bytes) => (bytes !== undefined && checksumOf(bytes) === checksum ? bytes : undefined))
    files.push({ first, bytes: intact[0] ?? intact[1], damaged: paths.filter((_, at) => intact[at] === undefined) })
  }
  return files
}

/** Writes both copies. */
export async function writeKeyFile(
  target: Target,
  bytes: Uint8Array,
  first: FirstCopy,
  signal: AbortSignal
): Promise<void> {
  for (const path of pathsOf(checksumOf(bytes), first)) await target.put(path, [bytes], signal)
}
