/**
 * Finds the pin of a share by its link ID. Pins are sorted by the bytes of their CIDs, and the link ID has the
 * beginning of those bytes, so a search that starts there needs no index (decision 0090).
 */

import { cidFromBytes, cidToBytes } from './identifiers.ts'
import type { Pin } from './pin-codec.ts'
import { defaultPinSearch, type PinPage, type PinSearch } from './pin-search.ts'
import { readLinkId, readShareId, shareMarks } from './share-id.ts'

/** There is one candidate, unless a recipient has pinned other content with the same stamp. */
const PAGE_PINS = 8

/** The pins that a caller can see. */
export interface ShareSource {
  search(query: PinSearch): Promise<PinPage>
  /** Returns a pin as the API lists it. Only that form tells whether a share has ended. */
  listed(cid: string): Promise<Pin | undefined>
}

/** Returns the pin of a share that has not ended. Returns undefined if `readLinkId` does not accept the ID. */
export async function findShare(linkId: string, source: ShareSource): Promise<Pin | undefined> {
  const wanted = readLinkId(linkId)
  if (wanted === undefined) return undefined
  const { prefix, length } = wanted
  const hasPrefix = (cid: string): boolean => {
    const bytes = cidToBytes(cid)
    return prefix.every((byte, at) => byte === bytes[at])
  }
  const start = new Uint8Array(length)
  start.set(prefix)
  for (let after: string | undefined = cidFromBytes(start); after !== undefined && hasPrefix(after); ) {
    const { pins, next }: PinPage = await source.search({ ...defaultPinSearch, limit: PAGE_PINS, after })
    for (const { cid } of pins) {
      const pin = hasPrefix(cid) && readShareId(cid) ? await source.listed(cid) : undefined
      if (pin !== undefined && pin.metadata[shareMarks.ended] === undefined) return pin
    }
    after = next
  }
  return undefined
}
