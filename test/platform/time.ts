/** Clocks and timers in virtual time. */

import { getEventListeners } from 'node:events'
import os from 'node:os'
import timers from 'node:timers'
import promises from 'node:timers/promises'
import { type Call, type Loose, patch } from './patch.ts'
import { EPOCH_MS, isSimulating, kernel, type Task } from './scheduler.ts'

const MAX_DELAY_MS = 2 ** 31 - 1

export class Timer {
  readonly #kind: string
  readonly #delayMs: number
  readonly #run: () => unknown
  readonly #kernel = kernel
  readonly #thread = kernel.current
  #task: Task | undefined
  #hasRef = true
  #isClosed = false

  constructor(kind: 'timeout' | 'interval' | 'immediate', delayMs: number, run: () => unknown) {
    this.#kind = kind
    this.#delayMs = kind === 'immediate' ? 0 : delayMs >= 1 && delayMs <= MAX_DELAY_MS ? Math.trunc(delayMs) : 1
    this.#run = run
    this.refresh()
  }

  refresh(): this {
    if (this.#isClosed) return this
    this.#kernel.cancel(this.#task)
    const fire = (): void => {
      if (this.#kind === 'interval') this.refresh()
      this.#run()
    }
    this.#task = this.#kernel.after(this.#delayMs, this.#kind, fire, this.#thread)
    return this.#hasRef ? this : this.unref()
  }

  ref(): this {
    this.#hasRef = true
    if (this.#task?.run !== undefined) this.#thread.refs.add(this.#task)
    return this
  }

  unref(): this {
    this.#hasRef = false
    this.#thread.refs.delete(this.#task!)
    return this
  }

  hasRef(): boolean {
    return this.#hasRef
  }

  close(): this {
    this.#isClosed = true
    this.#kernel.cancel(this.#task)
    return this
  }

  [Symbol.dispose](): void {
    this.close()
  }
}

export const wallClockMs = (): number =>
  Math.floor(EPOCH_MS + kernel.readClock() + kernel.current.machine.skewMs + kernel.current.main.skewMs)

function wait(kind: 'timeout' | 'immediate', delayMs: number, value: unknown, { signal, ref = true }: Loose = {}) {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => {
      timer.close()
      const error = new Error('The operation was aborted', { cause: signal.reason })
      reject(Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' }))
    }
    const timer = new Timer(kind, delayMs, () => {
      signal?.removeEventListener('abort', onAbort)
      resolve(value)
    })
    if (!ref) timer.unref()
    if (signal?.aborted) onAbort()
    else signal?.addEventListener('abort', onAbort, { once: true })
  })
}

function forgetListeners(reference: WeakRef<AbortSignal>): void {
  const signal = reference.deref()
  for (const listener of signal ? getEventListeners(signal, 'abort') : [])
    signal!.removeEventListener('abort', listener as Loose)
}

export function replaceTime(): void {
  const { clearTimeout: clearReal, clearImmediate: clearRealImmediate } = timers
  const clear = (real: Call) => (timer: unknown) => (timer instanceof Timer ? timer.close() : real(timer))
  const fakes: Record<string, Call> = {
    setTimeout: (run, ms, ...args) => new Timer('timeout', ms, () => run(...args)),
    setInterval: (run, ms, ...args) => new Timer('interval', ms, () => run(...args)),
    setImmediate: (run, ...args) => new Timer('immediate', 0, () => run(...args)),
    clearTimeout: clear(clearReal),
    clearInterval: clear(clearReal),
    clearImmediate: clear(clearRealImmediate)
  }
  patch(timers, fakes)
  patch(globalThis, fakes)
  patch(promises, {
    setTimeout: (ms, value, options) => wait('timeout', ms, value, options),
    setImmediate: (value, options) => wait('immediate', 0, value, options)
  })
  const { any } = AbortSignal
  patch(AbortSignal, {
    // Node keeps such a signal for as long as it has a listener, and with it the whole process that has ended.
    any(signals) {
      const signal = any.call(AbortSignal, signals)
      kernel.current.cleanups.add(forgetListeners.bind(undefined, new WeakRef(signal)))
      return signal
    },
    timeout(ms) {
      const controller = new AbortController()
      const reason = () => new DOMException('The operation was aborted due to timeout', 'TimeoutError')
      new Timer('timeout', ms, () => controller.abort(reason())).unref()
      return controller.signal
    }
  })
  patch(Object.getPrototypeOf(performance), { now: () => kernel.readClock() - kernel.current.main.startMs })
  patch(os, { uptime: () => kernel.readClock() / 1000 })
  patch(Date, { now: wallClockMs })
  globalThis.Date = new Proxy(Date, {
    construct: (real, args, target) =>
      Reflect.construct(real, isSimulating && args.length === 0 ? [real.now()] : args, target)
  })
}
