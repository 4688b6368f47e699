/** Runs an HTTP or TCP check once. Called by `running-check.ts`. */

import { once } from 'node:events'
import { request as httpRequest, type IncomingMessage } from 'node:http'
import { connect } from 'node:net'
import { errorMessage } from '@quorate/base'
import type { Check, Probe } from '@quorate/config'

type HttpProbe = Extract<Probe, { type: 'http' }>
type TcpProbe = Extract<Probe, { type: 'tcp' }>

/** Maximum number of redirects that an HTTP check follows. Consul has the same limit. */
const MAX_REDIRECTS = 10
const redirectCodes = new Set([301, 302, 303, 307, 308])

export type ProbeResult = Pick<Check, 'status' | 'output'>

/** Runs a probe once. The promise never rejects, because any error is returned as a critical result. */
export async function runProbe(probe: HttpProbe | TcpProbe, stopping: AbortSignal): Promise<ProbeResult> {
  const timeout = AbortSignal.timeout(probe.timeoutMs)
  const signal = AbortSignal.any([stopping, timeout])
  try {
    return await (probe.type === 'tcp' ? connectOnce(probe, signal) : requestOnce(probe, signal))
  } catch (error) {
    const reason = timeout.aborted ? `no answer in ${probe.timeoutMs} ms` : errorMessage(error)
    return { status: 'critical', output: `${describe(probe)}: ${reason}` }
  }
}

const describe = (probe: HttpProbe | TcpProbe): string =>
  probe.type === 'tcp' ? `TCP connect ${probe.host}:${probe.port}` : `HTTP ${probe.method} ${probe.url}`

async function connectOnce(probe: TcpProbe, signal: AbortSignal): Promise<ProbeResult> {
  const socket = connect({ host: probe.host, port: probe.port })
  await once(socket, 'connect', { signal }).finally(() => socket.destroy())
  return { status: 'passing', output: `${describe(probe)}: Success` }
}

async function requestOnce(probe: HttpProbe, signal: AbortSignal): Promise<ProbeResult> {
  let next = probe
  for (let count = 0; count <= MAX_REDIRECTS; count++) {
    const { statusCode = 0, statusMessage = '', headers } = await send(next, signal)
    if (probe.disableRedirects === true || !redirectCodes.has(statusCode) || headers.location === undefined) {
      const status = statusCode >= 200 && statusCode < 300 ? 'passing' : statusCode === 429 ? 'warning' : 'critical'
      return { status, output: `${describe(probe)}: ${statusCode} ${statusMessage}`.trim() }
    }
    next = redirected(next, new URL(headers.location, next.url), statusCode)
  }
  throw new Error(`more than ${MAX_REDIRECTS} redirects`)
}

function redirected(probe: HttpProbe, url: URL, statusCode: number): HttpProbe {
  const from = new URL(probe.url)
  // The configured headers may contain credentials, so they are not sent to a different host.
  const { headers, serverName } = url.hostname === from.hostname ? probe : { headers: {}, serverName: '' }
  return {
    ...probe,
    url: url.href,
    ...(statusCode < 307 && probe.method !== 'HEAD' && { method: 'GET', body: '' }),
    ...(serverName !== undefined && { serverName }),
    // The service may point at an API of this peer, which would take a request without `Via` for one of its own user.
    headers: url.origin === from.origin ? headers : { ...headers, Via: ['1.1 quorate'] }
  }
}

/**
 * Sends one request, and resolves when the response headers arrive. The body is discarded, because it may be large and
 * because the output of a check is visible to all members.
 */
async function send(probe: HttpProbe, signal: AbortSignal): Promise<IncomingMessage> {
  const { url, method, body, skipVerify, serverName = '' } = probe
  const request = /^https:/i.test(url) ? (await import('node:https')).request : httpRequest
  // Node.js accepts the `Host` header only as a string, not as a list.
  const headers = Object.entries(probe.headers).map(([name, list]) => [name, list.length === 1 ? list[0] : list])
  const options = {
    method,
    headers: Object.fromEntries(headers) as Record<string, string | string[]>,
    signal,
    agent: false as const,
    ...(skipVerify && { rejectUnauthorized: false }),
    ...(serverName !== '' && { servername: serverName })
  }
  return await new Promise((resolve, reject) => {
    const sent = request(url, options, (response) => resolve(response.destroy()))
    sent.on('error', reject)
    sent.end(body)
  })
}
