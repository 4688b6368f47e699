/**
 * Validates the status list of a storing member, which is not trusted. The member may report the status of its copies,
 * but the pins themselves are read from the pinset. Used by `cluster-status.ts`.
 */

import { slicesOf } from '@quorate/base'
import type { CopyPage, PinsetReader, UnsettledCopy } from '@quorate/ports'
import { MAX_TIME_MS } from '../../cluster/rpc/storing-answers.ts'
import { cidFromBytes, encodePin } from '../../state/pins/pin-codec.ts'

/**
 * Maximum number of unknown pins and empty pages in one list. Pins that are not in the pinset are skipped, so without a
 * limit a member could send an endless list.
 */
const MAX_UNKNOWN_PINS = 100_000
const CONCURRENT_READS = 32

/**
 * Passes on the pages of a storing member's list, with each pin's record replaced by the record from the pinset.
 *
 * @throws {Error} if the list is not sorted, or exceeds `MAX_UNKNOWN_PINS`
 */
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
    for (const batch of slicesOf(copies, CONCURRENT_READS))
      yield { copies: (await Promise.all(batch.map(check))).flat() }
    if (unknown > MAX_UNKNOWN_PINS) throw new Error(`it lists more than ${MAX_UNKNOWN_PINS} pins that do not exist`)
  }
}
