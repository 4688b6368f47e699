/**
 * Ends the leases of this peer's IPFS node (decision 0100). A lease keeps the content of a write that may still commit.
 * So the cluster must first pass the lease's fence, and the tracker must have seen every change up to then. A pin that
 * the lease has made then either belongs to the tracker, or is removed because nothing needs it. Used by `tracker.ts`.
 */

import { type AbortOptions, Backoff, errorMessage, invariant, slicesOf, Tasks, Wakeup } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import type { LeaseEnd, StoredLease } from '@quorate/ipfs'
import type { Fences } from '@quorate/ports'
import { decideOnChange, type PinChange } from './decide.ts'
import type { LastVersions } from './last-versions.ts'
import { idOf, type Update } from './operation-store.ts'
import type { TrackerParts } from './parts.ts'
import { selfOf } from './parts.ts'
import { placeholderPin } from './reconcile.ts'

/** On a client, each lease whose write the tracker has not seen costs a call to a server. */
const LOOKUPS_AT_ONCE = 32
const ENDS_AT_ONCE = 2048
const RETRY_MS = { first: 250, longest: 10_000 } as const

export interface LeasesComponents
  extends TrackerParts<'peerId' | 'connector' | 'store' | 'lookUp' | 'write' | 'clock' | 'logger'> {
  readonly versions: Pick<LastVersions, 'has' | 'adopt'>
  /** Makes the cluster pass a fence. Returns the fence that it has reached, once the tracker has stored all changes. */
  readonly pass: (fence: number, options: AbortOptions) => Promise<number>
  readonly fences?: Pick<Fences, 'passed'> | undefined
}

/** A pin that was made for another database is left alone, like any pin that the tracker has not made. */
const isOwn = (pinnedFor: string, { id }: LeasesComponents['store']): boolean => pinnedFor !== '' && pinnedFor === id

/** Returns the lease on the newest version of each lineage. */
export function newestVersions(leases: Iterable<StoredLease>): StoredLease[] {
  const sorted = [...leases].sort((a, b) => a.timestampMs - b.timestampMs || a.fence - b.fence)
  return [...new Map(sorted.flatMap((lease) => (lease.lineage ? [[lease.lineage, lease]] : []))).values()]
}

export class Leases {
  /** False while the node is known to have no lease. */
  isActive = true
  readonly #parts: LeasesComponents
  readonly #tasks = new Tasks()
  readonly #granted = new Wakeup()
  #grants = 0
  /** Whether a leased version of a tree may have been committed and replaced without the tracker seeing it. */
  #hasMissed = true

  constructor(components: LeasesComponents) {
    this.#parts = components
  }

  start(): void {
    this.#tasks.run(() => this.#run(this.#tasks.signal))
  }

  stop(): Promise<void> {
    return this.#tasks.stop()
  }

  /** Implements `Embedder.onLease`. */
  async onLease(): Promise<string> {
    this.isActive = true
    this.#grants++
    this.#granted.wake()
    return this.#parts.store.id || (await this.#parts.store.ensureId())
  }

  /** Must be called when the tracker drops changes of the pinset. */
  loseChanges(): void {
    this.#hasMissed = true
  }

  /** Returns the leases whose content is complete and pinned on the node. Never rejects. */
  async among(cids: readonly CidString[]): Promise<ReadonlyMap<CidString, StoredLease>> {
    const listing = this.isActive ? this.#parts.connector.embedded?.leases?.list(cids) : undefined
    const leases = (await listing?.catch(() => undefined)) ?? []
    return new Map(leases.flatMap((lease) => (lease.isPinned ? [[lease.cid, lease]] : [])))
  }

  async #run(signal: AbortSignal): Promise<void> {
    for (const backoff = new Backoff(RETRY_MS.first, RETRY_MS.longest); !signal.aborted; ) {
      try {
        const grants = this.#grants
        const leases = (await this.#parts.connector.embedded?.leases?.list(undefined, { signal })) ?? []
        if (leases.length > 0 && !(await this.#endAll(leases, signal))) await backoff.wait(signal)
        else backoff.reset()
        this.isActive = leases.length > 0 || grants !== this.#grants
        if (!this.isActive) await this.#granted.wait(undefined, signal)
      } catch (error) {
        if (!signal.aborted) this.#parts.logger.debug({ error: errorMessage(error) }, 'cannot end leases yet')
        await backoff.wait(signal)
      }
    }
  }

  /** Returns whether any lease has ended. */
  async #endAll(leases: readonly StoredLease[], signal: AbortSignal): Promise<boolean> {
    const { store, versions, pass } = this.#parts
    const last = leases.reduce((most, { fence }) => Math.max(most, fence), 0)
    const reached = await pass(last, { signal })
    if (this.#hasMissed) {
      this.#hasMissed = false
      const own = leases.filter(({ isPinned, pinnedFor }) => isPinned && isOwn(pinnedFor, store))
      await Promise.all(newestVersions(own).map((lease) => versions.adopt(lease)))
    }
    let count = 0
    for (const some of slicesOf(leases, ENDS_AT_ONCE)) count += await this.#end(some, reached, signal)
    return count > 0
  }

  async #end(leases: readonly StoredLease[], reached: number, signal: AbortSignal): Promise<number> {
    const { connector, store, lookUp, write, versions, clock } = this.#parts
    const ids = leases.map(({ cid }) => idOf(cid))
    const known = await store.entries(ids)
    // A fence that the log cannot reach is from a cluster that was lost. The pin then stays, as an unexplained one.
    const unseen = leases.filter(
      ({ pinnedFor, fence }, at) => isOwn(pinnedFor, store) && !known[at]!.held && fence <= reached
    )
    if (unseen.length > 0) {
      const passed = (await this.#parts.fences?.passed({ signal })) ?? 0
      const open = unseen.find(({ fence }) => fence > passed)
      invariant(open === undefined, () => `the lease on ${open!.cid} was about to end while its write could commit`)
    }
    const standings = new Map<CidString, Awaited<ReturnType<typeof lookUp>>>()
    for (const some of slicesOf(unseen, LOOKUPS_AT_ONCE))
      await Promise.all(some.map(async ({ cid }) => standings.set(cid, await lookUp(cid, { signal }))))
    return await store.exclusive(async () => {
      const [ends, updates]: [LeaseEnd[], Update[]] = [[], []]
      for (const [at, before] of (await store.entries(ids)).entries()) {
        const [id, { cid, serial }] = [ids[at]!, leases[at]!]
        if (before.operation?.kind === 'pin' && before.operation.phase === 'queued') continue
        const standing = before.held ? undefined : standings.get(cid)
        const isNeeded = standing !== undefined && ((standing.pin ?? standing.kept) !== undefined || versions.has(cid))
        ends.push({ cid, serial, unpins: standing !== undefined && !isNeeded })
        if (!isNeeded) continue
        const { pin } = standing
        const change: PinChange = pin ? { type: 'pin', pin } : { type: 'unpin', cid, pin: placeholderPin(id) }
        updates.push({
          id,
          before,
          after: decideOnChange({ ...before, held: true }, change, selfOf(this.#parts), clock.now())
        })
      }
      if (updates.length > 0) await write(updates)
      // From now on, only the tracker's records say why the node has these pins.
      await store.sync()
      await connector.embedded?.leases?.end(ends, { signal })
      return ends.length
    })
  }
}
