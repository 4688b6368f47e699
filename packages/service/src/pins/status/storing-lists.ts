/** Checks the list of a member that only stores. It may tell the status of its copies, but not describe pins. Used by `cluster-status.ts`. */

import type { CopyPage, PinsetReader, UnsettledCopy } from '@quorate/ports'
import { MAX_TIME_MS } from '../../cluster/rpc/storing-answers.ts'
import { cidFromBytes, encodePin } from '../../state/pin-codec.ts'

/** Copies of removed pins are left out. A list with more of them than this is refused, so that it ends. */
const MAX_UNKNOWN_PINS = 100_000
const CONCURRENT_READS = 32

/** @throws {Error} if the list is not sorted, or does not get on */
export async function* checkedList(
  pages: AsyncIterable<CopyPage>,
  pins: Pick<PinsetReader, 'get'>
): AsyncGenerator<CopyPage> {
  let last = ''
  let unknown = 0
  const check = async ({ id, copy, timestampMs }: UnsettledCopy): Promise<UnsettledCopy[]> => {
    if (id <= last) throw new Error('its list is not sorted')
    last = id
    const pin = await pins.get(cidFromBytes(Buffer.from(id, 'hex')))
    if (pin === undefined) unknown++
    return pin === undefined
      ? []
      : [{ id, record: encodePin(pin), copy, timestampMs: Math.min(timestampMs, MAX_TIME_MS) }]
  }
  for await (const { copies } of pages) {
    if (copies.length === 0) unknown++
    for (let at = 0; at < copies.length; at += CONCURRENT_READS)
      yield { copies: (await Promise.all(copies.slice(at, at + CONCURRENT_READS).map(check))).flat() }
    if (unknown > MAX_UNKNOWN_PINS) throw new Error(`it lists more than ${MAX_UNKNOWN_PINS} pins that do not exist`)
  }
}
