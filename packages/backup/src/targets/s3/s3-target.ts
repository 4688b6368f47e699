/** A target in a bucket. `aws4fetch` signs the requests. All of them are safe to repeat. */

import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'
import { retry } from '@quorate/base'
import { AwsV4Signer } from 'aws4fetch'
import type { Target, TargetEntry } from '../../ports.ts'
import { type BucketLocation, isListed, splitFolder, splitPath } from '../location.ts'
import type { TargetOptions } from '../options.ts'
import { TargetError } from '../target-error.ts'
import { Connections } from './connections.ts'
import { RenewedCredentials } from './credentials.ts'
import { type Answer, exchange } from './exchange.ts'
import {
  errorCodeOf,
  explainAnswer,
  explainError,
  type Failure,
  hasExpired,
  isLateError,
  mayRefuseChecksum,
  otherRegion
} from './failures.ts'
import { proxyFor } from './proxy.ts'
import { readSettings, type Settings } from './settings.ts'
import { elements, textOf } from './xml.ts'

const MAX_FILE_BYTES = 256 * 1024 * 1024
/** A page of a list has 1,000 keys of at most 1 KiB. */
const MAX_DOCUMENT_BYTES = 8 * 1024 * 1024
/** A server that has never answered is probably mistyped. */
const FIRST_CONTACT_MS = 2000

interface Call {
  readonly method: 'GET' | 'PUT' | 'DELETE'
  /** What follows the URL of the bucket. */
  readonly rest: string
  /** For messages, such as `read x from`. */
  readonly doing: string
  readonly body?: Uint8Array
  readonly maxAnswerBytes?: number
  readonly room?: Buffer | undefined
}

const percentEncode = (text: string): string =>
  encodeURIComponent(text).replace(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`)

/** A bucket with a default retention needs a checksum with each PUT. CRC-32 takes a third of the time of MD5, but only MD5 is known to all services. */
type Checksum = 'crc32' | 'md5'

function checksumHeader(checksum: Checksum, body: Uint8Array): Record<string, string> {
  if (checksum === 'md5') return { 'content-md5': createHash('md5').update(body).digest('base64') }
  const bytes = Buffer.alloc(4)
  bytes.writeUInt32BE(crc32(body))
  return { 'x-amz-checksum-crc32': bytes.toString('base64') }
}

const isUnavailable = (error: unknown): error is TargetError =>
  error instanceof TargetError && error.code === 'unavailable'

export class S3Target implements Target {
  readonly name: string
  readonly #prefix: string
  readonly #options: TargetOptions
  readonly #settings: Settings
  readonly #renewed: RenewedCredentials
  readonly #connections = new Connections()
  readonly #signingKeys = new Map<string, ArrayBuffer>()
  #region: string
  #checksum: Checksum = 'crc32'
  #hasAnswered = false
  /** Whether a deletion has left a delete marker. Undefined before the first one. */
  #hasHidden: boolean | undefined

  /** @throws {TargetError} if a setting is invalid */
  constructor(location: BucketLocation, options: TargetOptions) {
    this.name = location.name
    this.#prefix = location.prefix
    this.#options = options
    this.#settings = readSettings(location, options)
    this.#renewed = new RenewedCredentials(location.name, options)
    this.#region = this.#settings.region ?? 'us-east-1'
  }

  async put(path: string, parts: readonly Uint8Array[], signal: AbortSignal): Promise<void> {
    const body = parts.length === 1 ? parts[0]! : Buffer.concat(parts)
    const doing = `write ${path} to`
    const { headers } = await this.#call({ method: 'PUT', rest: this.#keyOf(path), doing, body }, signal)
    if (headers.etag === undefined)
      throw this.#error(doing, { code: 'failed', reason: 'the answer has no ETag, so it is not that of an S3 server' })
  }

  async get(path: string, signal: AbortSignal, room?: Buffer): Promise<Uint8Array | undefined> {
    const call = { rest: this.#keyOf(path), doing: `read ${path} from`, maxAnswerBytes: MAX_FILE_BYTES, room }
    const { status, body } = await this.#call({ method: 'GET', ...call }, signal)
    return status === 404 ? undefined : body
  }

  async *list(folder: string, signal: AbortSignal): AsyncGenerator<TargetEntry> {
    const prefix =
      this.#prefix +
      splitFolder(folder)
        .map((name) => `${name}/`)
        .join('')
    const doing = 'list the files of'
    const positions = new Set<string>()
    for (let position = ''; ; positions.add(position)) {
      const rest = `/?list-type=2&prefix=${percentEncode(prefix)}${position}`
      const xml = (await this.#call({ method: 'GET', rest, doing }, signal)).body.toString()
      const items = [...elements(xml, 'Contents')]
      const token = percentEncode(textOf(xml, 'NextContinuationToken'))
      const lastKey = percentEncode(textOf(items.at(-1) ?? '', 'Key'))
      const truncated = textOf(xml, 'IsTruncated').trim().toLowerCase()
      const isLast = truncated === 'false' || (truncated === '' && token === '')
      // A service that knows only the first version of the list sends no token, and reads `marker`.
      position = token === '' ? lastKey && `&marker=${lastKey}&start-after=${lastKey}` : `&continuation-token=${token}`
      // With a part of a list, `prune` would delete what is needed.
      if (!xml.includes('</ListBucketResult>') || (!isLast && (position === '' || positions.has(position)))) {
        throw this.#error(doing, {
          code: 'failed',
          reason: 'the answer is not a whole list of an S3 server. Check the endpoint'
        })
      }
      for (const item of items) {
        const key = textOf(item, 'Key')
        const path = key.slice(this.#prefix.length)
        const [bytes, modifiedMs] = [
          Number.parseInt(textOf(item, 'Size'), 10),
          Date.parse(textOf(item, 'LastModified'))
        ]
        if (!key.startsWith(prefix) || Number.isNaN(bytes + modifiedMs)) {
          throw this.#error(doing, {
            code: 'failed',
            reason: `the list has an invalid entry for ${JSON.stringify(key)}`
          })
        }
        if (path.split('/').every(isListed)) yield { path, bytes, modifiedMs }
      }
      if (isLast) return
    }
  }

  async delete(path: string, signal: AbortSignal): Promise<void> {
    // Without a version ID, a bucket with versions only adds a delete marker. So no retention is ever bypassed.
    const call = { rest: this.#keyOf(path), doing: `delete ${path} from` }
    const { status, headers } = await this.#call({ method: 'DELETE', ...call }, signal)
    if (status !== 404) this.#hasHidden ||= headers['x-amz-delete-marker'] === 'true'
  }

  /** The version ID in the answer to a PUT is no evidence, because Garage sends one without keeping versions. */
  async hidesDeleted(signal: AbortSignal): Promise<boolean | undefined> {
    if (this.#hasHidden === true) return true
    const call: Call = { method: 'GET', rest: '/?versioning=', doing: 'read the versioning of' }
    // Many keys lack the right to ask.
    const xml = (await this.#attempt(call, signal).catch(() => signal.throwIfAborted()))?.body.toString() ?? ''
    // A bucket whose versioning is suspended keeps the versions that it has.
    return xml.includes('<VersioningConfiguration') ? /Enabled|Suspended/.test(textOf(xml, 'Status')) : this.#hasHidden
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#renewed[Symbol.dispose]()
    this.#connections[Symbol.dispose]()
  }

  #keyOf(path: string): string {
    return `/${(this.#prefix + splitPath(path).join('/')).split('/').map(percentEncode).join('/')}`
  }

  #error(doing: string, { code, reason }: Failure): TargetError {
    return new TargetError(code, `cannot ${doing} ${this.name}: ${reason}`)
  }

  /** @returns a success, or the 404 of a missing file */
  async #call(call: Call, signal: AbortSignal): Promise<Answer> {
    const { retryForMs = 60_000, onRetry } = this.#options
    try {
      return await this.#attempt(call, signal)
    } catch (error) {
      if (!isUnavailable(error) || retryForMs === 0) throw error
    }
    // The time counts from the first failure, because one slow upload may take longer.
    const timeoutMs = this.#hasAnswered ? retryForMs : Math.min(retryForMs, FIRST_CONTACT_MS)
    let attempts = 1
    const again = (): Promise<Answer> =>
      this.#attempt(call, signal).catch((error: unknown) => {
        // A single failure is usual, for example on a connection that the server has just closed.
        if (++attempts === 2 && this.#hasAnswered && isUnavailable(error)) onRetry?.(`${error.message}. Trying again`)
        throw error
      })
    try {
      // The random part keeps parallel requests from returning together.
      const firstPauseMs = 100 + 100 * Math.random()
      return await retry(again, { firstPauseMs, longestPauseMs: 10_000, timeoutMs, isTemporary: isUnavailable, signal })
    } catch (error) {
      throw isUnavailable(error)
        ? new TargetError(error.code, `${error.message}. It was tried ${attempts} times`)
        : error
    }
  }

  /** @param mayRenew - whether credentials that turn out to have expired are replaced */
  async #attempt(call: Call, signal: AbortSignal, mayRenew = this.#settings.keys === undefined): Promise<Answer> {
    signal.throwIfAborted()
    const { method, body, doing, room, maxAnswerBytes = MAX_DOCUMENT_BYTES } = call
    const found = this.#settings.keys ?? (await this.#renewed.get(signal))
    const { accessKeyId, secretAccessKey, sessionToken } = found
    const credentials = { accessKeyId, secretAccessKey, ...(sessionToken !== undefined && { sessionToken }) }
    const region = this.#region
    const url = new URL(this.#settings.bucketUrl(region) + call.rest)
    const proxy = proxyFor(url, this.#options.env)
    const checksum = this.#checksum
    // TLS protects the body, so hashing it would add nothing.
    const isProtected = body !== undefined && url.protocol === 'https:'
    const hash = isProtected
      ? 'UNSIGNED-PAYLOAD'
      : createHash('sha256')
          .update(body ?? '')
          .digest('hex')
    const sums = { 'x-amz-content-sha256': hash, ...(body && checksumHeader(checksum, body)) }
    const signing = { method, url: url.href, headers: sums, service: 's3', region }
    const signed = await new AwsV4Signer({ ...signing, ...credentials, cache: this.#signingKeys }).sign()
    const headers = Object.fromEntries(signed.headers)
    const { silenceMs = 30_000 } = this.#options
    let answer: Answer
    try {
      answer = await exchange({
        method,
        url,
        headers,
        body,
        connections: this.#connections,
        proxy,
        silenceMs,
        maxAnswerBytes,
        room,
        signal
      })
    } catch (error) {
      signal.throwIfAborted()
      throw this.#error(doing, explainError(error, url, proxy))
    }
    this.#hasAnswered = true
    if ((answer.status === 200 && !isLateError(answer)) || (answer.status === 204 && method !== 'GET')) return answer
    if (answer.status === 404 && method !== 'PUT' && errorCodeOf(answer) === 'NoSuchKey') return answer
    if (mayRenew && hasExpired(answer)) {
      this.#renewed.expire(found)
      return await this.#attempt(call, signal, false)
    }
    const other =
      this.#settings.region === undefined && region === 'us-east-1' ? otherRegion(answer, region) : undefined
    if (other !== undefined) this.#region = other
    else if (body !== undefined && checksum === 'crc32' && mayRefuseChecksum(answer)) this.#checksum = 'md5'
    else {
      const origin = found === this.#settings.keys ? undefined : found.origin
      throw this.#error(
        doing,
        explainAnswer(answer, { method, region, proxy, origin, secrets: Object.values(credentials) })
      )
    }
    return await this.#attempt(call, signal, mayRenew)
  }
}
