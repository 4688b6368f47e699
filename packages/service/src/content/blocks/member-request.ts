/**
 * A request for blocks to one member. `cluster-blocks.ts` may have several of these requests open at a time, and waits
 * for the first one that delivers a block, ends or fails.
 */

import { pauseOrThrow } from '@quorate/base'
import type { Member } from '@quorate/ports'
import type { CID } from 'multiformats/cid'
import type { Found } from './local-blocks.ts'

/**
 * A block that has not been found yet. The CID is wrapped in an object so that a set of wanted blocks can contain the
 * same CID twice, if a read asks for it twice.
 */
export interface Wanted {
  readonly cid: CID
}

type RequestEvent = { readonly request: MemberRequest } & (
  | { readonly kind: 'block'; readonly block: Wanted; readonly bytes: Uint8Array; readonly tookMs: number }
  | { readonly kind: 'end' }
  | { readonly kind: 'failure'; readonly error: unknown }
)

/**
 * A running request for blocks to one member. Its creator must call `cancel`, unless the request has ended or failed.
 */
export class MemberRequest {
  readonly member: Member
  readonly #asked: readonly Wanted[]
  readonly #controller = new AbortController()
  readonly #answers: AsyncGenerator<Found>
  /** The next event of the request: a block, the end of the answer, or a failure. It never rejects. */
  event: Promise<RequestEvent>

  /** @param notBeforeMs - the earliest time at which the request is sent, as a value of `performance.now()` */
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
    this.event = this.#next(notBeforeMs - performance.now())
  }

  /** Replaces `event` with a promise for the next event. Call it after each `block` event. */
  advance(): void {
    this.event = this.#next(0)
  }

  cancel(): void {
    this.#controller.abort()
    this.#answers.return(undefined).catch(() => undefined)
  }

  async #next(waitMs: number): Promise<RequestEvent> {
    try {
      if (waitMs > 0) await pauseOrThrow(waitMs, this.#controller.signal)
      const beganMs = performance.now()
      const { done, value } = await this.#answers.next()
      if (done) return { request: this, kind: 'end' }
      const [at, bytes] = value
      return { request: this, kind: 'block', block: this.#asked[at]!, bytes, tookMs: performance.now() - beganMs }
    } catch (error) {
      return { request: this, kind: 'failure', error }
    }
  }
}

/**
 * Waits for the first event of any of the requests.
 *
 * @param dueMs - when to stop waiting, as a value of `performance.now()`
 * @returns the event, or undefined if none occurred before `dueMs`
 * @throws the abort reason of `signal`
 */
export async function firstEvent(
  requests: Iterable<MemberRequest>,
  dueMs: number,
  signal: AbortSignal
): Promise<RequestEvent | undefined> {
  signal.throwIfAborted()
  const { promise, resolve } = Promise.withResolvers<RequestEvent | undefined>()
  const giveUp = (): void => resolve(undefined)
  const timer = setTimeout(giveUp, Math.max(0, dueMs - performance.now()))
  signal.addEventListener('abort', giveUp)
  for (const { event } of requests) void event.then(resolve)
  const first = await promise
  clearTimeout(timer)
  signal.removeEventListener('abort', giveUp)
  signal.throwIfAborted()
  return first
}
