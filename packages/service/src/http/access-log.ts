/** Writes the access log of an HTTP endpoint, with one line for each request in Apache's common log format. Created by `http-listener.ts`. */

import { createWriteStream, type WriteStream } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import type { Logger } from '@quorate/base'
import { clientOf } from './forwarded.ts'

export class AccessLog {
  readonly #stream: WriteStream

  /** If the file cannot be written, this is logged, and requests still succeed. */
  constructor(file: string, logger: Logger) {
    this.#stream = createWriteStream(file, { flags: 'a', mode: 0o600 })
    this.#stream.on('error', (error) => logger.error({ file, error: error.message }, 'cannot write the access log'))
  }

  /** @param bytes - size of the body, if known */
  write(request: IncomingMessage, status: number, bytes: number | string = '-'): void {
    // `Sat, 21 Nov 2026 12:32:44 GMT`
    const [, day, month, year, time] = new Date().toUTCString().split(' ')
    const client = clientOf(request).address || '-'
    this.#stream.write(
      `${client} - - [${day}/${month}/${year}:${time} +0000] "${request.method} ${request.url} HTTP/${request.httpVersion}" ${status} ${bytes}\n`
    )
  }

  /** Resolves when all lines are written, because the process may exit directly after. */
  async close(): Promise<void> {
    // After a write error the stream is already closed.
    if (!this.#stream.destroyed) await new Promise<void>((resolve) => this.#stream.end(() => resolve()))
  }
}
