/**
 * Searches the pinset by name and metadata, one page at a time. There is no index. A search reads the records in the
 * order of their CIDs, and decodes a whole record only if its name matches. Each call returns after a short time, even
 * if it has found nothing, and the next call continues from there. So a search never blocks a peer, however many pins
 * there are. Called by `pin-reader.ts`.
 */

import { type CidString, cidFromBytes, type Pin, type PinPage, type PinSearch } from '@quorate/client/api'
import { decodePin, nameOf } from './pin-codec.ts'

/**
 * One call scans at least `SCAN_PINS` pins, which takes a few milliseconds, and continues until `SCAN_MS` has passed.
 * The goal is to deliver the first results within 50 ms.
 */
const SCAN_PINS = 8_192
const SCAN_MS = 40
/**
 * Approximate maximum size of the pins in one page of results, so that many concurrent searches need little memory. A
 * thousand ordinary pins take half of this size.
 */
export const SCAN_RESULT_BYTES = 256 * 1024

/**
 * Returns the predicates that test the name and the metadata of a pin against a search. Names are compared
 * case-insensitively. The metadata predicate is undefined if the search has no condition on metadata.
 */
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

/**
 * Returns one page of search results.
 *
 * @param pages - the records after `query.after`, sorted by key. A key is `/p/` followed by the CID in hex
 */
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
