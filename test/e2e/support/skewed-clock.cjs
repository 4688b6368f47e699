/**
 * Makes `Date` wrong by `QUORATE_TEST_CLOCK_SKEW_MS` in the thread that loads this file. `skewed-clock.ts` preloads it into a program, whose worker
 * threads and child processes inherit it. Timers and `performance.now()` stay as they are, as on a machine whose system clock is set wrongly.
 * SIGALRM sets the clock of the main thread right, and the next one makes it wrong again.
 */

const skewMs = Number(process.env.QUORATE_TEST_CLOCK_SKEW_MS)
if (!Number.isInteger(skewMs))
  throw new Error(`QUORATE_TEST_CLOCK_SKEW_MS must be an integer, not ${process.env.QUORATE_TEST_CLOCK_SKEW_MS}`)

const realNow = Date.now
let isWrong = true
process.on('SIGALRM', () => {
  isWrong = !isWrong
})
Date.now = () => realNow() + (isWrong ? skewMs : 0)
globalThis.Date = new Proxy(Date, {
  construct: (target, args, newTarget) => Reflect.construct(target, args.length === 0 ? [Date.now()] : args, newTarget),
  apply: (target) => new target(Date.now()).toString()
})
