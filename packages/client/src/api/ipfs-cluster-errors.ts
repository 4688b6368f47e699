/**
 * The only file that makes decisions based on the wording of a peer's messages. Quorate sends a code or a field for
 * everything that a program must act on, but IPFS Cluster reports its errors only as text.
 *
 * `test/source/one-of-each.test.ts` forbids such text matching in other files.
 */

import { type ErrorCode, errorCodes } from './error-codes.ts'
import { ApiError } from './errors.ts'

/** IPFS Cluster sends no error codes. Returns the code whose `pattern` matches the message, if there is one. */
export const codeOf = (message: string): ErrorCode | undefined =>
  (Object.keys(errorCodes) as ErrorCode[]).find((code) => errorCodes[code].pattern?.test(message))

/**
 * Whether a peer has refused an upload because of an import option that only Quorate has. The client marks such a
 * request with a format that IPFS Cluster rejects (see `add-options.ts`).
 */
export const refusesExtendedOptions = (error: unknown): boolean =>
  error instanceof ApiError && error.code === 'bad-request' && error.message.startsWith('format parameter is invalid')
