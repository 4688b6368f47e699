/** Finds the error code of a response, also if the peer has sent none. */

import { type ErrorCode, errorCodes } from './error-codes.ts'
import { codeOf } from './older-peers.ts'

const byStatus: ReadonlyMap<number, ErrorCode> = new Map<number, ErrorCode>([
  [400, 'bad-request'],
  [401, 'unauthorized'],
  [403, 'forbidden'],
  [404, 'route-not-found'],
  [405, 'method-not-allowed'],
  [408, 'request-timeout'],
  [413, 'too-large'],
  [429, 'rate-limited'],
  [503, 'shutting-down'],
  [504, 'ipfs-timeout']
])

/**
 * The error code of a response: from the header if it has one, otherwise from the message, otherwise from the status, and otherwise `internal`.
 *
 * @param header - the value of `X-Quorate-Error`, if the response has it
 */
export function classifyError(status: number, message: string, header?: string | null): ErrorCode {
  if (Object.hasOwn(errorCodes, header ?? '')) return header as ErrorCode
  return codeOf(message) ?? byStatus.get(status) ?? 'internal'
}
