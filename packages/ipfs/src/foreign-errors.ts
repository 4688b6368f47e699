/**
 * PARSES TEXT. Kubo and libp2p report some conditions only in the wording of an error message. This file turns those
 * messages into codes and values, so that no other file in the package depends on their wording. Check the patterns
 * whenever Kubo or libp2p is updated.
 */

import { errorMessage } from '@quorate/base'
import { IpfsRequestError } from './errors.ts'

const KUBO_MESSAGES = {
  /** `pin/ls` or `pin/rm` reports that the CID is not pinned. The pattern covers several wordings. */
  'not-pinned': /not pinned/,
  /** `routing/get` found no record. */
  'no-record': /not found|failed to find any peer/,
  /** `resolve` found no link with a name in the path. */
  'no-link': /no link named/,
  /** An offline `block/get` did not find the block on the node. */
  'not-stored': /not found locally/,
  /** `block/get` reports that the node does not have the block, in either of its two wordings. */
  missing: /not found locally|could not find/,
  /** `block/get` reports that the node does not have the block, or that the stored bytes do not match its hash. */
  'missing-or-damaged': /not found|not find|hash/
}

/** Whether Kubo has refused a request for the given reason. */
export function isKuboRefusal(error: unknown, code: keyof typeof KUBO_MESSAGES): error is IpfsRequestError {
  return error instanceof IpfsRequestError && KUBO_MESSAGES[code].test(error.message)
}

/** Returns the CID that a line of Kubo's `refs` response reports as missing. Undefined for any other line. */
export function missingCidIn(line: unknown): string | undefined {
  return /could not find (\w+)$/.exec(String((line as { Err?: unknown } | null)?.Err))?.[1]
}

/** Returns the address that libp2p could not listen on because it is in use. Undefined for any other error. */
export function addressInUse(error: unknown): string | undefined {
  return /EADDRINUSE: address already in use (\S+)/.exec(errorMessage(error))?.[1]
}
