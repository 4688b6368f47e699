/**
 * The actions that `copy-checks.ts` performs on this peer's copies: reading the status of a copy, verifying it,
 * repairing it, and taking over the content of a removed pin from a peer that is being drained.
 */

import { type AbortOptions, Deadline } from '@quorate/base'
import type { PinCheck, PinProgress, PinRoot } from '@quorate/ipfs'
import type { PinTracker } from '@quorate/ports'
import type { CheckAnswer } from '../../cluster/rpc/methods.ts'
import { type CopyChecksComponents, MAX_DETAIL_LENGTH } from './copy-checks.ts'
import { concerns, covers } from './decide.ts'
import type { KuboRepair } from './kubo-repair.ts'
import { queuedOperation } from './operation.ts'
import { idOf } from './operation-store.ts'
import type { TrackerParts } from './parts.ts'
import { selfOf } from './parts.ts'
import { TreeCopies, type TreeCopiesComponents } from './tree-copies.ts'

/**
 * Fetching the content of a removed pin fails after this time without progress. This is shorter than the default
 * timeout of a pin, because the content comes from a member that is known to be up.
 */
const STALL_MS = 30_000

export interface OwnCopiesComponents
  extends TrackerParts<'peerId' | 'pinset' | 'connector' | 'store' | 'lookUp' | 'write' | 'clock' | 'logger'> {
  readonly tracker: Pick<PinTracker, 'status' | 'recover'>
  readonly versions: TreeCopiesComponents['versions']
  readonly repairInKubo: KuboRepair
}

export function ownCopies(parts: OwnCopiesComponents): Omit<CopyChecksComponents, 'clock' | 'stopping'> {
  const trees = new TreeCopies(parts)
  return {
    async unsettled(request, options) {
      const { cid, tree } = request
      const latest = tree && (await trees.latest(cid, tree.lineage, options))
      if (tree === undefined || latest === undefined) return await unsettled(parts, request, options)
      // An earlier version must not stand in for newer ones that this peer cannot get. The caller may be their only
      // holder.
      const failure = await trees.failure(tree.lineage, latest, options)
      if (failure !== undefined) return failure
      if (await trees.hasOneOf(tree, latest, options)) return undefined
      const isCurrent = latest.cid === cid
      if (isCurrent && (await unsettled(parts, request, options)) === undefined) return undefined
      return { state: 'fetching', detail: '' }
    },
    lineageOf: (request, options) => trees.lineageToCheck(request, options),
    async verify(root, signal, lineage) {
      const check = await (lineage ? trees.read(root.cid, lineage, { signal }) : read(parts, root, signal))
      if (check.isWhole) return check
      const latest = lineage === undefined ? undefined : await trees.latest(root.cid, lineage, { signal })
      await queueRepair(parts, latest ?? root, check)
      return check
    },
    keep: (root, signal) => keep(parts, root, signal),
    knowsFetches: parts.connector.embedded !== undefined
  }
}

async function unsettled(
  parts: OwnCopiesComponents,
  root: PinRoot,
  options: AbortOptions
): Promise<CheckAnswer | undefined> {
  const pin = await parts.pinset.get(root.cid)
  if (pin === undefined || !concerns(pin, selfOf(parts)) || !covers(pin.mode, root))
    return { state: 'failed', detail: 'the pin is not allocated to it' }
  let info = await parts.tracker.status(root.cid, options)
  if (info.status === 'unexpectedly_unpinned') info = await parts.tracker.recover(root.cid, options)
  const { status, error, attemptCount } = info
  if (status === 'pinned') return undefined
  const isFetching = status === 'pinning' || status === 'pin_queued' || (status === 'pin_error' && attemptCount === 0)
  return { state: isFetching ? 'fetching' : 'failed', detail: (error || status).slice(0, MAX_DETAIL_LENGTH) }
}

async function read({ connector }: OwnCopiesComponents, root: PinRoot, signal: AbortSignal): Promise<PinCheck> {
  if (connector.verifyPin === undefined) throw new Error('its IPFS node cannot check a pin')
  return await connector.verifyPin(root, { signal })
}

async function queueRepair(parts: OwnCopiesComponents, root: PinRoot, check: PinCheck): Promise<void> {
  const { pinset, store, write, clock, logger } = parts
  const id = idOf(root.cid)
  await store.exclusive(async () => {
    const [[before], pin] = await Promise.all([store.entries([id]), pinset.get(root.cid)])
    if (before === undefined || pin === undefined || !concerns(pin, selfOf(parts))) return
    logger.warn({ cid: root.cid, reason: check.detail }, 'a copy is damaged and is repaired from the other peers')
    const operation = { ...queuedOperation('pin', pin, clock.now()), error: check.detail, isRepair: true }
    await write([{ id, before, after: { operation, held: true } }])
  })
}

/**
 * Fetches and verifies the content of a removed pin, so that this peer retains it. The result is the same as if this
 * peer had been a holder when the pin was removed: the IPFS node pins the content, and the operation store records the
 * deadline at which `kept-copies.ts` releases it.
 */
async function keep(parts: OwnCopiesComponents, root: PinRoot, signal: AbortSignal): Promise<PinCheck> {
  const { connector, store, lookUp, write, repairInKubo } = parts
  const { cid } = root
  const { kept } = await lookUp(cid, { signal })
  if (kept === undefined || !covers(kept.mode, root)) return { isWhole: false, detail: 'the trash does not keep it' }
  const { mode } = kept
  const id = idOf(cid)
  /**
   * Pins the content, and records until when it must be retained. Returns true if the IPFS node fetched or read every
   * block while pinning, so that no further verification is needed.
   */
  const fetch = async (isRepair: boolean): Promise<boolean> => {
    using deadline = new Deadline(STALL_MS, signal, () => new Error('no peer sends its blocks'))
    let last: PinProgress | undefined
    const onProgress = (progress: PinProgress): void => {
      if (progress.blocks > (last?.blocks ?? 0)) deadline.resume()
      last = progress
    }
    if (isRepair) await repairInKubo({ cid, mode }, deadline.signal, onProgress)
    if (!covers((await connector.pinLsCid(cid, { signal })) ?? 'absent', kept))
      await connector.pin(cid, { mode, isPrivate: true, signal: deadline.signal, onProgress })
    await store.exclusive(async () => {
      const [entry] = await store.entries([id])
      // Read the trash again, because the pin may have been purged or restored during the fetch. In that case, record a
      // deadline that has already passed, so that `kept-copies.ts` ends the retention soon.
      const now = await lookUp(cid, { signal }).catch(() => ({ kept }))
      await write([{ id, before: entry!, after: entry!, kept: now.kept ?? { mode, untilMs: 0 } }])
      // This record is the only trace of why the node has the pin. Without it, the content would stay forever.
      await store.sync()
    })
    return last?.unreadBlocks === 0
  }
  if (await fetch(false)) return { isWhole: true, detail: '' }
  const check = await read(parts, root, signal)
  if (check.isWhole) return check
  await fetch(true)
  return await read(parts, root, signal)
}
