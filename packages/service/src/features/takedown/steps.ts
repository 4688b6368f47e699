import { pause } from '@quorate/base'

const STEP_MS = 500
export const SILENCE_MS = 10_000

/** Runs long work, and yields at its start and then twice a second, so that the caller can report progress. The work is aborted if the caller stops. */
export async function* stepsOf(
  work: (signal: AbortSignal) => Promise<void>,
  signal: AbortSignal | undefined
): AsyncGenerator<void> {
  const ended = new AbortController()
  const aborted = AbortSignal.any([ended.signal, ...(signal ? [signal] : [])])
  const running = work(aborted).finally(() => ended.abort())
  // The error is thrown below.
  running.catch(() => undefined)
  try {
    do yield
    while (await pause(STEP_MS, aborted))
    signal?.throwIfAborted()
    // The work may have found something before it failed.
    yield
    await running
  } finally {
    ended.abort()
  }
}

/** Yields `sign` while long work runs, so that no proxy closes the connection. It begins late, because an error before it gets its own HTTP status. */
export async function* withSignsOfLife<Result, Sign>(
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
