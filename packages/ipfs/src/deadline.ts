/** Timeouts for calls to an IPFS node. Used by the connectors and their callers. */

import { Deadline } from '@quorate/base'
import { IpfsTimeoutError } from './errors.ts'

/**
 * Creates a deadline whose signal aborts with an {@link IpfsTimeoutError} when the timeout expires.
 *
 * @param what - the name of the call, for the error message
 * @param timeoutMs - the timeout, or 0 for none
 * @param outer - the caller's signal, which also aborts the deadline's signal
 */
export function ipfsDeadline(what: string, timeoutMs: number, outer: AbortSignal | undefined): Deadline {
  const timeoutError = () => new IpfsTimeoutError(`the IPFS node did not answer ${what} within ${timeoutMs} ms`)
  return new Deadline(timeoutMs || Number.POSITIVE_INFINITY, outer, timeoutError)
}
