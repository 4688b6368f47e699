/**
 * Searches the pinset by name and metadata, one page at a time. There is no index: a search reads the records in the order of the CIDs, and decodes only
 * their names. It ends after a short time even if it has found nothing, and the next call continues. So no search blocks a peer, however many pins there
 * are. Called by `pinset-state.ts`.
 */

import { type CidString, cidFromBytes, type Pin, type PinPage, type PinSearch } from '@quorate/client/api'
import { decodePin, nameOf } from './pin-codec.ts'

/** One call searches at least so many pins, which takes a few milliseconds, and then until the time is over. The first results must be there within 50 ms. */
const SCAN_PINS = 8_192
const SCAN_MS = 40
/** One answer has pins of about this size, so that many searches at a time need little memory. A thousand ordinary pins have half of it. */
export const SCAN_RESULT_BYTES = 256 * 1024

/** @returns whether a pin with this name and metadata is wanted. Upper and lower case of the name are the same */
export function matcherOf({ name, prefix, metadata }: PinSearch): {
  readonly name: (name: string) => boolean
  readonly metadata: ((metadata: Pin['metadata']) => boolean) | undefined
} {
  const [part, start] = [name.toLowerCase(), prefix.toLowerCase()]
  const entries = Object.entries(metadata)
  return {
    name: (text) => {
      if (part === '' && start === '') return true
      const lower = text.toLowerCase()
      return lower.startsWith(start) && lower.includes(part)
    },
    metadata:
      entries.length === 0
        ? undefined
        : (found) =>
            entries.every(([key, value]) => Object.hasOwn(found, key) && (value === '' || found[key] === value))
  }
}

/** @param pages - the records after `query.after`, in the order of the keys, which are `/p/` and the CID in hex */
export async function scanPins(
  pages: AsyncIterable<readonly [key: string, record: Uint8Array][]>,
  query: PinSearch
): Promise<PinPage> {
  const endMs = performance.now() + SCAN_MS
  const matches = matcherOf(query)
  const pins: Pin[] = []
  let scanned = 0
  let bytes = 0
  for await (const page of pages) {
    for (const [key, record] of page) {
      if (!matches.name(nameOf(record))) continue
      const { pin } = decodePin(record)
      if (matches.metadata?.(pin.metadata) === false) continue
      pins.push(pin)
      bytes += record.length
      if (pins.length === query.limit || bytes >= SCAN_RESULT_BYTES) return { pins, next: cidOf(key) }
    }
    scanned += page.length
    if (scanned >= SCAN_PINS && performance.now() > endMs) return { pins, next: cidOf(page.at(-1)![0]) }
  }
  return { pins, next: undefined }
}

const cidOf = (key: string): CidString => cidFromBytes(Buffer.from(key.slice(key.lastIndexOf('/') + 1), 'hex'))
