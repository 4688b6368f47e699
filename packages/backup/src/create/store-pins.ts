/** Writes the pin files of a new backup, which list its pins. Files that the target already has are reused. */

import { damaged, PINS_PATH, storedBytes } from '../format/layout.ts'
import { PinFileCutter, type PinRoot, packPinFile, pinRoot } from '../format/pin-list.ts'
import type { PinsetSnapshot, Target } from '../ports.ts'

const FILES_AT_ONCE = 4

export interface PinFiles {
  /**
   * Paths of the reusable pin files: the files that the target has or should have, except those marked as damaged or
   * about to be deleted.
   */
  readonly known: readonly string[]
  /** The stored size of each file, by path. `storePins` adds the sizes of the files that it writes. */
  readonly sizes: Map<string, number>
  readonly onDamage: (path: string, error: Error) => void
}

/**
 * Splits the snapshot into pin files and stores them. If a known file is missing or has the wrong size, it is written
 * again under the same name. This also repairs the earlier backups that need the file.
 *
 * @returns the paths of the pin files, in order
 */
export async function storePins(
  target: Target,
  snapshot: PinsetSnapshot,
  { known, sizes, onDamage }: PinFiles,
  onPins: (pins: readonly PinRoot[]) => void,
  signal: AbortSignal
): Promise<string[]> {
  const byChecksum = new Map(known.map((path) => [PINS_PATH.exec(path)?.[1], path]))
  const store = async (text: Uint8Array): Promise<string> => {
    const { file, checksum, path: fresh } = await packPinFile(text)
    const path = byChecksum.get(checksum) ?? fresh
    const [listed, bytes] = [sizes.get(path), storedBytes(target, file.length)]
    if (listed === bytes) return path
    if (path !== fresh)
      onDamage(
        path,
        damaged(target, path, listed === undefined ? 'it is missing' : `it has ${listed} of ${bytes} bytes`)
      )
    await target.put(path, [file], signal)
    sizes.set(path, bytes)
    return path
  }
  const files: Promise<string>[] = []
  const begin = async (text: Uint8Array | undefined): Promise<void> => {
    if (text === undefined) return
    const file = store(text)
    file.catch(() => undefined)
    files.push(file)
    await files.at(-FILES_AT_ONCE)
  }
  const cutter = new PinFileCutter()
  let count = 0
  try {
    for await (const lines of snapshot.lines()) {
      signal.throwIfAborted()
      const pins = lines.map(pinRoot)
      onPins(pins)
      count += lines.length
      for (const [at, line] of lines.entries()) {
        const text = cutter.add(line, pins[at]!.cid)
        if (text !== undefined) await begin(text)
      }
    }
    if (count !== snapshot.count) throw new Error(`the cluster has sent ${count} of its ${snapshot.count} pins`)
    await begin(cutter.cut())
    return await Promise.all(files)
  } finally {
    await Promise.allSettled(files)
  }
}
