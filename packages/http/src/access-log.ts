/**
 * Writes the access log of an HTTP endpoint, with one line for each request in Apache's common log format. Created by
 * `http-listener.ts`.
 */

import { createWriteStream, type WriteStream } from 'node:fs'
import type { Logger } from '@quorate/base'
import { hideTokenSecrets } from '@quorate/client/api'
import type { FastifyReply } from 'fastify'
import { onAnswerEnd } from './answer-end.ts'
import { callerOf } from './forwarded.ts'

export class AccessLog {
  readonly #stream: WriteStream

  /** If the file cannot be written, the error is logged and requests still succeed. */
  constructor(file: string, logger: Logger) {
    this.#stream = createWriteStream(file, { flags: 'a', mode: 0o600 })
    this.#stream.on('error', (error) => logger.error({ file, error: error.message }, 'cannot write the access log'))
  }

  /** Writes the log line for a request once its response has been sent or its connection has closed. */
  watch(reply: FastifyReply): void {
    onAnswerEnd(reply, (status) => this.#write(reply, status))
  }

  #write(reply: FastifyReply, status: number): void {
    // A connection that was closed during shutdown may report its end after the log file has been closed.
    if (this.#stream.writableEnded) return
    const request = reply.request.raw
    const bytes = String(reply.getHeader('content-length') ?? '-')
    // `toUTCString` returns text such as `Sat, 21 Nov 2026 12:32:44 GMT`.
    const [, day, month, year, time] = new Date().toUTCString().split(' ')
    const client = callerOf(request).address || '-'
    this.#stream.write(
      `${client} - - [${day}/${month}/${year}:${time} +0000] "${request.method} ${hideTokenSecrets(request.url ?? '')} HTTP/${request.httpVersion}" ${status} ${bytes}\n`
    )
  }

  /** Closes the file. Resolves only when all lines are written, because the process may exit right afterwards. */
  async close(): Promise<void> {
    // After a write error the stream is already closed.
    if (!this.#stream.destroyed) await new Promise<void>((resolve) => this.#stream.end(() => resolve()))
  }
}
