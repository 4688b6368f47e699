/** Determines the error code of a response, even if the peer did not send one. */

import { type ErrorCode, errorCodes } from './error-codes.ts'
import { codeOf } from './ipfs-cluster-errors.ts'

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
 * Returns the error code of a response. It uses the header if that contains a known code, then the message, then the
 * HTTP status. If none of them matches, it returns `internal`.
 *
 * @param header - the value of `X-Quorate-Error`, if the response has it
 */
export function classifyError(status: number, message: string, header?: string | null): ErrorCode {
  if (Object.hasOwn(errorCodes, header ?? '')) return header as ErrorCode
  return codeOf(message) ?? byStatus.get(status) ?? 'internal'
}
