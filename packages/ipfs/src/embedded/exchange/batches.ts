/** Collects questions about single blocks, so that one request asks about many. Used by `block-client.ts` and `block-relay.ts`. */

import type { CID } from 'multiformats/cid'
import { MAX_CIDS } from './block-frames.ts'

export interface Question<Answer> {
  readonly cid: CID
  /** Only the first call has an effect. */
  readonly resolve: (answer: Answer) => void
}

/**
 * @param answerAll - must resolve every question, and never reject. Only one call runs at a time
 * @returns asks one question
 */
export function inBatches<Answer>(
  answerAll: (questions: readonly Question<Answer>[]) => Promise<void>
): (cid: CID) => Promise<Answer> {
  const waiting: Question<Answer>[] = []
  let isScheduled = false
  const schedule = (): void => {
    if (isScheduled || waiting.length === 0) return
    isScheduled = true
    setImmediate(() => {
      void answerAll(waiting.splice(0, MAX_CIDS)).finally(() => {
        isScheduled = false
        schedule()
      })
    })
  }
  return (cid) =>
    new Promise((resolve) => {
      waiting.push({ cid, resolve })
      schedule()
    })
}
