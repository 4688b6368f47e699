/**
 * Checks the answers of members that only store more strictly than the schemas do. The API passes these values on, and its callers cannot read a list
 * with one invalid ID or time. So such a member could break `status` and `peers rm` for the whole cluster. Used by `peer-rpc.ts`.
 */

import { errorMessage } from '@quorate/base'
import { parseMultiaddr, parsePeerId } from '@quorate/client/api'

const PEER_KEYS = /^(?:id|peer|ipfsId|ipfsPeerId|cluster|ipfs|clusterPeers|allocations)$/
const ADDRESS_KEYS = /^(?:addresses|ipfsPeerAddresses|clusterPeersAddresses|origins)$/
/** The end of the year 9999. */
export const MAX_TIME_MS = 253_402_300_799_999
const MAX_BYTES = 2 ** 52
/** The sum over all members is still exact. */
const MAX_COUNT = 2 ** 40

/** @param answer - has passed the schema of its method. @throws {Error} naming the first invalid field */
export function checkStoringAnswer(answer: unknown, key = ''): void {
  if (Array.isArray(answer)) for (const item of answer) checkStoringAnswer(item, key)
  else if (typeof answer !== 'object') checkValue(answer, key)
  // The keys of metadata are data.
  else if (answer !== null && !(answer instanceof Uint8Array) && key !== 'metadata')
    for (const [name, value] of Object.entries(answer)) {
      // The addresses of a port check are free text.
      if (key !== 'ports' || name !== 'addresses') checkStoringAnswer(value, name)
    }
}

function checkValue(value: unknown, key: string): void {
  try {
    if (typeof value === 'string' && PEER_KEYS.test(key)) parsePeerId(value)
    if (typeof value === 'string' && ADDRESS_KEYS.test(key)) parseMultiaddr(value)
    if (typeof value !== 'number') return
    const isTime = key.endsWith('Ms')
    const max = isTime ? MAX_TIME_MS : /bytes$/i.test(key) ? MAX_BYTES : MAX_COUNT
    if (value < 0 || value > max || !(isTime || Number.isInteger(value))) throw new Error(`${value} is out of range`)
  } catch (error) {
    throw new Error(`the member has sent an invalid ${key}: ${errorMessage(error).slice(0, 200)}`, { cause: error })
  }
}
