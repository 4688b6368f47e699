/**
 * The files in `keys/` of an encrypted target. Age cannot tell a wrong key from a damaged header, so the name of each has a checksum of its content. There
 * are two copies, because one flipped byte would otherwise make all backups unreadable.
 */

import { createHash } from 'node:crypto'
import type { Target } from '../ports.ts'

export const KEYS = 'keys'
export const ENCRYPTED_SUFFIX = '.age'

export interface KeyFile {
  /** Undefined if no copy is intact. */
  readonly bytes: Uint8Array | undefined
  /** The paths of the copies that are damaged or missing. */
  readonly damaged: readonly string[]
}

const checksumOf = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex').slice(0, 32)
const pathsOf = (checksum: string): string[] => [1, 2].map((copy) => `${KEYS}/${checksum}.${copy}${ENCRYPTED_SUFFIX}`)

/** There are several only if two commands have prepared the target at the same time. */
export async function readKeyFiles(target: Target, signal: AbortSignal): Promise<KeyFile[]> {
  const checksums = new Set<string>()
  for await (const { path } of target.list(KEYS, signal)) {
    const checksum = /^keys\/([\da-f]{32})\.[12]\.age$/.exec(path)?.[1]
    if (checksum !== undefined) checksums.add(checksum)
  }
  const files: KeyFile[] = []
  for (const checksum of [...checksums].sort()) {
    const paths = pathsOf(checksum)
    const copies = await Promise.all(paths.map((path) => target.get(path, signal)))
    const intact = copies.map((bytes) => (bytes !== undefined && checksumOf(bytes) === checksum ? bytes : undefined))
    files.push({ bytes: intact[0] ?? intact[1], damaged: paths.filter((_, at) => intact[at] === undefined) })
  }
  return files
}

/** Writes both copies. */
export async function writeKeyFile(target: Target, bytes: Uint8Array, signal: AbortSignal): Promise<void> {
  for (const path of pathsOf(checksumOf(bytes))) await target.put(path, [bytes], signal)
}
