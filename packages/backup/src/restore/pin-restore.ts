/** Decides for each pin of a restore whether and how it is sent to the cluster. */

import { errorMessage, slicesOf } from '@quorate/base'
import { readShareId } from '@quorate/client/api'
import type { Manifest } from '../format/manifest.ts'
import { Batcher } from './batch.ts'
import { BatchSender, type BatchSenderComponents } from './batch-sender.ts'
import type { ErasedIn } from './denials.ts'
import type { ExtrasChoice } from './extras-choice.ts'
import { hasExpired, type ListedPin, withoutExpiry } from './listed-pin.ts'
import type { PinPlan, ShardedPin } from './pin-plan.ts'
import type { RestoredPrivacy } from './privacy.ts'
import type { LeftOutEntry, PinNote, RestoreProgress } from './report.ts'
import { missingAtBackup } from './stored-content.ts'

/** Number of pins in each request that asks the cluster which pins it already has. */
const GROUP_PINS = 1000

export interface PinRestoreOptions extends ExtrasChoice {
  /**
   * What to do with pins that have expired. `keep` restores them without an expiry time, and `skip` leaves them out.
   *
   * @default 'skip'
   */
  readonly expired?: 'skip' | 'keep' | undefined
  /** Called with the current progress, including once for each block that is sent. */
  readonly onProgress?: ((progress: RestoreProgress) => void) | undefined
  /** Maximum size of the content in one request, not counting the content of its first pin. @default 256 MiB */
  readonly batchBytes?: number | undefined
}

export type PinRestoreComponents = Omit<BatchSenderComponents, 'onProgress'> & { readonly privacy: RestoredPrivacy }

export class PinRestore implements AsyncDisposable {
  readonly sender: BatchSender
  readonly expired: PinNote[] = []
  readonly leftOut: LeftOutEntry[] = []
  readonly notes: string[] = []
  readonly #parts: PinRestoreComponents
  readonly #options: PinRestoreOptions
  readonly #signal: AbortSignal
  readonly #totalPins: number
  readonly #wasMissing: ReturnType<typeof missingAtBackup>
  /**
   * The cluster stores the blocks of a batch either as public or as private, so each kind has batches of its own. A
   * public tree is a third kind, because the cluster may restore it into a private tree.
   */
  readonly #batchers = new Map<string, { readonly whole: Batcher; readonly incomplete: Batcher }>()
  #skipped = 0

  constructor(
    components: PinRestoreComponents,
    backup: Manifest,
    totalPins: number,
    options: PinRestoreOptions,
    signal: AbortSignal
  ) {
    this.#parts = components
    this.#options = options
    this.#signal = signal
    this.#totalPins = totalPins
    this.#wasMissing = missingAtBackup(backup)
    this.sender = new BatchSender(
      { ...components, onProgress: () => this.#progress() },
      options.extras?.includes('shares') === true,
      signal
    )
  }

  /**
   * Restores all pins of the plan. The roots of sharded content are restored first, because the leader removes shards
   * that have no root.
   */
  async run(plan: PinPlan, erasedIn: ErasedIn): Promise<void> {
    const { sharded, leftOut } = this.#withoutErased(plan.sharded, erasedIn)
    const isAllowed = (pin: ListedPin): boolean => {
      if (pin.part === undefined || !leftOut.has(pin.cid)) return !this.#isErased(pin, erasedIn(pin))
      this.#skipped++
      return false
    }
    const roots = sharded.map(({ root }) => root)
    while (roots.length > 0) await this.#add(roots.splice(0, GROUP_PINS))
    await this.#flush()
    const isNeeded = ({ cid, part }: ListedPin): boolean => part !== undefined && plan.neededParts.has(cid)
    for await (const listed of plan.pins(GROUP_PINS, this.#signal)) {
      const group: ListedPin[] = []
      for (const pin of listed)
        group.push(...(pin.isTree && erasedIn(pin) !== undefined ? await this.#pruned(pin, erasedIn) : [pin]))
      // A shard must be kept as long as its root, so ignore the shard's own expiry time.
      await this.#add(
        group.filter(isAllowed).map((pin) => (hasExpired(pin) && isNeeded(pin) ? withoutExpiry(pin) : pin))
      )
    }
    await this.#flush()
    const failed = new Set(this.sender.failed.map(({ cid }) => cid))
    for (const some of slicesOf(sharded, GROUP_PINS)) {
      // Ask the cluster whether each root is complete. If the cluster already had the root, that pin may reference
      // different shards than the backup does.
      const isWhole = await this.#parts.destination.has(
        some.map(({ root }) => root.line),
        this.#signal
      )
      for (const [at, { root, parts, lacking }] of some.entries()) {
        const part = parts.find(({ cid }) => failed.has(cid))?.cid
        if (lacking !== undefined) this.sender.failRoot(root, `it is pinned, but the backup lacks content: ${lacking}`)
        else if (part !== undefined) this.sender.failRoot(root, `it is pinned, but its shard ${part} was not restored`)
        else if (isWhole[at] !== true)
          this.sender.failRoot(
            root,
            'the cluster has it with other shards, and lacks some of those. Remove its pin, and restore it again'
          )
      }
    }
  }

  /**
   * Filters out sharded content that contains an erased block. All shards of such a root are left out, because they may
   * contain the descendants of the erased block. A shard that is shared with an unaffected root is still restored.
   */
  #withoutErased(
    all: readonly ShardedPin[],
    erasedIn: ErasedIn
  ): { readonly sharded: readonly ShardedPin[]; readonly leftOut: ReadonlySet<string> } {
    const sharded = all.filter(({ root, parts }) => !this.#isErased(root, [root, ...parts].map(erasedIn).find(Boolean)))
    const partsOf = (roots: readonly ShardedPin[]) => new Set(roots.flatMap(({ parts }) => parts.map(({ cid }) => cid)))
    return { sharded, leftOut: partsOf(all).difference(partsOf(sharded)) }
  }

  /** Returns a tree without its erased files, or nothing if no other file remains or the tree cannot be read. */
  async #pruned(tree: ListedPin, erasedIn: ErasedIn): Promise<ListedPin[]> {
    // Most restores do not need the editor of folders, so it is loaded only here.
    const { pruneTree } = await import('./pruned-tree.ts')
    try {
      const { pin, leftOut, hasMore } = await pruneTree({ ...this.#parts, erasedIn }, tree, this.#signal)
      this.leftOut.push(...leftOut)
      if (hasMore)
        this.notes.push(`more paths were left out of the tree "${tree.name}" than the ${leftOut.length} listed`)
      if (pin !== undefined) return [pin]
      this.#skipped++
    } catch (error) {
      this.#signal.throwIfAborted()
      this.sender.fail(tree, `cannot leave out ${erasedIn(tree)}, which was erased: ${errorMessage(error)}`)
    }
    return []
  }

  #isErased(pin: ListedPin, block: string | undefined): boolean {
    if (block !== undefined)
      this.sender.fail(pin, block === pin.cid ? 'it was erased' : `it contains ${block}, which was erased`)
    return block !== undefined
  }

  async #add(group: readonly ListedPin[]): Promise<void> {
    const { content, destination, privacy } = this.#parts
    const wanted = group.flatMap((pin) => this.#unexpired(privacy.of(pin)) ?? [])
    await privacy.publishAgain(wanted, this.#signal)
    const lines = wanted.map(({ line }) => line)
    const has = lines.length === 0 ? [] : await destination.has(lines, this.#signal)
    for (const [at, pin] of wanted.entries()) {
      // A pin of the same CID does not make a tree present. Only the cluster can compare the trees, and
      // tell whether the link of a share is on.
      if (has[at] === true && !pin.isTree && readShareId(pin.cid) === undefined) {
        this.sender.succeed(pin, 'present')
        continue
      }
      const roots = content.roots(pin)
      const gap = content.gapOf(pin, roots)
      const { whole, incomplete } = this.#batchersOf(pin)
      if (gap === undefined) await this.sender.send(whole.add(pin, roots))
      else if (this.#wasMissing(pin.savedCid ?? pin.cid, gap)) await this.sender.send(incomplete.add(pin, roots), true)
      else {
        content.reportMissingFile(gap)
        this.sender.fail(pin, gap.reason)
      }
    }
    this.#progress()
  }

  #batchersOf({ privacy, isTree }: ListedPin) {
    const batcher = (): Batcher => new Batcher(this.#parts.content, this.#options.batchBytes)
    const kind = privacy !== undefined ? 'private' : isTree ? 'public tree' : 'public'
    return this.#batchers.getOrInsertComputed(kind, () => ({ whole: batcher(), incomplete: batcher() }))
  }

  async #flush(): Promise<void> {
    for (const { whole, incomplete } of this.#batchers.values()) {
      await this.sender.send(whole.take())
      await this.sender.send(incomplete.take(), true)
    }
    await this.sender.flush()
  }

  #unexpired(pin: ListedPin): ListedPin | undefined {
    if (!hasExpired(pin)) return pin
    const keeps = this.#options.expired === 'keep'
    if (pin.part === undefined || !keeps) this.expired.push({ cid: pin.cid, name: pin.name })
    if (keeps) return withoutExpiry(pin)
    this.#skipped++
    return undefined
  }

  #progress(): void {
    const { counts, failed, bytes } = this.sender
    const done = counts.restored + counts.present + failed.length + this.#skipped
    this.#options.onProgress?.({ pins: done, totalPins: this.#totalPins, bytes })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.sender[Symbol.asyncDispose]()
  }
}
