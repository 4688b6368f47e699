/**
 * Batches the items of concurrent callers into one call. This helps where the fixed cost of a call is higher than the
 * cost of an item.
 *
 * A batch is sent once it has as many items as are already in progress. Under load, half of the callers therefore wait
 * for a running call while the other half fills the next batch. If at most one item is in progress, a new item is sent
 * without waiting for that call.
 */

/**
 * Maximum time that a batch waits for more items. It matters only when calls take longer than this, for example while
 * there is no leader.
 */
const MAX_GATHER_MS = 25
/** The callers of a smaller batch are not waited for (`returnMs`), because a light load gains nothing from waiting. */
const MIN_RETURNING = 8

/**
 * Makes the call for one batch.
 *
 * @param items - returns the items whose callers are still waiting, so that a retry can leave out cancelled items
 * @param signal - aborts when all callers have stopped waiting
 */
type GroupCall<Item, Result> = (items: () => readonly Item[], signal: AbortSignal) => Promise<Result>

export interface CallGroupsInit<Item> {
  readonly maxItems: number
  /** Maximum size of a batch. An item that is larger than this is sent alone. */
  readonly maxBytes: number
  readonly bytesOf: (item: Item) => number
  /**
   * Returns the number of callers whose call has finished but who may soon add another item. They are counted as items
   * in progress.
   */
  readonly busyCount?: () => number
  /**
   * How long the callers of a large batch count as in progress after their call has finished. Remote callers need some
   * time to send their next items, which arrive one by one. Without this wait, the first of them start batches of 1, 1,
   * 2 and 4 items.
   *
   * @default 0
   */
  readonly returnMs?: number
}

interface Caller<Item, Result> {
  readonly item: Item
  readonly result: PromiseWithResolvers<Result>
}

class Group<Item, Result> {
  /** The callers that wait for this batch, in order of arrival. */
  readonly callers = new Set<Caller<Item, Result>>()
  readonly abandoned = new AbortController()
  bytes = 0
}

/** Collects items from concurrent callers into batches, and makes one call for each batch. */
export class CallGroups<Item, Result = void> {
  readonly #call: GroupCall<Item, Result>
  readonly #init: CallGroupsInit<Item>
  #next = new Group<Item, Result>()
  /** Number of items in the calls that are still running. */
  #sentCount = 0
  /** Number of callers that were answered within `returnMs` and have not added another item yet. */
  #returning = 0
  #returnTimer: NodeJS.Timeout | undefined
  #turnEnd: NodeJS.Immediate | undefined
  #timer: NodeJS.Timeout | undefined

  constructor(call: GroupCall<Item, Result>, init: CallGroupsInit<Item>) {
    this.#call = call
    this.#init = init
  }

  /**
   * Adds an item to the next batch, and resolves to the result of that batch's call. The call always starts after `add`
   * was called.
   *
   * @throws the error of the call, even if another item caused it, or the abort reason of the signal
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
    if (this.#returning > 0) this.#returning--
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
    const inProgress = this.#sentCount + this.#returning + (this.#init.busyCount?.() ?? 0)
    if (size >= inProgress) this.#turnEnd ??= setImmediate(() => this.#send())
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

  /** Makes the call for a batch and passes the result or error to each caller. Never rejects. */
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
    if (size >= MIN_RETURNING) this.#expect(size)
    this.#schedule()
  }

  #expect(count: number): void {
    const { returnMs = 0 } = this.#init
    if (returnMs === 0) return
    this.#returning += count
    clearTimeout(this.#returnTimer)
    this.#returnTimer = setTimeout(() => {
      this.#returning = 0
      this.#schedule()
    }, returnMs)
  }
}
