/**
 * Applies committed entries to the state machine, in slices, while the log is being written. The core limits how many
 * entries may wait here (`maxApplyEntries`), so a slow state machine neither delays commits nor fills the memory. All
 * other calls to the state machine go through the same queue, because it gets one call at a time. Created by
 * `parts.ts`.
 */

import { payloadOf } from '../core/record.ts'
import { type Entry, EntryKind, type Index } from '../core/types.ts'
import type { Clock, Command, StateMachine } from '../ports.ts'

/** The most entries of one `apply` call: enough to share its fixed cost, few enough to take only milliseconds. */
const MAX_SLICE_ENTRIES = 1024
const MAX_SLICE_BYTES = 1024 * 1024

/**
 * A slice ends at every multiple of this index, so that all nodes compute a digest at the same indexes. The cost is
 * negligible, and a difference shows within a second under load.
 */
export const DIGEST_EVERY_ENTRIES = 1024

/** After this time without a pause, the event loop gets its turn, even if the state machine answers at once. */
const MAX_RUN_MS = 10

export interface ApplierInit<Result> {
  readonly stateMachine: Pick<StateMachine<Result>, 'apply'>
  readonly clock: Clock
  /** Slices end at multiples of this index. */
  readonly digestEvery?: number | undefined
  /** The state machine has applied `entries`. `results` has one result for each command among them. */
  readonly onApplied: (entries: readonly Entry[], results: readonly Result[]) => void
  /** The state machine threw. It must not, because its state is unknown afterwards. */
  readonly onFailed: (error: unknown) => void
}

type Work =
  | { readonly type: 'apply'; readonly entries: readonly Entry[] }
  | { readonly type: 'task'; readonly run: () => Promise<void>; readonly drop: () => void }

export class Applier<Result> {
  readonly #init: ApplierInit<Result>
  #queue: Work[] = []
  #running: Promise<void> = Promise.resolve()
  #busy = false
  #stopped = false

  constructor(init: ApplierInit<Result>) {
    this.#init = init
  }

  apply(entries: readonly Entry[]): void {
    const { digestEvery } = this.#init
    for (let from = 0; from < entries.length; ) {
      let to = from
      for (let bytes = 0; to < entries.length && to - from < MAX_SLICE_ENTRIES && bytes < MAX_SLICE_BYTES; to++) {
        bytes += entries[to]!.record.length
        if (digestEvery !== undefined && entries[to]!.index % digestEvery === 0) {
          to++
          break
        }
      }
      this.#push({ type: 'apply', entries: from === 0 && to === entries.length ? entries : entries.slice(from, to) })
      from = to
    }
  }

  /**
   * Runs `task` after everything in the queue, and returns its result.
   *
   * @param soon - runs it right after the current slice instead
   */
  exclusive<T>(task: () => Promise<T>, { soon = false } = {}): Promise<T> {
    if (this.#stopped) return Promise.reject(new Error('the node is stopped'))
    return new Promise((resolve, reject) => {
      const run = () => task().then(resolve, reject)
      this.#push({ type: 'task', run, drop: () => reject(new Error('the node is stopped')) }, soon)
    })
  }

  /** Accepts no more work, and resolves when the current slice is done. */
  async stop(): Promise<void> {
    this.#drop()
    while (this.#busy) await this.#running
  }

  #drop(): void {
    this.#stopped = true
    const queue = this.#queue
    this.#queue = []
    for (const work of queue) if (work.type === 'task') work.drop()
  }

  #push(work: Work, first = false): void {
    if (this.#stopped) return
    if (first) this.#queue.unshift(work)
    else this.#queue.push(work)
    if (!this.#busy) this.#running = this.#run()
  }

  async #run(): Promise<void> {
    this.#busy = true
    const { clock, onFailed } = this.#init
    let sinceMs = clock.now()
    try {
      for (let work = this.#queue.shift(); work !== undefined; work = this.#queue.shift()) {
        if (work.type === 'task') await work.run()
        else await this.#applySlice(this.#withNext(work.entries))
        if (clock.now() - sinceMs < MAX_RUN_MS) continue
        await new Promise<void>((resolve) => clock.soon(resolve))
        sinceMs = clock.now()
      }
    } catch (error) {
      this.#drop()
      onFailed(error)
    } finally {
      this.#busy = false
    }
  }

  /**
   * Adds the slices that came meanwhile, within the same limits, because the state machine applies many entries for
   * little more than one.
   */
  #withNext(entries: readonly Entry[]): readonly Entry[] {
    const { digestEvery } = this.#init
    let [count, bytes] = [entries.length, bytesOf(entries)]
    const slices = [entries]
    for (let next = this.#queue[0]; next?.type === 'apply'; next = this.#queue[0]) {
      count += next.entries.length
      bytes += bytesOf(next.entries)
      if (count > MAX_SLICE_ENTRIES || bytes > MAX_SLICE_BYTES) break
      if (digestEvery !== undefined && slices.at(-1)!.at(-1)!.index % digestEvery === 0) break
      slices.push(next.entries)
      this.#queue.shift()
    }
    return slices.length === 1 ? entries : slices.flat()
  }

  async #applySlice(entries: readonly Entry[]): Promise<void> {
    const commands: Command[] = []
    for (const entry of entries) {
      if (entry.kind === EntryKind.command) commands.push({ index: entry.index, payload: payloadOf(entry) })
    }
    const through: Index = entries.at(-1)!.index
    const results = await this.#init.stateMachine.apply(commands, through)
    if (results.length !== commands.length) {
      throw new Error(`The state machine returned ${results.length} results for ${commands.length} commands`)
    }
    this.#init.onApplied(entries, results)
  }
}

const bytesOf = (entries: readonly Entry[]): number => entries.reduce((sum, { record }) => sum + record.length, 0)
