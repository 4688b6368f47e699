/**
 * Lets the holders of content that is added again read their copies, and replace damaged blocks by those of the upload (decision 0062). A holder that has
 * the pin already would otherwise read nothing. Called by `copies.ts`.
 */

import type { AbortOptions } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import { askCheck, type CheckQuery, type CopyCalls } from '../../pins/placement/checked-copy.ts'

/** The peer may first have to learn of the pin, then to renew it, and then to repair it. Each is followed by another question. */
const MAX_CHECKS = 5
/** A member that only stores could claim to be reading without end. It continues without the caller. */
const STORING_WAIT_MS = 10_000

export interface RepairInit {
  readonly calls: CopyCalls
  readonly peer: PeerIdString
  readonly isStoring: boolean
  readonly question: CheckQuery
  /** Waits while the peer fetches blocks. @returns why it has no copy; undefined if it has one */
  readonly awaitCopy: (signal: AbortSignal) => Promise<string | undefined>
}

/** @returns why the peer has no intact copy; undefined if it has one, or cannot tell */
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
