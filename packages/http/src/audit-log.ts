/**
 * Writes the audit log of an HTTP endpoint: one JSON object for each request that needs the role `admin`. Created by `http-listener.ts`.
 *
 * Such requests are rare, so each line is written at once. A full file becomes `<file>.1` and replaces the one before, so both together never exceed the
 * limit. Those who are refused must not replace the log with their requests: strangers are left out, and each user or token gets a small share of a file.
 */

import { appendFileSync, renameSync, statSync } from 'node:fs'
import { errorMessage, type Logger } from '@quorate/base'
import { errorCodeHeader, hideTokenSecrets } from '@quorate/client/api'
import type { FastifyReply } from 'fastify'
import { onAnswerEnd } from './answer-end.ts'
import type { Sender } from './authenticate.ts'
import { clientOf } from './forwarded.ts'

/** Longer addresses are cut off. */
const MAX_URL_CHARACTERS = 1024
/** The part of a file that the refused requests of one user or token may fill. */
const REFUSED_SHARE = 0.1

export class AuditLog {
  readonly #file: string
  readonly #maxFileBytes: number
  readonly #logger: Logger
  /** Since the current file began, by token ID or user. */
  readonly #refusedBytes = new Map<string, number>()
  #bytes: number | undefined

  /** @param maxBytes - of both files together */
  constructor(file: string, maxBytes: number, logger: Logger) {
    this.#file = file
    this.#maxFileBytes = Math.floor(maxBytes / 2)
    this.#logger = logger
  }

  /** Writes the line of a request when it is over. Call it before the role of the sender is checked. */
  watch(reply: FastifyReply, { name, role, tokenId, owner }: Sender): void {
    const isRefused = role !== 'admin'
    if (isRefused && name === '') return
    const request = reply.request.raw
    // Owners are many, so they have one share together.
    const [key, who] = owner === undefined ? [tokenId ?? name, name] : ['', 'owners']
    onAnswerEnd(reply, (status, isComplete) => {
      const line = `${JSON.stringify({
        time: new Date().toISOString(),
        user: name,
        role,
        from: clientOf(request).address,
        method: request.method,
        url: hideTokenSecrets(request.url ?? '').slice(0, MAX_URL_CHARACTERS),
        status,
        error: reply.getHeader(errorCodeHeader) ?? (isComplete ? undefined : 'connection-closed')
      })}\n`
      if (!isRefused || this.#takeShare(key, who, line)) this.#append(line)
    })
  }

  /** Writes the line of an action that did not come through HTTP. */
  write(entry: object): void {
    this.#append(`${JSON.stringify({ time: new Date().toISOString(), ...entry })}\n`)
  }

  /** Whether the line of a refused request may be written. */
  #takeShare(key: string, name: string, line: string): boolean {
    const share = this.#maxFileBytes * REFUSED_SHARE
    const before = this.#refusedBytes.get(key) ?? 0
    if (before >= share) return false
    const after = before + Buffer.byteLength(line)
    this.#refusedBytes.set(key, after)
    if (after >= share)
      this.#logger.warn({ file: this.#file }, `the audit log leaves out further refused requests of ${name}`)
    return true
  }

  /** If the file cannot be written, this is logged, and the request still succeeds. */
  #append(line: string): void {
    try {
      this.#bytes ??= statSync(this.#file, { throwIfNoEntry: false })?.size ?? 0
      const bytes = Buffer.byteLength(line)
      if (this.#bytes > 0 && this.#bytes + bytes > this.#maxFileBytes) {
        renameSync(this.#file, `${this.#file}.1`)
        this.#bytes = 0
        this.#refusedBytes.clear()
      }
      appendFileSync(this.#file, line, { mode: 0o600 })
      this.#bytes += bytes
    } catch (failure) {
      this.#bytes = undefined
      this.#logger.error({ file: this.#file, error: errorMessage(failure) }, 'cannot write the audit log')
    }
  }
}
