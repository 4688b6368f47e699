/** A request for blocks to one member, which can be awaited together with those to others. Used by `cluster-blocks.ts`. */

import { pauseOrThrow } from '@quorate/base'
import type { Member } from '@quorate/ports'
import type { CID } from 'multiformats/cid'

/** A block after its position in the request. */
export type Found = [at: number, bytes: Uint8Array]

/** An object, because a request may name a block twice. */
export interface Wanted {
  readonly cid: CID
}

type Step = { readonly question: Question } & (
  | { readonly kind: 'block'; readonly block: Wanted; readonly bytes: Uint8Array; readonly tookMs: number }
  | { readonly kind: 'end' }
  | { readonly kind: 'failure'; readonly error: unknown }
)

/** The owner must call `cancel`, unless the question has ended or failed. */
export class Question {
  readonly member: Member
  readonly #asked: readonly Wanted[]
  readonly #controller = new AbortController()
  readonly #answers: AsyncGenerator<Found>
  /** What the member does next. Never rejects. */
  step: Promise<Step>

  /** @param notBeforeMs - by `performance.now()` */
  constructor(
    member: Member,
    wanted: Iterable<Wanted>,
    notBeforeMs: number,
    ask: (cids: readonly CID[], signal: AbortSignal) => AsyncGenerator<Found>
  ) {
    this.member = member
    this.#asked = [...wanted]
    this.#answers = ask(
      this.#asked.map(({ cid }) => cid),
      this.#controller.signal
    )
    this.step = this.#next(notBeforeMs - performance.now())
  }

  /** Call it after each step with a block. */
  advance(): void {
    this.step = this.#next(0)
  }

  cancel(): void {
    this.#controller.abort()
    this.#answers.return(undefined).catch(() => undefined)
  }

  async #next(waitMs: number): Promise<Step> {
    try {
      if (waitMs > 0) await pauseOrThrow(waitMs, this.#controller.signal)
      const beganMs = performance.now()
      const { done, value } = await this.#answers.next()
      if (done) return { question: this, kind: 'end' }
      const [at, bytes] = value
      return { question: this, kind: 'block', block: this.#asked[at]!, bytes, tookMs: performance.now() - beganMs }
    } catch (error) {
      return { question: this, kind: 'failure', error }
    }
  }
}

/** @returns undefined if none of the questions takes a step until `dueMs`, by `performance.now()` @throws the reason of the signal */
export async function firstStep(
  questions: Iterable<Question>,
  dueMs: number,
  signal: AbortSignal
): Promise<Step | undefined> {
  signal.throwIfAborted()
  const { promise, resolve } = Promise.withResolvers<Step | undefined>()
  const giveUp = (): void => resolve(undefined)
  const timer = setTimeout(giveUp, Math.max(0, dueMs - performance.now()))
  signal.addEventListener('abort', giveUp)
  for (const { step } of questions) void step.then(resolve)
  const first = await promise
  clearTimeout(timer)
  signal.removeEventListener('abort', giveUp)
  signal.throwIfAborted()
  return first
}
