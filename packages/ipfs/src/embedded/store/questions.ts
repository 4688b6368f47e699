/**
 * Collects queries about single blocks into batches, so that one request can cover many blocks. Used by
 * `block-client.ts`, `block-relay.ts` and `pack-reader.ts`.
 */

export interface Question<Cid, Answer> {
  readonly cid: Cid
  /** Delivers the answer for this block. Calls after the first one have no effect. */
  readonly resolve: (answer: Answer) => void
}

/**
 * Creates a function that takes one query at a time and passes the queries to `answerAll` in batches of at most
 * `maxCount`.
 *
 * @param answerAll - answers one batch. It must resolve every query and must never reject. Only one batch is processed
 *   at a time
 * @returns a function that submits the query for one CID and resolves to its answer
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
