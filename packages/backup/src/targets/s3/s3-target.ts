/**
 * Stores backups in an S3 bucket. Requests are signed with `aws4fetch`. Every request is idempotent, so it can be
 * retried.
 */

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
import { documentOf, textOf } from './xml.ts'

const MAX_FILE_BYTES = 256 * 1024 * 1024
/** Maximum size of an XML response. One page of a listing has up to 1,000 keys of at most 1 KiB each. */
const MAX_DOCUMENT_BYTES = 8 * 1024 * 1024
/** How long to retry if the server has never answered. This is short, because the address is then probably mistyped. */
const FIRST_CONTACT_MS = 2000

interface Call {
  readonly method: 'GET' | 'PUT' | 'DELETE'
  /** The path and query to append to the bucket's URL. */
  readonly rest: string
  /** Describes the operation for error messages, for example `read x from`. */
  readonly doing: string
  readonly body?: Uint8Array
  readonly maxAnswerBytes?: number
  readonly buffer?: Buffer | undefined
}

const percentEncode = (text: string): string =>
  encodeURIComponent(text).replace(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`)

/**
 * The checksum algorithm for uploads. A bucket with a default retention period requires a checksum with each PUT.
 * CRC-32 is three times as fast as MD5, but only MD5 is supported by all S3 services.
 */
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
  /**
   * Whether any deletion has left a delete marker, as it does in a versioned bucket. Undefined before the first
   * deletion.
   */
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
      throw this.#error(doing, ['failed', 'the answer has no ETag, so it is not that of an S3 server'])
  }

  async get(path: string, signal: AbortSignal, buffer?: Buffer): Promise<Uint8Array | undefined> {
    const call = { rest: this.#keyOf(path), doing: `read ${path} from`, maxAnswerBytes: MAX_FILE_BYTES, buffer }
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
      const xml = documentOf((await this.#call({ method: 'GET', rest, doing }, signal)).body)
      const items = xml?.children.filter(({ name }) => name === 'Contents') ?? []
      const token = percentEncode(textOf(xml, 'NextContinuationToken'))
      const lastKey = percentEncode(textOf(items.at(-1), 'Key'))
      const truncated = textOf(xml, 'IsTruncated').trim().toLowerCase()
      const isLast = truncated === 'false' || (truncated === '' && token === '')
      // A service that supports only version 1 of ListObjects sends no continuation token, and expects `marker`
      // instead.
      position = token === '' ? lastKey && `&marker=${lastKey}&start-after=${lastKey}` : `&continuation-token=${token}`
      // An incomplete listing must be an error, because a prune would otherwise delete files that are still needed.
      if (xml?.name !== 'ListBucketResult' || (!isLast && (position === '' || positions.has(position)))) {
        throw this.#error(doing, ['failed', 'the answer is not a whole list of an S3 server. Check the endpoint'])
      }
      for (const item of items) {
        const key = textOf(item, 'Key')
        const path = key.slice(this.#prefix.length)
        const [bytes, modifiedMs] = [
          Number.parseInt(textOf(item, 'Size'), 10),
          Date.parse(textOf(item, 'LastModified'))
        ]
        if (!key.startsWith(prefix) || Number.isNaN(bytes + modifiedMs)) {
          throw this.#error(doing, ['failed', `the list has an invalid entry for ${JSON.stringify(key)}`])
        }
        if (path.split('/').every(isListed)) yield { path, bytes, modifiedMs }
      }
      if (isLast) return
    }
  }

  async delete(path: string, signal: AbortSignal): Promise<void> {
    // No version ID is sent, so a versioned bucket only adds a delete marker. The bucket's retention is therefore never
    // bypassed.
    const call = { rest: this.#keyOf(path), doing: `delete ${path} from` }
    const { status, headers } = await this.#call({ method: 'DELETE', ...call }, signal)
    if (status !== 404) this.#hasHidden ||= headers['x-amz-delete-marker'] === 'true'
  }

  /**
   * Finds out whether the bucket keeps old versions, from earlier delete markers or from its versioning configuration.
   * A version ID in the response to a PUT proves nothing, because Garage sends one without keeping versions.
   */
  async hidesDeleted(signal: AbortSignal): Promise<boolean | undefined> {
    if (this.#hasHidden === true) return true
    const call: Call = { method: 'GET', rest: '/?versioning=', doing: 'read the versioning of' }
    // Ignore errors, because many access keys are not permitted to read the versioning configuration.
    const answer = await this.#attempt(call, signal).catch(() => signal.throwIfAborted())
    const xml = answer ? documentOf(answer.body) : undefined
    // A bucket whose versioning is suspended still keeps its existing versions.
    return xml?.name === 'VersioningConfiguration' ? /Enabled|Suspended/.test(textOf(xml, 'Status')) : this.#hasHidden
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#renewed[Symbol.dispose]()
    this.#connections[Symbol.dispose]()
  }

  #keyOf(path: string): string {
    return `/${(this.#prefix + splitPath(path).join('/')).split('/').map(percentEncode).join('/')}`
  }

  #error(doing: string, [code, reason]: Failure): TargetError {
    return new TargetError(code, `cannot ${doing} ${this.name}: ${reason}`)
  }

  /**
   * Sends a request, and retries it after temporary failures.
   *
   * @returns a successful response, or the 404 response for a missing file
   */
  async #call(call: Call, signal: AbortSignal): Promise<Answer> {
    const { retryForMs = 60_000, onRetry } = this.#options
    try {
      return await this.#attempt(call, signal)
    } catch (error) {
      if (!isUnavailable(error) || retryForMs === 0) throw error
    }
    // The retry period starts at the first failure, because a single slow upload may take longer than the whole period.
    const timeoutMs = this.#hasAnswered ? retryForMs : Math.min(retryForMs, FIRST_CONTACT_MS)
    let attempts = 1
    const again = (): Promise<Answer> =>
      this.#attempt(call, signal).catch((error: unknown) => {
        // Tell the user only at the second failure. A single failure is normal, for example on a connection that the
        // server has just closed.
        if (++attempts === 2 && this.#hasAnswered && isUnavailable(error)) onRetry?.(`${error.message}. Trying again`)
        throw error
      })
    try {
      // The jitter prevents concurrent requests from all retrying at the same moment.
      const firstPauseMs = 100 + 100 * Math.random()
      return await retry(again, { firstPauseMs, longestPauseMs: 10_000, timeoutMs, isTemporary: isUnavailable, signal })
    } catch (error) {
      throw isUnavailable(error)
        ? new TargetError(error.code, `${error.message}. It was tried ${attempts} times`)
        : error
    }
  }

  /**
   * Signs and sends a request. It is repeated immediately if the response shows that the credentials, the region or the
   * checksum algorithm must change.
   *
   * @param mayRenew - whether to renew the credentials if S3 reports that they have expired
   */
  async #attempt(call: Call, signal: AbortSignal, mayRenew = this.#settings.keys === undefined): Promise<Answer> {
    signal.throwIfAborted()
    const { method, body, doing, buffer, maxAnswerBytes = MAX_DOCUMENT_BYTES } = call
    const found = this.#settings.keys ?? (await this.#renewed.get(signal))
    const { accessKeyId, secretAccessKey, sessionToken } = found
    const credentials = { accessKeyId, secretAccessKey, ...(sessionToken !== undefined && { sessionToken }) }
    const region = this.#region
    const url = new URL(this.#settings.bucketUrl(region) + call.rest)
    const proxy = proxyFor(url, this.#options.env)
    const checksum = this.#checksum
    // Over HTTPS, TLS already protects the body, so hashing it for the signature would add nothing.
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
        buffer,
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
