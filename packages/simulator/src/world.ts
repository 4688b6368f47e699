/**
 * Virtual time: a heap of events, ordered by time, then by the order in which they were scheduled. Time jumps from
 * event to event, so idle time costs nothing, and a run depends only on its seed. Events are pooled, because an hour of
 * virtual time has millions.
 */

/** The kinds of events. Only the frequent ones have a kind of their own, which saves a closure for each. */
export const EventKind = {
  tick: 1,
  deliver: 2,
  diskDone: 3,
  applyDone: 4,
  /** The payload is a function to be called. */
  call: 5
} as const
export type EventKind = (typeof EventKind)[keyof typeof EventKind]

/** One scheduled event. The world reuses the object, so it is valid only during its dispatch. */
export interface SimEvent {
  kind: EventKind
  /** The slot of the node, or -1 if the event concerns no node. */
  slot: number
  /**
   * The meaning depends on the kind. Usually the boot or the connection of the event, so that an outdated event can be
   * ignored.
   */
  a: number
  b: number
  payload: unknown
}

/**
 * The number of children of each node in the heap. With four, the heap is half as deep as with two, and siblings are
 * close together in memory.
 */
const ARITY = 4

export class World {
  /** Microseconds of virtual time since the start. An integer. */
  nowUs = 0
  /** The number of events dispatched so far. */
  events = 0
  /**
   * The heap, sorted by time and then by sequence number, in three parallel arrays. Most operations compare times, so
   * the times are stored together.
   */
  #times = new Float64Array(256)
  #sequences = new Float64Array(256)
  readonly #events: (SimEvent | undefined)[] = []
  #size = 0
  readonly #free: SimEvent[] = []
  #sequence = 0

  /** Schedules an event after `delayUs`, which is an integer and not negative. */
  schedule(delayUs: number, kind: EventKind, slot: number, a: number, b: number, payload: unknown): void {
    let event = this.#free.pop()
    if (event === undefined) {
      event = { kind, slot, a, b, payload }
    } else {
      event.kind = kind
      event.slot = slot
      event.a = a
      event.b = b
      event.payload = payload
    }
    this.#add(this.nowUs + delayUs, event)
  }

  /** Schedules an event of the kind `call`. */
  after(delayUs: number, happen: () => void): void {
    this.schedule(delayUs, EventKind.call, -1, 0, 0, happen)
  }

  /**
   * Dispatches events until none is left before `untilUs`, and then sets the time to `untilUs`. Stops early if
   * `dispatch` returns false.
   */
  run(untilUs: number, dispatch: (event: SimEvent) => boolean): void {
    for (;;) {
      const next = this.#next(untilUs)
      if (next === undefined) return
      const goOn = dispatch(next)
      next.payload = undefined
      this.#free.push(next)
      if (!goOn) return
    }
  }

  /** Like `run`, but waits after each event until all promises have settled. */
  async runSettled(untilUs: number, dispatch: (event: SimEvent) => boolean): Promise<void> {
    for (;;) {
      const next = this.#next(untilUs)
      if (next === undefined) return
      const goOn = dispatch(next)
      next.payload = undefined
      this.#free.push(next)
      await new Promise((resolve) => setImmediate(resolve))
      if (!goOn) return
    }
  }

  /**
   * Removes the next event, and sets the time to its time. If there is none before `untilUs`, sets the time to
   * `untilUs` and returns undefined.
   */
  #next(untilUs: number): SimEvent | undefined {
    const time = this.#size === 0 ? Number.POSITIVE_INFINITY : (this.#times[0] as number)
    if (time > untilUs) {
      this.nowUs = untilUs
      return undefined
    }
    const next = this.#events[0]
    this.#removeTop()
    this.nowUs = time
    this.events++
    return next
  }

  #add(time: number, event: SimEvent): void {
    if (this.#size === this.#times.length) this.#grow()
    const times = this.#times
    const sequences = this.#sequences
    const events = this.#events
    // The new event has the highest sequence number, so it comes after others with the same time.
    let at = this.#size++
    while (at > 0) {
      const parent = ((at - 1) / ARITY) | 0
      const parentTime = times[parent] as number
      if (parentTime <= time) break
      times[at] = parentTime
      sequences[at] = sequences[parent] as number
      events[at] = events[parent]
      at = parent
    }
    times[at] = time
    sequences[at] = this.#sequence++
    events[at] = event
  }

  #grow(): void {
    const times = new Float64Array(2 * this.#size)
    const sequences = new Float64Array(2 * this.#size)
    times.set(this.#times)
    sequences.set(this.#sequences)
    this.#times = times
    this.#sequences = sequences
  }

  /** Removes the first element. The last one takes its place and moves down to the right position. */
  #removeTop(): void {
    const times = this.#times
    const sequences = this.#sequences
    const events = this.#events
    const size = --this.#size
    const time = times[size] as number
    const sequence = sequences[size] as number
    const event = events[size]
    events[size] = undefined
    if (size === 0) return
    let at = 0
    for (let first = 1; first < size; first = ARITY * at + 1) {
      const end = Math.min(first + ARITY, size)
      let least = first
      let leastTime = times[first] as number
      for (let child = first + 1; child < end; child++) {
        const childTime = times[child] as number
        if (childTime > leastTime) continue
        if (childTime === leastTime && (sequences[child] as number) > (sequences[least] as number)) continue
        least = child
        leastTime = childTime
      }
      if (leastTime > time || (leastTime === time && (sequences[least] as number) > sequence)) break
      times[at] = leastTime
      sequences[at] = sequences[least] as number
      events[at] = events[least]
      at = least
    }
    times[at] = time
    sequences[at] = sequence
    events[at] = event
  }
}
