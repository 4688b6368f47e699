/**
 * Waits until a pin has enough copies, for `--wait` of the command line. {@link waitForStatus} requests the status repeatedly, and
 * {@link judgeProgress} decides from it whether to continue.
 *
 * The wait fails only if the required number of copies can no longer be reached. IPFS Cluster gives up as soon as any peer reports an error.
 */

import { parseCid } from './api/identifiers.ts'
import type { GlobalPinInfo, PinInfoShort } from './api/status-codec.ts'
import type { TrackerStatus } from './api/types.ts'
import type { QuorateClient } from './client.ts'
import { pause } from './requester.ts'

/** Statuses that do not change without another request. */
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
  /** The number of peers that must reach the status. 0 or less: all peers. A number above that of the peers also means all. */
  readonly limit: number
}

export type Verdict =
  | { readonly type: 'reached' }
  | { readonly type: 'waiting' }
  /** The reason, in one sentence. */
  | { readonly type: 'failed'; readonly reason: string }

/** Peers without an allocation for a pin (`remote`) are ignored when waiting for it to be pinned. So are members whose copies do not count. */
export function judgeProgress(info: GlobalPinInfo, target: WaitTarget): Verdict {
  const concerned = Object.entries(info.peerMap).filter(
    ([, copy]) => copy.storing !== 'uncounted' && (target.status !== 'pinned' || copy.status !== 'remote')
  )
  if (concerned.length === 0) return { type: 'waiting' }
  // The peer that has accepted a pin knows it at once, so a new pin does not have these statuses at all peers.
  if (target.status === 'pinned' && Object.values(info.peerMap).every((copy) => removed.has(copy.status)))
    return { type: 'failed', reason: `${info.cid} is not in the pinset, so no peer will pin it` }
  const needed = target.limit > 0 ? Math.min(target.limit, concerned.length) : concerned.length
  const full = concerned.filter(([, copy]) => copy.storing === undefined)
  // Members that only store may claim copies that they do not have.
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

/** The required copies can no longer be reached. */
export class WaitFailedError extends Error {
  static override readonly name = 'WaitFailedError'
  override readonly name = 'WaitFailedError'
  /** The last status. */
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

/**
 * @returns the status when the target is reached
 * @throws {WaitFailedError} if the target can no longer be reached; the signal's reason if aborted; any error of `client.status`
 */
export async function waitForStatus(client: QuorateClient, cid: string, options: WaitOptions): Promise<GlobalPinInfo> {
  const { signal, intervalMs = 1000 } = options
  const canonical = parseCid(cid)
  for (;;) {
    const info = await client.status(canonical, signal === undefined ? {} : { signal })
    const verdict = judgeProgress(info, options)
    if (verdict.type === 'reached') return info
    if (verdict.type === 'failed') throw new WaitFailedError(verdict.reason, info)
    await pause(intervalMs, signal)
    signal?.throwIfAborted()
  }
}
