/** Waits for the copies of one pin, for as long as enough of its holders make progress. */

import { once } from 'node:events'
import { Backoff, errorMessage } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { CopyStatus } from '@quorate/ports'

/**
 * How long `add` keeps waiting once the minimum number of copies seems out of reach, because too many holders are
 * unreachable or failing. Documented in `docs/reference/api-add.md`.
 */
const ABSENCE_MS = 5000
/**
 * If a holder has not started to pin within this time, the upload stops counting on its copy. The holder's IPFS node
 * may be down, or its queue may be long.
 */
const QUEUE_MS = 10_000
/**
 * If a holder receives no new block for this long, the upload stops counting on its copy. The upload cannot wait for
 * the holder to report a failure, because a holder retries forever, even if the only node with the content is down.
 */
const STALL_MS = 60_000
/**
 * If a holder receives no block for this long, the ports between the holder and this peer are tested. If a port is
 * blocked, the upload immediately stops counting on that holder's copy.
 */
const SUSPECT_MS = 2000
const CHECK_AGAIN_MS = 15_000
const FIRST_PAUSE_MS = 4
const LONGEST_PAUSE_MS = 250
/**
 * The abort reason for status requests that are no longer needed. It is created once, because capturing the stack trace
 * of a new error costs as much as a call to another peer.
 */
const ENOUGH = new Error('there are enough copies')

export interface AwaitCopiesInit {
  readonly holders: readonly PeerIdString[]
  readonly count: number
  /** Requests the status of the pin from a peer. The peer may delay its response if it has no copy yet. */
  readonly statusOf: (peer: PeerIdString, signal: AbortSignal) => Promise<CopyStatus>
  /**
   * Looks for a blocked port between this peer and a peer that receives no blocks, and returns a description if it
   * finds one.
   */
  readonly blockerTo?: ((peer: PeerIdString, signal: AbortSignal) => Promise<string | undefined>) | undefined
  /** Called after each response. `cause` returns why the peer has no copy, and is undefined if the peer has a copy. */
  readonly onStatus?: (peer: PeerIdString, cause: (() => string) | undefined, isHopeful: boolean) => void
  readonly signal: AbortSignal
}

type Answer = Pick<CopyStatus, 'status' | 'error' | 'blockCount'>

const unreachable = (error: unknown): Answer => ({ status: 'cluster_error', error: errorMessage(error) })

function causeOf({ status, error }: Answer, idleMs: number): string {
  if (status === 'cluster_error') return `its status is unknown: ${error}`
  if (error !== '') return `its attempt has failed: ${error}`
  if (status === 'pinning') return `it has received no block for ${Math.round(idleMs / 1000)} s`
  return status === 'pin_queued' ? 'the pin waits in its queue' : 'it has not learned of the pin yet'
}

/**
 * Waits until `count` holders have the pin on disk, and returns the number of copies.
 *
 * If too many holders are unreachable or failing, `count` cannot be reached. When that has lasted for five seconds, the
 * function returns the smaller number. It never gives up on a holder that is still receiving blocks.
 *
 * @throws the abort reason of `signal`
 */
export async function awaitCopies(init: AwaitCopiesInit): Promise<number> {
  const { holders, count, onStatus, signal } = init
  const finished = new AbortController()
  const either = AbortSignal.any([signal, finished.signal])
  let copies = 0
  /** Peers that may still complete their copy. */
  const hopeful = new Set(holders)
  let giveUp: NodeJS.Timeout | undefined
  const onChange = () => {
    if (copies >= count) finished.abort(ENOUGH)
    else if (copies + hopeful.size < count) giveUp ??= setTimeout(() => finished.abort(ENOUGH), ABSENCE_MS)
    else {
      clearTimeout(giveUp)
      giveUp = undefined
    }
  }
  const watch = async (peer: PeerIdString) => {
    for await (const { isPinned, isHopeful, cause } of watchCopy(peer, init, either)) {
      if (either.aborted) return
      if (isPinned) copies++
      if (isHopeful) hopeful.add(peer)
      else hopeful.delete(peer)
      onStatus?.(peer, isPinned ? undefined : cause, isHopeful)
      onChange()
    }
  }
  onChange()
  for (const peer of holders) void watch(peer)
  if (!either.aborted) await once(either, 'abort')
  clearTimeout(giveUp)
  signal.throwIfAborted()
  return copies
}

/**
 * Waits until one peer has its copy, or until the peer has been unreachable or failing for five seconds.
 *
 * @returns why the peer has no copy, or undefined if it has one
 */
export async function awaitCopy(
  peer: PeerIdString,
  statusOf: AwaitCopiesInit['statusOf'],
  signal: AbortSignal
): Promise<string | undefined> {
  let cause: (() => string) | undefined
  const onStatus: AwaitCopiesInit['onStatus'] = (_peer, latest) => {
    cause = latest
  }
  const copies = await awaitCopies({ holders: [peer], count: 1, statusOf, onStatus, signal })
  return copies > 0 ? undefined : (cause?.() ?? 'it has not answered')
}

/**
 * Polls a peer until it has its copy, and yields the state after each response. `isHopeful` is true if the peer may
 * still complete its copy.
 */
async function* watchCopy(
  peer: PeerIdString,
  { statusOf, blockerTo }: AwaitCopiesInit,
  signal: AbortSignal
): AsyncGenerator<{ isPinned: boolean; isHopeful: boolean; cause: () => string }> {
  let waitedMs = 0
  let progressAtMs = 0
  // The peer's block count restarts at zero with each attempt, so only a new maximum means progress.
  let mostBlocks = 0
  let blocker: string | undefined
  let checkAtMs = 0
  const lookForBlocker = async (): Promise<void> => {
    checkAtMs = waitedMs + CHECK_AGAIN_MS
    const blocksBefore = mostBlocks
    const found = await blockerTo?.(peer, signal)
    if (mostBlocks === blocksBefore) blocker = found
  }
  for (const backoff = new Backoff(FIRST_PAUSE_MS, LONGEST_PAUSE_MS); !signal.aborted; await backoff.wait(signal)) {
    const askedAtMs = performance.now()
    const answer: Answer = await statusOf(peer, signal).catch(unreachable)
    if (signal.aborted) return
    const isPinned = answer.status === 'pinned'
    const { blockCount = 0 } = answer
    waitedMs += performance.now() - askedAtMs
    if (blockCount > mostBlocks) progressAtMs = waitedMs
    mostBlocks = Math.max(mostBlocks, blockCount)
    const idleMs = waitedMs - progressAtMs
    // If blocks are arriving, discard any earlier finding of a blocked port.
    if (idleMs < SUSPECT_MS) blocker = undefined
    else if (!isPinned && waitedMs >= checkAtMs) lookForBlocker().catch(() => undefined)
    const isHopeful = blocker === undefined && isUnderWay(answer, waitedMs, idleMs)
    yield { isPinned, isHopeful, cause: () => blocker ?? causeOf(answer, idleMs) }
    if (isPinned) return
    waitedMs += backoff.ms
  }
}

function isUnderWay({ status }: Answer, waitedMs: number, idleMs: number): boolean {
  if (status === 'pinning') return idleMs < STALL_MS
  // `unpinned` means that the peer has not applied the new pin yet.
  return (status === 'unpinned' || status === 'pin_queued') && waitedMs < QUEUE_MS
}
