/** Sends one HTTP request to EC2 or to a metadata service, with limits of time and size. It uses no proxy. */

import { readUpTo } from '@quorate/base'
import { formatDuration } from '@quorate/client/api'

/** A page of instances has about 10 kB for each. */
const MAX_ANSWER_BYTES = 8 << 20

export type Environment = Readonly<Record<string, string | undefined>>

export interface AwsContext {
  /** The variables of the process. An empty one counts as not set. */
  readonly env: Environment
  readonly signal: AbortSignal
  /** Replaces the time limit of each request. */
  readonly timeoutMs?: number
}

export interface AwsRequest extends Pick<RequestInit, 'method' | 'headers' | 'body'> {
  /** The service, for messages. */
  readonly name: string
  readonly url: string
  readonly timeoutMs: number
}

export interface AwsAnswer {
  readonly status: number
  readonly text: string
}

/** Follows no redirect, because the headers have credentials. @throws {Error} that names the host, and nothing of the path, headers or body */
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
    // Network errors have a cause. The others quote an invalid header, which may be a token.
    const cause: NodeJS.ErrnoException | undefined =
      error instanceof Error && error.cause instanceof Error ? error.cause : undefined
    throw new Error(`cannot ask ${where}: ${cause?.message || cause?.code || 'a token has invalid characters'}`)
  }
  throw new Error(`the answer of ${where} is longer than ${MAX_ANSWER_BYTES} bytes`)
}
