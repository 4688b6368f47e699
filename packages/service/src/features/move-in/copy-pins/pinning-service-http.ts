/**
 * Sends HTTP requests to a pinning service or a gateway. A request is retried while the server is busy, and the access
 * token is never sent to another origin.
 */

import { type AbortOptions, backoffMs, errorMessage, pauseOrThrow, readUpTo } from '@quorate/base'
import { SourceError } from './pin-source.ts'

const MAX_REDIRECTS = 5
const FIRST_PAUSE_MS = 500
const LONGEST_PAUSE_MS = 60_000
/** Maximum number of retries after status 429 (`limited`), and after a server or connection error (`failed`). */
const RETRIES = { limited: 20, failed: 4 }
/** Longest `Retry-After` that is honoured. A service that asks for more has probably no quota left for the day. */
const LONGEST_RETRY_AFTER_MS = 3_600_000
const MAX_ERROR_BYTES = 64 * 1024

/** The server responded with an HTTP error status. */
export class StatusError extends SourceError {
  readonly status: number

  constructor(message: string, status: number) {
    super(message)
    this.status = status
  }
}

export interface GetInit extends AbortOptions {
  readonly accept: string
  /**
   * The access token, or an empty string for none. With a token, only redirects within the same origin are followed.
   */
  readonly token: string
  /** Called with a message for the user before each pause. */
  readonly say: (message: string) => void
}

/**
 * Sends a GET request, with retries.
 *
 * @returns a response with a success status
 * @throws {SourceError} if the request fails permanently
 */
export async function get(url: URL, init: GetInit): Promise<Response> {
  const { token, signal, say } = init
  for (let retries = 0; ; retries++) {
    const response = await follow(url, init)
    if (response instanceof Response && response.ok) return response
    const failure = response instanceof Response ? await statusError(url, response, token) : response
    const status = failure instanceof StatusError ? failure.status : 503
    if (retries >= (status === 429 ? RETRIES.limited : status >= 500 ? RETRIES.failed : 0)) throw failure
    const askedMs = response instanceof Response ? retryAfterMs(response) : 0
    const pauseMs = Math.max(askedMs, backoffMs(FIRST_PAUSE_MS, LONGEST_PAUSE_MS, retries))
    const seconds = Math.ceil(pauseMs / 1000)
    if (pauseMs > LONGEST_RETRY_AFTER_MS) throw new SourceError(`${failure.message}. It asks to wait for ${seconds} s`)
    say(`${failure.message}. Trying again in ${seconds} s`)
    await pauseOrThrow(pauseMs, signal)
  }
}

/**
 * Sends one request and follows its redirects.
 *
 * @returns the response, or an error if the server cannot be reached
 * @throws {SourceError} if a redirect must not be followed
 */
async function follow(first: URL, { accept, token, signal }: GetInit): Promise<Response | SourceError> {
  const headers = { accept, ...(token !== '' && { authorization: `Bearer ${token}` }) }
  for (let url = first, redirects = 0; redirects <= MAX_REDIRECTS; redirects++) {
    let response: Response
    try {
      response = await fetch(url, { headers, redirect: 'manual', signal: signal ?? null })
    } catch (error) {
      signal?.throwIfAborted()
      const { message, code } = ((error as Error).cause ?? error) as NodeJS.ErrnoException
      return new SourceError(`cannot reach ${url.origin}: ${message || code}`, { cause: error })
    }
    const location = response.status >= 300 && response.status < 400 ? response.headers.get('location') : null
    const next = location === null ? null : URL.parse(location, url.href)
    if (next === null) return response
    await response.body?.cancel()
    if (token !== '' && next.origin !== first.origin) {
      throw new SourceError(
        `${first.origin} redirects to ${shown(next.origin + next.pathname, token)}, and the token is not sent there. If you trust that address, use it instead`
      )
    }
    url = next
  }
  throw new SourceError(`${first.origin} redirects more than ${MAX_REDIRECTS} times`)
}

function retryAfterMs({ headers }: Response): number {
  const text = headers.get('retry-after') ?? ''
  return (/^\d+$/.test(text) ? Number(text) * 1000 : Date.parse(text) - Date.now()) || 0
}

async function statusError(url: URL, response: Response, token: string): Promise<StatusError> {
  const text = shown(await readText(response, MAX_ERROR_BYTES).catch(() => ''), token)
  const message = `${url.origin}${url.pathname} answers with status ${response.status}${text && `: ${text}`}`
  return new StatusError(message, response.status)
}

/** Prepares text from the server for use in a message, by reducing it to one short line and removing the token. */
export const shown = (text: string, token: string): string =>
  (token === '' ? text : text.replaceAll(token, '(token)'))
    .replace(/[\s\p{Cc}]+/gu, ' ')
    .trim()
    .slice(0, 300)

/** Reads the body of a response as text. @throws {SourceError} if it exceeds `maxBytes` or is cut off */
export async function readText({ body, url }: Response, maxBytes: number): Promise<string> {
  try {
    const bytes = await readUpTo(body, maxBytes)
    if (bytes === undefined) throw new Error(`it has more than ${maxBytes} bytes`)
    return new TextDecoder().decode(bytes)
  } catch (cause) {
    throw new SourceError(`cannot read the answer of ${new URL(url).origin}: ${errorMessage(cause)}`, { cause })
  }
}
