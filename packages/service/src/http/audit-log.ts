/**
 * Writes the audit log of an HTTP endpoint: one JSON object for each request that needs the role `admin`. Created by `http-listener.ts`.
 *
 * Such requests are rare, so each line is written at once. A full file becomes `<file>.1` and replaces the one before, so both together never exceed the
 * limit. Requests without valid credentials are left out, because anybody could replace the whole log with them.
 */

import { appendFileSync, renameSync, statSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { errorMessage, type Logger } from '@quorate/base'
import { senderOf } from './authenticate.ts'
import { clientOf } from './forwarded.ts'

/** Longer addresses are cut off. */
const MAX_URL_CHARACTERS = 4096

export class AuditLog {
  readonly #file: string
  readonly #maxFileBytes: number
  readonly #logger: Logger
  #bytes: number | undefined

  /** @param maxBytes - of both files together */
  constructor(file: string, maxBytes: number, logger: Logger) {
    this.#file = file
    this.#maxFileBytes = Math.floor(maxBytes / 2)
    this.#logger = logger
  }

  /** If the file cannot be written, this is logged, and the request still succeeds. @param error - the code of the error, if there was one */
  write(request: IncomingMessage, status: number, error: string | undefined): void {
    const sender = senderOf(request)
    if (sender === undefined && (status === 401 || status === 429)) return
    const line = `${JSON.stringify({
      time: new Date().toISOString(),
      user: sender?.name ?? '',
      role: sender?.role ?? '',
      from: clientOf(request).address,
      method: request.method,
      url: request.url?.slice(0, MAX_URL_CHARACTERS),
      status,
      error
    })}\n`
    try {
      this.#bytes ??= statSync(this.#file, { throwIfNoEntry: false })?.size ?? 0
      const bytes = Buffer.byteLength(line)
      if (this.#bytes > 0 && this.#bytes + bytes > this.#maxFileBytes) {
        renameSync(this.#file, `${this.#file}.1`)
        this.#bytes = 0
      }
      appendFileSync(this.#file, line, { mode: 0o600 })
      this.#bytes += bytes
    } catch (failure) {
      this.#bytes = undefined
      this.#logger.error({ file: this.#file, error: errorMessage(failure) }, 'cannot write the audit log')
    }
  }
}
