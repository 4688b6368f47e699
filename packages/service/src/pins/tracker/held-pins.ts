/** Lists the pins that a peer holds, for the background worker that measures their sizes in a Kubo daemon. */

import type { HeldPins } from '@quorate/ipfs'
import type { PinRecordReader } from '@quorate/ports'
import { cidToBytes, decodePin, idOfCid } from '../../state/pins/pin-codec.ts'
import type { Peer } from './decide.ts'
import { concerns } from './decide.ts'

export function heldPins(pinset: Pick<PinRecordReader, 'pages'>, self: () => Peer): HeldPins {
  return async function* (afterCid, signal) {
    const after = afterCid === undefined ? undefined : idOfCid(cidToBytes(afterCid))
    for await (const page of pinset.pages({ after, signal })) {
      yield page.map(({ record }) => decodePin(record).pin).filter((pin) => concerns(pin, self()))
    }
  }
}
