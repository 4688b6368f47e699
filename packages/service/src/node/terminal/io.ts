/**
 * The streams and the environment of a command, which tests can replace. As in IPFS Cluster, messages go to stderr.
 * Results, questions and help go to stdout.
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

/** Yields the lines of stdin, which may be a pipe or a file in any encoding. */
async function* linesOf(stdin: NodeJS.ReadableStream): AsyncGenerator<string> {
  const { splitLines } = await import('@quorate/client/api')
  async function* bytes(): AsyncGenerator<Uint8Array> {
    for await (const chunk of stdin) yield typeof chunk === 'string' ? Buffer.from(chunk) : chunk
  }
  for await (const lines of splitLines(bytes(), MAX_ANSWER_BYTES)) yield* lines
}

/**
 * Asks the user questions, and reads one line from stdin as each answer. A command must use a single instance, because
 * the instance reads ahead.
 */
export class Questions implements Disposable {
  readonly #io: CommandIo
  #reader: Interface | undefined
  #lines: AsyncIterator<string> | undefined
  #isHidden = false

  constructor(io: CommandIo) {
    this.#io = io
  }

  /**
   * Prints a question and reads the answer.
   *
   * @param options.hidden - do not show the typed text on a terminal
   * @returns the answer without its line break, or undefined at the end of the input
   */
  async ask(question: string, options: { readonly hidden?: boolean } = {}): Promise<string | undefined> {
    const isTerminal = 'isTTY' in this.#io.stdin && this.#io.stdin.isTTY === true
    if (isTerminal) {
      this.#reader ??= createInterface({ input: this.#io.stdin, output: this.#echo(), terminal: true })
      // The question is set as the prompt, because readline redraws the whole line when the user corrects the input.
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

  /**
   * Asks for `y` or `n`, and repeats the question after an invalid answer, up to three times in total. An empty or
   * missing answer means no.
   */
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

  /**
   * Returns the stream to which readline writes the question and echoes the typed text. The stream discards the echo of
   * a hidden answer.
   */
  #echo(): Writable {
    return new Writable({
      write: (chunk: Buffer, _encoding, done) => {
        if (!this.#isHidden) this.#io.out(chunk.toString())
        done()
      }
    })
  }
}
