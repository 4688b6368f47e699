/** Turns a long task into a generator, so that a streaming response can report progress while the task runs. */

import { pause } from '@quorate/base'

const STEP_MS = 500
export const SILENCE_MS = 10_000

/**
 * Runs a long task, and yields when it starts and then twice a second, so that the consumer can report progress. The
 * task is aborted if the consumer stops iterating.
 */
export async function* stepsOf(
  work: (signal: AbortSignal) => Promise<void>,
  signal: AbortSignal | undefined
): AsyncGenerator<void> {
  const ended = new AbortController()
  const aborted = AbortSignal.any([ended.signal, ...(signal ? [signal] : [])])
  const running = work(aborted).finally(() => ended.abort())
  // Prevent an unhandled rejection. The error is thrown by `await running` below.
  running.catch(() => undefined)
  try {
    do yield
    while (await pause(STEP_MS, aborted))
    signal?.throwIfAborted()
    // Yield once more, so that the consumer can report what the task found before it finished or failed.
    yield
    await running
  } finally {
    ended.abort()
  }
}

/**
 * Runs a long task and yields `sign` as a heartbeat, so that no proxy closes the idle connection. The heartbeats start
 * only after `SILENCE_MS`, because an error can get its own HTTP status only while nothing has been sent.
 */
export async function* withHeartbeat<Result, Sign>(
  work: (signal: AbortSignal) => Promise<Result>,
  sign: Sign,
  signal: AbortSignal
): AsyncGenerator<Sign, Result> {
  const beganMs = performance.now()
  let result: Result
  const run = async (signal: AbortSignal): Promise<void> => {
    result = await work(signal)
  }
  for await (const _step of stepsOf(run, signal)) if (performance.now() - beganMs > SILENCE_MS) yield sign
  return result!
}
