/**
 * Compares CIDs by their bytes. Every peer lists its pins in this order, and the state sorts its keys in the same
 * order.
 */

import type { CidString } from '@quorate/client/api'
import { cidToBytes } from './pin-codec.ts'

export const compareCids = (a: CidString, b: CidString): number =>
  a === b ? 0 : Buffer.compare(cidToBytes(a), cidToBytes(b))
