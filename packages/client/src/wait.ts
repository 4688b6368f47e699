/**
 * Waits until a pin has enough copies, as the command line's `--wait` does. {@link waitForStatus} polls the status, and
 * {@link judgeProgress} decides whether to keep waiting.
 *
 * The wait fails only if the required number of copies cannot be reached any more. IPFS Cluster, in contrast, gives up
 * as soon as any peer reports an error.
 */

import { parseCid } from './api/identifiers.ts'
import type { GlobalPinInfo, PinInfoShort } from './api/status-codec.ts'
import type { TrackerStatus } from './api/types.ts'
import type { QuorateClient } from './client.ts'
import { pause } from './requester.ts'

/** The statuses that count as a failed copy. The wait does not expect them to change. */
const failed: ReadonlySet<TrackerStatus> = new Set<TrackerStatus>([
  'undefined',
  'cluster_error',
  'pin_error',
  'unpin_error'
])

/** Statuses of a CID that is not in the pinset. */
const removed: ReadonlySet<TrackerStatus> = new Set<TrackerStatus>([
  'unpinned',
  'unpinning',
  'unpin_queued',
  'unpin_error'
])

export interface WaitTarget {
  readonly status: 'pinned' | 'unpinned'
  /**
   * The number of peers that must reach the status. A value of 0 or less, or a value above the number of peers, means
   * all peers.
   */
  readonly limit: number
}

export type Verdict =
  | { readonly type: 'reached' }
  | { readonly type: 'waiting' }
  /** `reason` explains in one sentence why the target cannot be reached. */
  | { readonly type: 'failed'; readonly reason: string }

/**
 * Decides from a pin's status whether the target is reached, still pending, or unreachable. Storing members whose
 * copies do not count towards the minimum are always ignored. When waiting for `pinned`, peers to which the pin is not
 * allocated (status `remote`) are ignored too.
 */
export function judgeProgress(info: GlobalPinInfo, target: WaitTarget): Verdict {
  const concerned = Object.entries(info.peerMap).filter(
    ([, copy]) => copy.storing !== 'uncounted' && (target.status !== 'pinned' || copy.status !== 'remote')
  )
  if (concerned.length === 0) return { type: 'waiting' }
  // This cannot be a new pin that is still propagating, because the peer that accepted a pin knows it immediately.
  if (target.status === 'pinned' && Object.values(info.peerMap).every((copy) => removed.has(copy.status)))
    return { type: 'failed', reason: `${info.cid} is not in the pinset, so no peer will pin it` }
  const needed = target.limit > 0 ? Math.min(target.limit, concerned.length) : concerned.length
  const full = concerned.filter(([, copy]) => copy.storing === undefined)
  // Storing members may report copies that they do not have. So if any full member is involved, at least one full
  // member must reach the status.
  const isOnlyClaimed = full.length > 0 && full.every(([, copy]) => copy.status !== target.status)
  const there = isOnlyClaimed ? 0 : concerned.filter(([, copy]) => copy.status === target.status).length
  if (there >= needed) return { type: 'reached' }
  const broken = concerned.filter(([, copy]) => failed.has(copy.status))
  const isHopeless = isOnlyClaimed && full.every(([, copy]) => failed.has(copy.status))
  if (concerned.length - broken.length >= needed && !isHopeless) return { type: 'waiting' }
  return {
    type: 'failed',
    reason:
      `${needed} of ${concerned.length} peers should have ${info.cid} ${target.status}, ${there} have, and ` +
      `${broken.length} cannot: ${broken.map(([peer, copy]) => describeCopy(peer, copy)).join('; ')}`
  }
}

function describeCopy(peer: string, copy: PinInfoShort): string {
  return `${copy.peername || peer} is in ${copy.status}${copy.error === '' ? '' : ` (${copy.error})`}`
}

/** Thrown when the required number of copies cannot be reached any more. */
export class WaitFailedError extends Error {
  static override readonly name = 'WaitFailedError'
  override readonly name = 'WaitFailedError'
  /** The last status of the pin that was received. */
  readonly info: GlobalPinInfo

  constructor(reason: string, info: GlobalPinInfo) {
    super(reason)
    this.info = info
  }
}

export interface WaitOptions extends WaitTarget {
  /** Interval between two requests. @default 1000 */
  readonly intervalMs?: number
  readonly signal?: AbortSignal
}

/** A peer that has just joined, or is restarting, cannot be asked for a moment. It gets this long to answer. */
const SILENCE_MS = 10_000

/** Whether the target would still be reachable if the peers that did not answer were at work. */
function dependsOnSilentPeer(info: GlobalPinInfo, target: WaitTarget): boolean {
  const peerMap = { ...info.peerMap }
  for (const [peer, copy] of Object.entries(peerMap))
    if (copy.status === 'cluster_error') peerMap[peer] = { ...copy, status: 'pinning' }
  return judgeProgress({ ...info, peerMap }, target).type !== 'failed'
}

/**
 * Polls the status of a CID until enough peers have reached the target status.
 *
 * @returns the status at the moment when the target is reached
 * @throws {WaitFailedError} if the target cannot be reached any more
 * @throws the signal's reason if it is aborted, or any error of `client.status`
 */
export async function waitForStatus(client: QuorateClient, cid: string, options: WaitOptions): Promise<GlobalPinInfo> {
  const { signal, intervalMs = 1000 } = options
  const canonical = parseCid(cid)
  for (let hopefulAtMs = performance.now(); ; ) {
    const info = await client.status(canonical, signal === undefined ? {} : { signal })
    const verdict = judgeProgress(info, options)
    if (verdict.type === 'reached') return info
    if (verdict.type === 'waiting') hopefulAtMs = performance.now()
    else if (performance.now() - hopefulAtMs > SILENCE_MS || !dependsOnSilentPeer(info, options))
      throw new WaitFailedError(verdict.reason, info)
    await pause(intervalMs, signal)
    signal?.throwIfAborted()
  }
}
