/**
 * Writes the audit log of an HTTP endpoint: one JSON object for each request that requires the role `admin`. Created by
 * `http-listener.ts`.
 *
 * Such requests are rare, so each line is written synchronously. A full file is renamed to `<file>.1`, replacing any
 * older file of that name. The two files together never exceed the size limit.
 *
 * An attacker must not be able to push real entries out of the log by sending many requests that are refused. Refused
 * anonymous requests are therefore not logged, and the refused requests of each user or token may fill only a small
 * part of a file.
 */

import { appendFileSync, renameSync, statSync } from 'node:fs'
import { errorMessage, type Logger } from '@quorate/base'
import { errorCodeHeader, hideTokenSecrets } from '@quorate/client/api'
import type { FastifyReply } from 'fastify'
import { onAnswerEnd } from './answer-end.ts'
import type { Sender } from './authenticate.ts'
import { callerOf } from './forwarded.ts'

/** Longer URLs are truncated in the log. */
const MAX_URL_CHARACTERS = 1024
/** The fraction of a log file that the refused requests of one user or token may fill. */
const REFUSED_SHARE = 0.1

export class AuditLog {
  readonly #file: string
  readonly #maxFileBytes: number
  readonly #logger: Logger
  /** Bytes logged for refused requests since the current file was started, by token ID or user name. */
  readonly #refusedBytes = new Map<string, number>()
  #bytes: number | undefined

  /** @param maxBytes - the size limit for the current file and the previous file together */
  constructor(file: string, maxBytes: number, logger: Logger) {
    this.#file = file
    this.#maxFileBytes = Math.floor(maxBytes / 2)
    this.#logger = logger
  }

  /**
   * Writes the log line for a request once the request has ended. Call this before the sender's role is checked, so
   * that refused requests are logged too.
   *
   * @param actingAs - the owner as whom an admin makes the request
   */
  watch(reply: FastifyReply, { name, role, tokenId, owner }: Sender, actingAs?: string): void {
    const isRefused = role !== 'admin'
    if (isRefused && name === '') return
    const request = reply.request.raw
    // There can be many owners, so all of them share one allowance for refused requests.
    const [key, who] = owner === undefined ? [tokenId ?? name, name] : ['', 'owners']
    onAnswerEnd(reply, (status, isComplete) => {
      const line = `${JSON.stringify({
        time: new Date().toISOString(),
        user: name,
        role,
        owner: actingAs,
        from: callerOf(request).address,
        method: request.method,
        url: hideTokenSecrets(request.url ?? '').slice(0, MAX_URL_CHARACTERS),
        status,
        error: reply.getHeader(errorCodeHeader) ?? (isComplete ? undefined : 'connection-closed')
      })}\n`
      if (!isRefused || this.#takeShare(key, who, line)) this.#append(line)
    })
  }

  /** Logs an action that was not requested over HTTP. */
  write(entry: object): void {
    this.#append(`${JSON.stringify({ time: new Date().toISOString(), ...entry })}\n`)
  }

  /**
   * Charges the line of a refused request to its sender's allowance. Returns false if the allowance is used up, in
   * which case the line must not be written.
   */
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

  /** Appends a line, after rotating the file if it is full. A write error is logged and does not fail the request. */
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
