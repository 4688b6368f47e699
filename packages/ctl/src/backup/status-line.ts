/** Progress on standard error: one line that is redrawn on a terminal, and a line from time to time in a pipe. */

import type { Io } from '../io.ts'
import { printable } from '../layout.ts'
import { formatSeconds } from '../progress.ts'

const TERMINAL_INTERVAL_MS = 200
/** A short command prints no line. */
const PIPE_INTERVAL_MS = 5000
const ERASE_LINE = '\r\x1b[K'

export class StatusLine implements Disposable {
  readonly #io: Io
  readonly #timer: NodeJS.Timeout
  readonly #startMs = performance.now()
  #describe: (() => string) | undefined
  #isDrawn = false

  constructor(io: Io) {
    this.#io = io
    this.#timer = setInterval(() => this.#draw(), io.stderrIsTty ? TERMINAL_INTERVAL_MS : PIPE_INTERVAL_MS)
  }

  /** @param describe - is called only when a line is due */
  show(describe: () => string): void {
    this.#describe = describe
  }

  /** Prints a line that stays. */
  say(text: string): void {
    this.#write(`${printable(text)}\n`)
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer)
    if (this.#isDrawn) this.#write('')
  }

  #draw(): void {
    if (this.#describe === undefined) return
    const line = `${formatSeconds((performance.now() - this.#startMs) / 1000)} | ${this.#describe()}`
    // A line that wraps cannot be erased.
    this.#write(this.#io.stderrIsTty ? line.slice(0, (this.#io.columns || 80) - 1) : `${line}\n`)
    this.#isDrawn = this.#io.stderrIsTty
  }

  #write(text: string): void {
    this.#io.writeErr((this.#isDrawn ? ERASE_LINE : '') + text).catch(() => undefined)
    this.#isDrawn = false
  }
}
