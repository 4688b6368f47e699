/**
 * The client that reads from every gateway, and checks each answer. It shares the processors with the servers, so it knows only as much of HTTP as it
 * needs, and reads into one buffer.
 */

import { connect, type Socket } from 'node:net'

export const CONNECTIONS = 16
/** Compared at both ends of each piece that arrives. */
const SAMPLE_BYTES = 32
const PATIENCE_MS = 60_000

/** What a file has to contain. */
export interface Content {
  readonly bytes: number
  /** The result is valid until the next call. */
  read(at: number, bytes: number): Buffer
}

export interface Question {
  readonly path: string
  readonly content: Content
  readonly range?: { readonly at: number; readonly bytes: number }
}

/** Each piece is checked before the next is read, so all connections can share this. */
const received = Buffer.alloc(1 << 20)

class Connection {
  readonly #socket: Socket
  readonly #host: string
  #question: Question | undefined
  #answered = Promise.withResolvers<void>()
  /** The beginning of the answer. Undefined when its headers are complete. */
  #head: string | undefined
  /** The part of the file that is still to come. */
  #at = 0
  #end = 0

  constructor(url: string) {
    const { hostname, port, host } = new URL(url)
    this.#host = host
    const callback = (bytes: number): boolean => {
      this.#receive(received.subarray(0, bytes))
      return true
    }
    this.#socket = connect({
      host: hostname,
      port: Number(port),
      noDelay: true,
      onread: { buffer: received, callback }
    })
    this.#socket.setTimeout(PATIENCE_MS, () => this.#fail(`no byte for ${PATIENCE_MS} ms`))
    this.#socket.on('error', (error) => this.#fail(error.message))
    this.#socket.on('close', () => this.#fail('the connection was closed'))
  }

  /** One at a time. Rejects if the status, the length or a sample of the bytes is wrong. */
  ask(question: Question): Promise<void> {
    const { path, content, range } = question
    this.#question = question
    this.#answered = Promise.withResolvers()
    this.#head = ''
    this.#at = range?.at ?? 0
    this.#end = this.#at + (range ?? content).bytes
    const header = range === undefined ? '' : `Range: bytes=${this.#at}-${this.#end - 1}\r\n`
    if (this.#socket.destroyed) this.#fail('the connection was closed, or had more bytes than its last answer')
    else this.#socket.write(`GET ${path} HTTP/1.1\r\nHost: ${this.#host}\r\n${header}\r\n`)
    return this.#answered.promise
  }

  close(): void {
    this.#socket.destroy()
  }

  #receive(piece: Buffer): void {
    const body = this.#head === undefined ? piece : this.#afterHead(piece)
    if (body === undefined) return
    if (this.#at + body.length > this.#end) this.#fail('the answer is too long')
    else if (!this.#matches(body, 0) || !this.#matches(body, Math.max(0, body.length - SAMPLE_BYTES)))
      this.#fail(`wrong bytes between ${this.#at} and ${this.#at + body.length}`)
    this.#at += body.length
    if (this.#at === this.#end) this.#answered.resolve()
  }

  /** Undefined if the headers are incomplete or wrong. */
  #afterHead(piece: Buffer): Buffer | undefined {
    const known = this.#head!
    const endAt = piece.indexOf('\r\n\r\n')
    const text = known + piece.toString('latin1', 0, endAt < 0 ? piece.length : endAt + 4)
    const bodyAt = text.indexOf('\r\n\r\n') + 4
    this.#head = bodyAt < 4 ? text : undefined
    if (bodyAt < 4) return undefined
    const head = text.slice(0, bodyAt)
    const status = this.#question?.range === undefined ? 200 : 206
    const bytes = this.#end - this.#at
    if (head.startsWith(`HTTP/1.1 ${status}`) && Number(/\r\ncontent-length: (\d+)/i.exec(head)?.[1]) === bytes)
      return piece.subarray(bodyAt - known.length)
    this.#fail(`expected status ${status} and ${bytes} bytes, and got\n${head}`)
    return undefined
  }

  #matches(body: Buffer, from: number): boolean {
    const sample = body.subarray(from, from + SAMPLE_BYTES)
    return this.#question!.content.read(this.#at + from, sample.length).equals(sample)
  }

  #fail(reason: string): void {
    this.#answered.reject(new Error(`GET ${this.#host}${this.#question?.path}: ${reason}`))
    this.close()
  }
}

/** Asks one question on a new connection. @returns seconds */
export async function download(url: string, question: Question): Promise<number> {
  const startMs = performance.now()
  const connection = new Connection(url)
  await connection.ask(question).finally(() => connection.close())
  return (performance.now() - startMs) / 1000
}

/** Asks on all connections without a pause. @returns answers a second */
export async function answersPerSecond(
  url: string,
  seconds: number,
  questionOf: (count: number) => Question
): Promise<number> {
  const startMs = performance.now()
  const connections = Array.from({ length: CONNECTIONS }, () => new Connection(url))
  let count = 0
  try {
    await Promise.all(
      connections.map(async (connection) => {
        do await connection.ask(questionOf(count++))
        while (performance.now() - startMs < 1000 * seconds)
      })
    )
    return (1000 * count) / (performance.now() - startMs)
  } finally {
    for (const connection of connections) connection.close()
  }
}
