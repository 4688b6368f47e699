/**
 * Validates the responses of storing members more strictly than the schemas do. The HTTP API passes these values on,
 * and its callers cannot parse a list that contains even one invalid ID or time. Without this check, a storing member
 * could break `status` and `peers rm` for the whole cluster. Used by `peer-rpc.ts`.
 */

import { errorMessage } from '@quorate/base'
import { parseMultiaddr, parsePeerId } from '@quorate/client/api'

const PEER_KEYS = /^(?:id|peer|ipfsId|ipfsPeerId|cluster|ipfs|clusterPeers|allocations)$/
const ADDRESS_KEYS = /^(?:addresses|ipfsPeerAddresses|clusterPeersAddresses|origins)$/
/** The end of the year 9999. */
export const MAX_TIME_MS = 253_402_300_799_999
const MAX_BYTES = 2 ** 52
/**
 * The largest count that a member may report. It is low enough that the sum over all members is still an exact integer.
 */
const MAX_COUNT = 2 ** 40

/**
 * Checks the IDs, addresses and numbers in a response, recognizing each by the name of its field.
 *
 * @param answer - a response that has already passed the schema of its method
 * @throws {Error} whose message names the first invalid field
 */
export function checkStoringAnswer(answer: unknown, key = ''): void {
  if (Array.isArray(answer)) for (const item of answer) checkStoringAnswer(item, key)
  else if (typeof answer !== 'object') checkValue(answer, key)
  // Metadata is skipped, because its keys are chosen by users and are not field names.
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
