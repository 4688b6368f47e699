/** Collects questions about single blocks, so that one request asks about many. Used by `block-client.ts`, `block-relay.ts` and `pack-reader.ts`. */

export interface Question<Cid, Answer> {
  readonly cid: Cid
  /** Only the first call has an effect. */
  readonly resolve: (answer: Answer) => void
}

/**
 * @param answerAll - must resolve every question, and never reject. Only one call runs at a time
 * @returns asks one question
 */
export function inBatches<Cid, Answer>(
  maxCount: number,
  answerAll: (questions: readonly Question<Cid, Answer>[]) => Promise<void>
): (cid: Cid) => Promise<Answer> {
  const waiting: Question<Cid, Answer>[] = []
  let isScheduled = false
  const schedule = (): void => {
    if (isScheduled || waiting.length === 0) return
    isScheduled = true
    setImmediate(() => {
      void answerAll(waiting.splice(0, maxCount)).finally(() => {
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
