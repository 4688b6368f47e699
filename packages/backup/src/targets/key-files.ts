/**
 * Reads and writes the key files in the folder `keys/` of an encrypted target (a backup folder or bucket).
 *
 * The age format cannot distinguish a wrong key from a damaged header, so the name of each key file contains a checksum
 * of its content. Each key file is stored twice, because one corrupt byte would otherwise make all backups unreadable.
 *
 * Copies 1 and 2 are encrypted with the password exactly as it was typed, which the program `age` requires. If that
 * password is not in a Unicode normal form, its bytes cannot be reproduced from the same password typed on another
 * keyboard. In that case, copies 3 and 4 contain the same key, encrypted with the password's composed form (NFC).
 */

import { createHash } from 'node:crypto'
import type { Target } from '../ports.ts'

export const KEYS = 'keys'
export const ENCRYPTED_SUFFIX = '.age'

/** Identifies a pair of copies by the number of its first copy. */
export type FirstCopy = 1 | 3

export interface KeyFile {
  readonly first: FirstCopy
  /** The content of the key file. Undefined if neither copy is intact. */
  readonly bytes: Uint8Array | undefined
  /** The paths of the copies that are damaged or missing. */
  readonly damaged: readonly string[]
}

const checksumOf = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex').slice(0, 32)
const pathsOf = (checksum: string, first: FirstCopy): string[] =>
  [first, first + 1].map((copy) => `${KEYS}/${checksum}.${copy}${ENCRYPTED_SUFFIX}`)

/**
 * Reads all key files and checks both copies of each. The files contain different keys only if two commands initialised
 * the target at the same time.
 */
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

/** Writes both copies of a key file. */
export async function writeKeyFile(
  target: Target,
  bytes: Uint8Array,
  first: FirstCopy,
  signal: AbortSignal
): Promise<void> {
  for (const path of pathsOf(checksumOf(bytes), first)) await target.put(path, [bytes], signal)
}
