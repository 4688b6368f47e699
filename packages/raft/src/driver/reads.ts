/**
 * Callers that wait until the state is fresh enough: at an index that they name (`waitApplied`), or at one that a
 * leader confirms to include everything acknowledged before (`readBarrier`, dissertation §6.4). All barriers of one
 * turn share one request to the core. Created by `parts.ts`.
 */

import type { Index, RefusalReason } from '../core/types.ts'
import { ReadUnavailableError } from '../errors.ts'
import type { Clock } from '../ports.ts'
import type { Meter } from './metrics.ts'

interface Waiter {
  /** The index that the state must reach; undefined until a leader has confirmed it. */
  index: Index | undefined
  readonly deadlineMs: number
  readonly settle: (outcome: Index | Error) => void
  settled: boolean
}

/** Counts requested and confirmed reads (`metrics.ts`). */
export type ReadMeter = Pick<Meter, 'onReadAsked' | 'onReadConfirmed'>

interface Question {
  readonly waiters: readonly Waiter[]
  readonly atMs: number
}

/** The pause before a refused request is repeated. */
const RETRY_MS = 25

export class Reads {
  readonly #clock: Clock
  readonly #patienceMs: number
  readonly #wake: () => void
  readonly #meter: ReadMeter | undefined
  #appliedIndex: Index
  #queued: Waiter[] = []
  readonly #asked = new Map<number, Question>()
  /**
   * Callers whose index is known. A caller is removed as soon as it is answered or gives up, because it is unknown when
   * the next entry will be applied.
   */
  readonly #waiting = new Set<Waiter>()
  /** Callers whose request is repeated soon, each with the function that cancels this. */
  readonly #retrying = new Map<readonly Waiter[], () => void>()
  #stopped: string | undefined

  /**
   * @param patienceMs - the time limit of a barrier without a signal
   * @param wake - requests a turn
   */
  constructor(clock: Clock, patienceMs: number, appliedIndex: Index, wake: () => void, meter?: ReadMeter) {
    this.#meter = meter
    this.#clock = clock
    this.#patienceMs = patienceMs
    this.#appliedIndex = appliedIndex
    this.#wake = wake
  }

  get queued(): boolean {
    return this.#queued.length > 0
  }

  barrier(signal: AbortSignal | undefined): Promise<Index> {
    return this.#wait(undefined, signal, (waiter) => {
      this.#queued.push(waiter)
      this.#wake()
    })
  }

  applied(index: Index, signal: AbortSignal | undefined): Promise<Index> {
    if (index <= this.#appliedIndex) return Promise.resolve(this.#appliedIndex)
    return this.#wait(index, signal, (waiter) => this.#waiting.add(waiter))
  }

  /** Combines all waiting barriers into one request. @returns whether there are any */
  take(ticket: number, nowMs: number): boolean {
    const waiters = this.#queued.filter((waiter) => !waiter.settled)
    this.#queued = []
    if (waiters.length === 0) return false
    this.#asked.set(ticket, { waiters, atMs: nowMs })
    this.#meter?.onReadAsked(waiters.length)
    return true
  }

  onReady(ticket: number, index: Index, nowMs: number): void {
    const question = this.#asked.get(ticket)
    if (question === undefined) return
    this.#asked.delete(ticket)
    this.#meter?.onReadConfirmed(nowMs - question.atMs)
    for (const waiter of question.waiters) {
      if (waiter.settled) continue
      if (index <= this.#appliedIndex) {
        waiter.settle(this.#appliedIndex)
      } else {
        waiter.index = index
        this.#waiting.add(waiter)
      }
    }
  }

  /**
   * The read was not confirmed: repeats the request for the callers that still wait.
   *
   * @returns whether the ticket was that of a read
   */
  onRefused(ticket: number, reason: RefusalReason, detail: string): boolean {
    const question = this.#asked.get(ticket)
    if (question === undefined) return false
    const { waiters } = question
    this.#asked.delete(ticket)
    const nowMs = this.#clock.now()
    const patient = waiters.filter((waiter) => !waiter.settled && nowMs < waiter.deadlineMs)
    for (const waiter of waiters) {
      if (nowMs >= waiter.deadlineMs) waiter.settle(new ReadUnavailableError(`${reason}, ${detail}`))
    }
    if (patient.length > 0) {
      const cancel = this.#clock.after(RETRY_MS, () => {
        this.#retrying.delete(patient)
        for (const waiter of patient) this.#queued.push(waiter)
        this.#wake()
      })
      this.#retrying.set(patient, cancel)
    }
    return true
  }

  onApplied(index: Index): void {
    this.#appliedIndex = index
    for (const waiter of this.#waiting) if (waiter.index! <= index) waiter.settle(index)
  }

  stop(why: string): void {
    this.#stopped = why
    for (const cancel of this.#retrying.values()) cancel()
    const all = [
      ...this.#queued,
      ...this.#waiting,
      ...[...this.#asked.values()].flatMap(({ waiters }) => waiters),
      ...[...this.#retrying.keys()].flat()
    ]
    this.#retrying.clear()
    this.#queued = []
    this.#asked.clear()
    for (const waiter of all) waiter.settle(new ReadUnavailableError(why))
  }

  #wait(index: Index | undefined, signal: AbortSignal | undefined, begin: (waiter: Waiter) => void): Promise<Index> {
    if (this.#stopped !== undefined) return Promise.reject(new ReadUnavailableError(this.#stopped))
    return new Promise((resolve, reject) => {
      const onAbort = () =>
        waiter.settle(new ReadUnavailableError('the caller stopped waiting', { cause: signal?.reason }))
      const waiter: Waiter = {
        index,
        deadlineMs: signal === undefined ? this.#clock.now() + this.#patienceMs : Number.POSITIVE_INFINITY,
        settled: false,
        settle: (outcome) => {
          if (waiter.settled) return
          waiter.settled = true
          this.#waiting.delete(waiter)
          signal?.removeEventListener('abort', onAbort)
          if (outcome instanceof Error) reject(outcome)
          else resolve(outcome)
        }
      }
      if (signal?.aborted) {
        onAbort()
        return
      }
      signal?.addEventListener('abort', onAbort, { once: true })
      begin(waiter)
    })
  }
}
