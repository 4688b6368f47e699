/** Decides how many test processes run at a time. Called by `run-tests.ts`. */

import { availableParallelism, cpus } from 'node:os'

/**
 * So many always run. Further ones begin only while processors are idle, because a test that waits for a processor
 * keeps its daemons sending heartbeats for longer.
 */
const LEAST = 2
/** A container with a quota sees idle processors that it may not use. */
const MOST_WITH_QUOTA = 3
const MOST = 6
/** Longer than the usual pause between two busy phases of a test. */
const SAMPLE_MS = 1_500
/** The part of a processor that must have been idle during a sample. */
const IDLE_PROCESSORS = 0.3

const idleMs = (): number => cpus().reduce((sum, { times }) => sum + times.idle, 0)

/** Calls `run` for the items in their order, several at a time. Many end-to-end tests mostly wait for timers and sockets. */
export async function runInPool<T>(items: readonly T[], run: (item: T) => Promise<void>): Promise<void> {
  const waiting = [...items]
  const running = new Set<Promise<void>>()
  const begin = (limit: number): void => {
    if (running.size >= limit || waiting.length === 0) return
    const task = run(waiting.shift()!).then(() => {
      running.delete(task)
      begin(LEAST)
    })
    running.add(task)
  }
  const most = availableParallelism() < cpus().length ? MOST_WITH_QUOTA : MOST
  let lastIdleMs = idleMs()
  using _sampler = setInterval(() => {
    const nowIdleMs = idleMs()
    if (nowIdleMs - lastIdleMs > IDLE_PROCESSORS * SAMPLE_MS) begin(most)
    lastIdleMs = nowIdleMs
  }, SAMPLE_MS)
  for (let count = 0; count < LEAST; count++) begin(LEAST)
  while (running.size > 0) await Promise.all(running)
}
