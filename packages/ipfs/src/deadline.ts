/** Time limits for calls to an IPFS node. Used by the connectors and their callers. */

import { Deadline } from '@quorate/base'
import { IpfsTimeoutError } from './errors.ts'

/**
 * @param what - the name of the call, for the message of the {@link IpfsTimeoutError}
 * @param timeoutMs - 0: no limit
 */
export function ipfsDeadline(what: string, timeoutMs: number, outer: AbortSignal | undefined): Deadline {
  const timeoutError = () => new IpfsTimeoutError(`the IPFS node did not answer ${what} within ${timeoutMs} ms`)
  return new Deadline(timeoutMs || Number.POSITIVE_INFINITY, outer, timeoutError)
}
