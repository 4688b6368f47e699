/**
 * When content is uploaded again, this file makes its holders verify their copies and replace damaged blocks with the
 * uploaded blocks (decision 0062). Otherwise a holder that already has the pin would not read its copy at all, and the
 * damage would remain. Called by `copies.ts`.
 */

import type { AbortOptions } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import { askCheck, type CheckQuery, type CopyCalls } from './checked-copy.ts'

/**
 * Maximum number of times that one peer is asked to verify its copy. One request may not be enough. The peer may have
 * to learn of the pin, then pin it again, and then repair it, and it is asked again after each of these steps.
 */
const MAX_CHECKS = 5
/**
 * How long an upload waits for a storing member to verify its copy. Such a member is not trusted, and could claim to be
 * verifying forever. After the timeout, the upload goes on and the member finishes on its own.
 */
const STORING_WAIT_MS = 10_000

export interface RepairInit {
  readonly calls: CopyCalls
  readonly peer: PeerIdString
  readonly isStoring: boolean
  readonly question: CheckQuery
  /**
   * Waits while the peer fetches blocks.
   *
   * @returns why the peer has no copy, or undefined if it has one
   */
  readonly awaitCopy: (signal: AbortSignal) => Promise<string | undefined>
}

/**
 * Makes one peer verify its copy, and waits for any repair.
 *
 * @returns why the peer has no intact copy, or undefined if it has one or is a storing member that takes too long
 */
export async function repairCopy(init: RepairInit, call: AbortOptions): Promise<string | undefined> {
  const { calls, peer, isStoring, question, awaitCopy } = init
  const limits = [call.signal, isStoring ? AbortSignal.timeout(STORING_WAIT_MS) : undefined]
  const signal = AbortSignal.any(limits.filter((limit) => limit !== undefined))
  try {
    for (let checks = 1; ; checks++) {
      let answer = await askCheck(calls, peer, question, { signal })
      while (answer.state === 'checking') answer = await askCheck(calls, peer, question, { signal })
      if (answer.state !== 'fetching' && answer.state !== 'failed') return undefined
      const cause = checks === MAX_CHECKS ? `its check has failed: ${answer.detail}` : await awaitCopy(signal)
      if (cause !== undefined) return cause
    }
  } catch (error) {
    call.signal?.throwIfAborted()
    if (!signal.aborted) throw error
    return undefined
  }
}
