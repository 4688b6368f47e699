/** Writes the pin files of a new backup, except those that the target has already. */

import { PINS_PATH } from '../format/layout.ts'
import { PinFileCutter, type PinRoot, packPinFile, pinRoot } from '../format/pin-list.ts'
import type { PinsetSnapshot, Target } from '../ports.ts'

const FILES_AT_ONCE = 4

/**
 * @param usable - the pin files that the target has
 * @returns the paths of the pin files, in order
 */
export async function storePins(
  target: Target,
  snapshot: PinsetSnapshot,
  usable: readonly string[],
  onPins: (pins: readonly PinRoot[]) => void,
  signal: AbortSignal
): Promise<string[]> {
  const byChecksum = new Map(usable.map((path) => [PINS_PATH.exec(path)?.[1], path]))
  const store = async (text: Uint8Array): Promise<string> => {
    const { file, checksum, path } = await packPinFile(text)
    if (!byChecksum.has(checksum)) await target.put(path, [file], signal)
    return byChecksum.get(checksum) ?? path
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
