/**
 * Replicates the denied CIDs to a client, in the stream of `follow-stream.ts`. The server sends the whole list when the
 * stream begins, and afterwards only changes. The reasons for the denials are not part of the stream.
 */

import type { CidString } from '@quorate/client/api'
import type { DeniedBlock } from '@quorate/ports'
import type { Feed, FollowRow } from '../../../client-role/follow-stream.ts'
import type { FeedReceiver } from '../../../client-role/follower.ts'
import type { PinsetState } from '../../../state/pinset-state.ts'
import { hashOfCid, type StoredDenials } from '../../../state/takedown/stored-denial.ts'

/** Maximum number of changes in one row. Each takes about 90 bytes. */
const BLOCKS_PER_ROW = 700

type DenialNews = NonNullable<FollowRow['denials']>

/** Sends the denials to one client. The server creates a sender for each stream. */
export class DenialSender implements Feed {
  readonly #denials: Pick<PinsetState['denials'], 'all' | 'watch'>
  /** The list that the client will have after all changes in `#unsent` have been sent. */
  #told: StoredDenials | undefined
  #unsent: DenialNews['changes'] = []

  constructor(denials: Pick<PinsetState['denials'], 'all' | 'watch'>) {
    this.#denials = denials
  }

  watch(listener: () => void): () => void {
    return this.#denials.watch(listener)
  }

  hasNews(): boolean {
    return this.#denials.all !== this.#told || this.#unsent.length > 0
  }

  take(): Partial<FollowRow> {
    const [denials, told] = [this.#denials.all, this.#told]
    if (this.#unsent.length === 0) {
      for (const [hash, { cid }] of told ?? []) if (!denials.has(hash)) this.#unsent.push({ cid })
      for (const [hash, { cid, erasedIndex }] of denials) {
        const before = told?.get(hash)
        if (before?.cid !== cid || before.erasedIndex !== erasedIndex) this.#unsent.push({ cid, erasedIndex })
      }
      this.#told = denials
    }
    const changes = this.#unsent.splice(0, BLOCKS_PER_ROW)
    return { denials: { isFirst: told === undefined, changes, isLast: this.#unsent.length === 0 } }
  }
}

/**
 * Keeps the denied CIDs that a client has received. A change that spans several rows takes effect only when its last
 * row has arrived.
 */
export class DenialReceiver implements FeedReceiver {
  #byHash: ReadonlyMap<string, DeniedBlock> | undefined
  #blocks: readonly DeniedBlock[] = []
  #arriving: Map<string, DeniedBlock> | undefined
  #isReceived = false
  readonly #listeners = new Set<() => void>()

  isKnown(): boolean {
    return this.#byHash !== undefined
  }

  blocks(): readonly DeniedBlock[] {
    return this.#blocks
  }

  has(cid: CidString): boolean {
    return this.#byHash?.has(hashOfCid(cid)) === true
  }

  watch(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  /** Whether a server has sent the whole list. */
  isReceived(): boolean {
    return this.#isReceived
  }

  /**
   * Uses the list that the previous run has saved, unless a server has already sent one. No entry is marked as erased,
   * because its denial may have been lifted since.
   */
  assume(cids: readonly CidString[]): void {
    if (!this.isKnown()) this.#publish(new Map(cids.map((cid) => [hashOfCid(cid), { cid, erasedIndex: 0 }])))
  }

  receive({ denials: news }: Partial<FollowRow>): void {
    if (news === undefined) return
    const next = news.isFirst ? new Map<string, DeniedBlock>() : (this.#arriving ?? new Map(this.#byHash))
    for (const { cid, erasedIndex } of news.changes) {
      if (erasedIndex === undefined) next.delete(hashOfCid(cid))
      else next.set(hashOfCid(cid), { cid, erasedIndex })
    }
    this.#arriving = news.isLast ? undefined : next
    this.#isReceived ||= news.isLast
    if (news.isLast) this.#publish(next)
  }

  #publish(next: ReadonlyMap<string, DeniedBlock>): void {
    const before = this.#byHash
    const isSame = ([hash, { cid, erasedIndex }]: [string, DeniedBlock]): boolean =>
      before?.get(hash)?.cid === cid && before.get(hash)?.erasedIndex === erasedIndex
    // Do not notify the listeners if nothing has changed. Every new stream resends the whole list, and a notification
    // makes the peer drop its caches.
    if (before?.size === next.size && next.entries().every(isSame)) return
    this.#byHash = next
    this.#blocks = [...next.values()]
    for (const listener of this.#listeners) listener()
  }
}
