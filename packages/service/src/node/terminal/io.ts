/**
 * The streams and the environment of a command, which tests can replace. As in IPFS Cluster, messages go to stderr. Results, questions and
 * help go to stdout.
 */

import { createInterface, type Interface } from 'node:readline'
import { Writable } from 'node:stream'
import type { Environment } from '@quorate/config'

export interface CommandIo {
  readonly env: Environment
  readonly stdin: NodeJS.ReadableStream
  /** Writes text to stdout. */
  out(text: string): void
  /** Resolves when stdout has accepted all text. Commands with much output wait for this. */
  drained?(): Promise<void>
  /** Writes text to stderr. */
  err(text: string): void
}

const MAX_ANSWER_BYTES = 64 * 1024

/** The lines of a pipe, or of a file in any encoding. */
async function* linesOf(stdin: NodeJS.ReadableStream): AsyncGenerator<string> {
  const { splitLines } = await import('@quorate/client/api')
  async function* bytes(): AsyncGenerator<Uint8Array> {
    for await (const chunk of stdin) yield typeof chunk === 'string' ? Buffer.from(chunk) : chunk
  }
  for await (const lines of splitLines(bytes(), MAX_ANSWER_BYTES)) yield* lines
}

/** Asks questions and reads one line from stdin for each. A command must use a single instance, because it reads ahead. */
export class Questions implements Disposable {
  readonly #io: CommandIo
  #reader: Interface | undefined
  #lines: AsyncIterator<string> | undefined
  #isHidden = false

  constructor(io: CommandIo) {
    this.#io = io
  }

  /**
   * @param options.hidden do not show the typed text on a terminal
   * @returns the answer without its line break; undefined at the end of the input
   */
  async ask(question: string, options: { readonly hidden?: boolean } = {}): Promise<string | undefined> {
    const isTerminal = 'isTTY' in this.#io.stdin && this.#io.stdin.isTTY === true
    if (isTerminal) {
      this.#reader ??= createInterface({ input: this.#io.stdin, output: this.#echo(), terminal: true })
      // After a correction, the reader redraws the whole line, including the question.
      this.#reader.setPrompt(question)
      this.#reader.prompt()
    } else this.#io.out(question)
    this.#lines ??= this.#reader?.[Symbol.asyncIterator]() ?? linesOf(this.#io.stdin)
    this.#isHidden = options.hidden === true && isTerminal
    const { value, done } = await this.#lines.next()
    if (this.#isHidden) this.#io.out('\n')
    this.#isHidden = false
    return done === true ? undefined : value
  }

  /** Asks up to three times for y or n. No answer means no. */
  async confirm(question: string): Promise<boolean> {
    for (let attempt = 0; attempt < 3; attempt++) {
      const answer = (await this.ask(`${question} Continue? [y/n]: `))?.trim().toLowerCase()
      if (answer === 'y') return true
      if (answer === undefined || answer === '' || answer === 'n') return false
    }
    return false
  }

  /** Closes stdin, which would otherwise keep the process running. */
  [Symbol.dispose](): void {
    this.#reader?.close()
    void this.#lines?.return?.()
  }

  /** Receives the output of the reader: the question, and on a terminal the typed text. */
  #echo(): Writable {
    return new Writable({
      write: (chunk: Buffer, _encoding, done) => {
        if (!this.#isHidden) this.#io.out(chunk.toString())
        done()
      }
    })
  }
}
