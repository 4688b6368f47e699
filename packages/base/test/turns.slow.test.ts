import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Turns } from '../src/turns.ts'

const PIECES = 200

async function* pieces(): AsyncGenerator<number> {
  for (let piece = 0; piece < PIECES; piece++) yield piece
}

it('work that never waits leaves the event loop free several times a second, and stays in order', async () => {
  const turns = new Turns()
  const work = async (): Promise<readonly number[]> => {
    const done: number[] = []
    for await (const piece of turns.pace(pieces())) {
      done.push(piece)
      for (const endMs = performance.now() + 1; performance.now() < endMs; );
    }
    return done
  }
  let longestMs = 0
  let isOver = false
  const watch = async () => {
    for (let lastMs = performance.now(); !isOver; ) {
      await nextTurn()
      longestMs = Math.max(longestMs, performance.now() - lastMs)
      lastMs = performance.now()
    }
  }
  const watching = watch()
  const all = await Promise.all(Array.from({ length: 10 }, work))
  isOver = true
  await watching
  const whole = Array.from({ length: PIECES }, (_, at) => at)
  for (const done of all) assert.deepEqual(done, whole)
  // Without turns, this is two seconds.
  assert.ok(longestMs < 500, `the event loop was busy for ${Math.round(longestMs)} ms`)
})
