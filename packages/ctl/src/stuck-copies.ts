/**
 * Watches the copies while `--wait` waits for them. A peer that cannot reach the content stays in `pinning` until its attempt times out, which takes
 * minutes. This finds the blocked port instead. Called by `pin-flags.ts`.
 */

import { pauseOrThrow } from '@quorate/base'
import {
  describePortCheck,
  type GlobalPinInfo,
  judgeProgress,
  type NodeCheck,
  WaitFailedError,
  type WaitTarget
} from '@quorate/client'
import type { Context } from './context.ts'
import { printable } from './layout.ts'

/** A copy counts as stuck if it is the same after this time. */
const STUCK_MS = 5_000
/** The check makes all nodes dial each other, so it is not repeated sooner. */
const CHECK_PAUSE_MS = 30_000

/** The peers that have received no block between two statuses. `next` has the number of blocks, also in earlier releases. */
const stuckPeers = (before: GlobalPinInfo, after: GlobalPinInfo): string[] =>
  Object.entries(after.peerMap).flatMap(([peer, { status, next }]) =>
    status === 'pinning' && next === before.peerMap[peer]?.next ? [peer] : []
  )

/** Why a peer gets nothing from any of the peers that have the content; undefined if it may. */
function blockerOf(peer: string, { peerMap }: GlobalPinInfo, checks: readonly NodeCheck[]): string | undefined {
  const failure = (from: string, to: string): string | undefined => {
    const node = checks.find(({ id }) => id === from)
    const port = node?.ports.find((check) => check.peer === to && check.network === 'ipfs')
    return port?.state === 'closed' || port?.state === 'unconnected' ? describePortCheck(node!.name, port) : undefined
  }
  const reasons = Object.keys(peerMap)
    .filter((source) => peerMap[source]!.status === 'pinned')
    .map((source) => failure(peer, source) ?? failure(source, peer))
  return reasons.includes(undefined) ? undefined : reasons[0]
}

/** @returns the copies, in which those behind a blocked port have failed, and a warning for each that is stuck */
function explainStuck(
  before: GlobalPinInfo,
  info: GlobalPinInfo,
  checks: readonly NodeCheck[]
): Pick<GlobalPinInfo, 'peerMap'> & { readonly warnings: readonly string[] } {
  const peerMap = { ...info.peerMap }
  const warnings: string[] = []
  for (const peer of stuckPeers(before, info)) {
    const copy = peerMap[peer]!
    const blocker = blockerOf(peer, info, checks)
    if (blocker !== undefined) peerMap[peer] = { ...copy, status: 'pin_error', error: blocker }
    warnings.push(`${copy.peername || peer} receives no block${blocker ? `, because ${blocker}` : ''}. Still waiting`)
  }
  return { peerMap, warnings }
}

/**
 * Warns once about each copy that is stuck. Never resolves, and rejects when the signal aborts.
 *
 * @param options - `mayFail`: also rejects with a {@link WaitFailedError} if the target cannot be reached without the copies behind blocked ports
 */
export async function watchStuckCopies(
  { client, warn }: Context,
  cid: string,
  { mayFail, signal, ...target }: WaitTarget & { readonly mayFail: boolean; readonly signal: AbortSignal }
): Promise<never> {
  const reported = new Set<string>()
  const look = async (): Promise<void> => {
    await pauseOrThrow(1_000, signal)
    const before = await client.status(cid, { signal })
    await pauseOrThrow(STUCK_MS, signal)
    if (stuckPeers(before, await client.status(cid, { signal })).length === 0) return
    const checks: NodeCheck[] = []
    try {
      for await (const check of client.healthChecks({ signal })) checks.push(check)
    } catch {
      // An earlier release has no checks. The warning is true without them.
    }
    const info = await client.status(cid, { signal })
    const { peerMap, warnings } = explainStuck(before, info, checks)
    const verdict = judgeProgress({ ...info, peerMap }, target)
    if (mayFail && verdict.type === 'failed') throw new WaitFailedError(printable(verdict.reason), info)
    for (const warning of warnings.filter((text) => !reported.has(text))) {
      reported.add(warning)
      await warn(printable(warning))
    }
    await pauseOrThrow(CHECK_PAUSE_MS, signal)
  }
  for (;;) {
    signal.throwIfAborted()
    // Other errors are left to the wait itself, which makes the same requests.
    await look().catch((error: unknown) => {
      if (error instanceof WaitFailedError) throw error
    })
  }
}
