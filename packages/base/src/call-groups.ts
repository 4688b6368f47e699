/**
 * Makes one call for the items of concurrent callers, where a call costs more than an item in it.
 *
 * Items are gathered until they are as many as those in progress, so half of the callers wait for a call while the other half gathers. An item never
 * waits for a call of others if at most one other item is in progress.
 */

/** The longest time for which items are gathered. It matters only if items are in progress for longer, for example without a leader. */
const MAX_GATHER_MS = 25

/**
 * @param items - returns the items whose callers still wait, so that another attempt can leave out the cancelled ones
 * @param signal - aborts when all callers have stopped waiting
 */
type GroupCall<Item, Result> = (items: () => readonly Item[], signal: AbortSignal) => Promise<Result>

export interface CallGroupsInit<Item> {
  readonly maxItems: number
  /** A larger item gets a call of its own. */
  readonly maxBytes: number
  readonly bytesOf: (item: Item) => number
  /** The number of callers that count as in progress although their call has ended, because they may soon return with another item. */
  readonly busyCount?: () => number
}

interface Caller<Item, Result> {
  readonly item: Item
  readonly result: PromiseWithResolvers<Result>
}

class Group<Item, Result> {
  /** In the order of their arrival. */
  readonly callers = new Set<Caller<Item, Result>>()
  readonly abandoned = new AbortController()
  bytes = 0
}

export class CallGroups<Item, Result = void> {
  readonly #call: GroupCall<Item, Result>
  readonly #init: CallGroupsInit<Item>
  #next = new Group<Item, Result>()
  /** The number of items in calls that have not ended. */
  #sentCount = 0
  #turnEnd: NodeJS.Immediate | undefined
  #timer: NodeJS.Timeout | undefined

  constructor(call: GroupCall<Item, Result>, init: CallGroupsInit<Item>) {
    this.#call = call
    this.#init = init
  }

  /**
   * Resolves to the result of a call that begins later and contains the item.
   *
   * @throws the error of that call, whichever item has caused it, or the reason of the signal
   */
  async add(item: Item, signal: AbortSignal | undefined): Promise<Result> {
    signal?.throwIfAborted()
    const { maxItems, maxBytes, bytesOf } = this.#init
    const bytes = bytesOf(item)
    if (this.#next.bytes + bytes > maxBytes) this.#send()
    const group = this.#next
    const caller: Caller<Item, Result> = { item, result: Promise.withResolvers() }
    group.callers.add(caller)
    group.bytes += bytes
    const onAbort = (): void => {
      group.callers.delete(caller)
      caller.result.reject(signal?.reason)
      if (group.callers.size === 0 && group !== this.#next) group.abandoned.abort(signal?.reason)
    }
    signal?.addEventListener('abort', onAbort)
    if (group.callers.size >= maxItems || group.bytes >= maxBytes) this.#send()
    else this.#schedule()
    try {
      return await caller.result.promise
    } finally {
      signal?.removeEventListener('abort', onAbort)
    }
  }

  #schedule(): void {
    const { size } = this.#next.callers
    if (size === 0) return
    if (size >= this.#sentCount + (this.#init.busyCount?.() ?? 0)) this.#turnEnd ??= setImmediate(() => this.#send())
    else this.#timer ??= setTimeout(() => this.#send(), MAX_GATHER_MS)
  }

  #send(): void {
    clearImmediate(this.#turnEnd)
    clearTimeout(this.#timer)
    this.#turnEnd = undefined
    this.#timer = undefined
    const group = this.#next
    this.#next = new Group()
    if (group.callers.size > 0) void this.#callFor(group)
  }

  /** Never rejects. */
  async #callFor({ callers, abandoned }: Group<Item, Result>): Promise<void> {
    const { size } = callers
    this.#sentCount += size
    try {
      const value = await this.#call(() => Array.from(callers, ({ item }) => item), abandoned.signal)
      for (const { result } of callers) result.resolve(value)
    } catch (error) {
      for (const { result } of callers) result.reject(error)
    }
    this.#sentCount -= size
    this.#schedule()
  }
}
