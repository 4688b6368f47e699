/**
 * Detects stuck copies while `--wait` is waiting for a pin. A peer that cannot reach the content stays in `pinning`
 * until its attempt times out, which takes minutes. This module notices that sooner, and looks for a blocked port as
 * the cause. Called by `pin-flags.ts`.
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

/** A copy is considered stuck if it makes no progress for this long. */
const STUCK_MS = 5_000
/** Minimum time between two health checks, which are expensive because all nodes dial each other. */
const CHECK_PAUSE_MS = 30_000

/**
 * Returns the peers that have received no block between two status snapshots. Progress is detected through the text in
 * `next`, which includes the number of blocks.
 */
const stuckPeers = (before: GlobalPinInfo, after: GlobalPinInfo): string[] =>
  Object.entries(after.peerMap).flatMap(([peer, { status, next }]) =>
    status === 'pinning' && next === before.peerMap[peer]?.next ? [peer] : []
  )

/**
 * Returns the connection failure that cuts a peer off from all peers that have the content. Returns undefined if at
 * least one of them may be reachable.
 */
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

/**
 * Explains the copies that are stuck.
 *
 * @returns the status of all copies, in which copies behind a blocked port are changed to `pin_error`, and a warning
 *   for each stuck copy
 */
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
 * Prints one warning for each stuck copy. The promise never resolves, and rejects when the signal is aborted.
 *
 * @param options - if `mayFail` is true, the promise also rejects with a {@link WaitFailedError} when blocked ports
 *   make the required number of copies impossible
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
      // IPFS Cluster has no health checks. The warning is still valid without them.
    }
    const info = await client.status(cid, { signal })
    const { peerMap, warnings } = explainStuck(before, info, checks)
    const verdict = judgeProgress({ ...info, peerMap }, target)
    if (mayFail && verdict.type === 'failed') throw new WaitFailedError(printable(verdict.reason), info)
    for (const warning of warnings.filter((text) => !reported.has(text))) {
      reported.add(warning)
      await warn(warning)
    }
    await pauseOrThrow(CHECK_PAUSE_MS, signal)
  }
  for (;;) {
    signal.throwIfAborted()
    // Ignore other errors. `waitForStatus` makes the same requests and handles their failures.
    await look().catch((error: unknown) => {
      if (error instanceof WaitFailedError) throw error
    })
  }
}
