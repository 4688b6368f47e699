/**
 * Turns a producer that passes its values to a callback into a generator. One such producer is `UnixfsWriter`, which
 * passes each block to `put`. The callback's promise resolves only when the consumer has processed the value and
 * requests the next one, so a slow consumer slows down the producer. Called by `import-files.ts`.
 */

import { Wakeup } from '@quorate/base'

export type Emit<T> = (value: T) => Promise<void>

interface Offer<T> {
  readonly value: T
  readonly taken: () => void
  readonly refused: (error: Error) => void
}

/**
 * Runs `work` and yields every value that it emits. Returns the result of `work`, or throws its error. If the consumer
 * stops early, calls of `emit` reject, and the generator waits for `work` to finish.
 */
export async function* handOff<T, R>(work: (emit: Emit<T>) => Promise<R>): AsyncGenerator<T, R> {
  const offers: Offer<T>[] = []
  const wakeup = new Wakeup()
  let left = false
  const emit: Emit<T> = (value) =>
    new Promise((taken, refused) => {
      if (left) refused(new Error('the reader of the generator has stopped'))
      else offers.push({ value, taken, refused })
      wakeup.wake()
    })
  let outcome: { readonly result: R } | { readonly error: unknown } | undefined
  const working = work(emit).then(
    (result) => {
      outcome = { result }
      wakeup.wake()
    },
    (error) => {
      outcome = { error }
      wakeup.wake()
    }
  )
  try {
    for (;;) {
      const offer = offers[0]
      if (offer !== undefined) {
        yield offer.value
        offers.shift()
        offer.taken()
      } else if (outcome !== undefined) {
        if ('error' in outcome) throw outcome.error
        return outcome.result
      } else await wakeup.wait()
    }
  } finally {
    left = true
    for (const { refused } of offers) refused(new Error('the reader of the generator has stopped'))
    await working
  }
}
