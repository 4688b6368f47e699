/**
 * Sends one HTTP request to EC2 or to a metadata service, with a timeout and a limit on the response size. No proxy is
 * used.
 */

import { readUpTo } from '@quorate/base'
import { formatDuration } from '@quorate/client/api'

/** Maximum size of a response. A page of EC2's instance list takes about 10 kB per instance. */
const MAX_ANSWER_BYTES = 8 << 20

export type Environment = Readonly<Record<string, string | undefined>>

export interface AwsContext {
  /** The environment variables of the process. An empty variable is treated as not set. */
  readonly env: Environment
  readonly signal: AbortSignal
  /** Overrides the timeout of every request. */
  readonly timeoutMs?: number
}

export interface AwsRequest extends Pick<RequestInit, 'method' | 'headers' | 'body'> {
  /** The name of the AWS service, for use in messages. */
  readonly name: string
  readonly url: string
  readonly timeoutMs: number
}

export interface AwsAnswer {
  readonly status: number
  readonly text: string
}

/**
 * Sends the request and reads the whole response. Redirects are not followed, because the headers contain credentials.
 *
 * @throws {Error} if the request fails. The message names the host, but never quotes the path, the headers or the body
 */
export async function awsRequest(request: AwsRequest, context: AwsContext): Promise<AwsAnswer> {
  const { name, url, timeoutMs: usualMs, ...init } = request
  const { signal, timeoutMs = usualMs } = context
  const timeout = AbortSignal.timeout(timeoutMs)
  const where = `${name} at ${new URL(url).host}`
  try {
    const response = await fetch(url, { ...init, redirect: 'manual', signal: AbortSignal.any([signal, timeout]) })
    const bytes = await readUpTo(response.body, MAX_ANSWER_BYTES)
    if (bytes !== undefined) return { status: response.status, text: bytes.toString() }
  } catch (error) {
    signal.throwIfAborted()
    if (timeout.aborted) throw new Error(`${where} did not answer within ${formatDuration(timeoutMs)}`)
    // Only network errors have a `cause`. The other errors of `fetch` quote an invalid header, which may be a token, so
    // their message must not be shown.
    const cause: NodeJS.ErrnoException | undefined =
      error instanceof Error && error.cause instanceof Error ? error.cause : undefined
    throw new Error(`cannot ask ${where}: ${cause?.message || cause?.code || 'a token has invalid characters'}`)
  }
  throw new Error(`the answer of ${where} is longer than ${MAX_ANSWER_BYTES} bytes`)
}
