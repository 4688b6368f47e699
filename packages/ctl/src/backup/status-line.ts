/**
 * Shows progress on standard error. On a terminal, a single line is redrawn in place. Otherwise, a new line is printed
 * every few seconds.
 */

import type { Io } from '../io.ts'
import { printable } from '../layout.ts'
import { formatSeconds } from '../progress.ts'

const TERMINAL_INTERVAL_MS = 200
/**
 * Interval between progress lines when standard error is not a terminal. A command that finishes sooner prints no
 * progress.
 */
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

  /**
   * Sets the function that produces the progress text.
   *
   * @param describe - called only when a line is about to be drawn
   */
  show(describe: () => string): void {
    this.#describe = describe
  }

  /** Prints a permanent line, which later progress updates do not overwrite. */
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
    // On a terminal, truncate the line, because a wrapped line cannot be erased.
    this.#write(this.#io.stderrIsTty ? line.slice(0, (this.#io.columns || 80) - 1) : `${line}\n`)
    this.#isDrawn = this.#io.stderrIsTty
  }

  #write(text: string): void {
    this.#io.writeErr((this.#isDrawn ? ERASE_LINE : '') + text).catch(() => undefined)
    this.#isDrawn = false
  }
}
