/**
 * PARSES TEXT. Kubo and libp2p report some conditions only in the wording of a message. This file turns those messages
 * into codes and values, so that no other file of the package depends on a wording. Check the patterns when Kubo or
 * libp2p is updated.
 */

import { errorMessage } from '@quorate/base'
import { IpfsRequestError } from './errors.ts'

const KUBO_MESSAGES = {
  /** From `pin/ls` and `pin/rm`, which have several messages for it. */
  'not-pinned': /not pinned/,
  /** From `routing/get`. */
  'no-record': /not found|failed to find any peer/,
  /** From `resolve`. */
  'no-link': /no link named/,
  /** From an offline `block/get`. */
  'not-stored': /not found locally/,
  /** From `block/get`, in either of the wordings for a block that the node does not have. */
  missing: /not found locally|could not find/,
  /** From `block/get`: the node does not have the block, or the stored bytes do not match its hash. */
  'missing-or-damaged': /not found|not find|hash/
}

/** Whether Kubo has refused a request for the given reason. */
export function isKuboRefusal(error: unknown, code: keyof typeof KUBO_MESSAGES): error is IpfsRequestError {
  return error instanceof IpfsRequestError && KUBO_MESSAGES[code].test(error.message)
}

/** The CID that a line of Kubo's answer to `refs` reports as missing. Undefined for any other line. */
export function missingCidIn(line: unknown): string | undefined {
  return /could not find (\w+)$/.exec(String((line as { Err?: unknown } | null)?.Err))?.[1]
}

/** The address on which libp2p could not listen because it is in use. Undefined for any other error. */
export function addressInUse(error: unknown): string | undefined {
  return /EADDRINUSE: address already in use (\S+)/.exec(errorMessage(error))?.[1]
}
