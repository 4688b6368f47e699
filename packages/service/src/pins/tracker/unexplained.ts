/**
 * Finds and releases *unexplained* pins: pins of the IPFS node for which neither the cluster nor the tracker has a
 * reason. They remain when the tracker's records or the cluster's state are lost. Such a pin may be the last copy of a
 * lost write, so only an operator or a purge releases it. Used by `tracker.ts`.
 */

import { type AbortOptions, slicesOf } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import type { PinRoot } from '@quorate/ipfs'
import type { LastVersions } from './last-versions.ts'
import { queuedOperation } from './operation.ts'
import { idOf } from './operation-store.ts'
import type { TrackerParts } from './parts.ts'
import { placeholderPin } from './reconcile.ts'

const PAGE_PINS = 1000
/** On a client, each look-up is a call to a server. */
const LOOKUPS_AT_ONCE = 32

export interface UnexplainedComponents extends TrackerParts<'connector' | 'store' | 'lookUp' | 'write' | 'clock'> {
  readonly versions: Pick<LastVersions, 'has'>
}

/** Lists the unexplained pins of the embedded node. Kubo may have pins of other programs, so it has none. */
export async function* listUnexplained(
  parts: UnexplainedComponents,
  call: AbortOptions
): AsyncGenerator<readonly PinRoot[]> {
  if (parts.connector.embedded === undefined) return
  const page: CidString[] = []
  for await (const { cid } of parts.connector.pinLs(call))
    if (page.push(cid) === PAGE_PINS) yield await unexplainedAmong(parts, page.splice(0), call)
  yield await unexplainedAmong(parts, page, call)
}

/** Queues an unpin for those of the CIDs that are unexplained pins, and returns them. */
export async function releaseUnexplained(
  parts: UnexplainedComponents,
  cids: readonly CidString[],
  call: AbortOptions
): Promise<readonly PinRoot[]> {
  const { store, write, clock } = parts
  const roots = await unexplainedAmong(parts, [...new Set(cids)], call)
  const ids = roots.map(({ cid }) => idOf(cid))
  await store.exclusive(async () => {
    const updates = (await store.entries(ids)).flatMap((before, at) => {
      const operation = queuedOperation('unpin', placeholderPin(ids[at]!), clock.now())
      return before.held ? [] : { id: ids[at]!, before, after: { operation, held: true } }
    })
    await write(updates)
    await store.sync()
  })
  return roots
}

/** A reason passes from a lease to the tracker, and ends with the node's pin. So they are read in that order. */
async function unexplainedAmong(
  { connector, store, lookUp, versions }: UnexplainedComponents,
  cids: readonly CidString[],
  call: AbortOptions
): Promise<PinRoot[]> {
  const leased = new Set((await connector.embedded?.leases?.list(cids, call))?.map(({ cid }) => cid))
  const entries = await store.entries(cids.map(idOf))
  const unknown = cids.filter((cid, at) => !entries[at]!.held && !leased.has(cid) && !versions.has(cid))
  const check = async (cid: CidString): Promise<PinRoot[]> => {
    const { pin, kept } = await lookUp(cid, call)
    const mode = (pin ?? kept) === undefined ? await connector.pinLsCid(cid, call) : undefined
    return mode === undefined ? [] : [{ cid, mode }]
  }
  const roots: PinRoot[] = []
  for (const some of slicesOf(unknown, LOOKUPS_AT_ONCE)) roots.push(...(await Promise.all(some.map(check))).flat())
  return roots
}
