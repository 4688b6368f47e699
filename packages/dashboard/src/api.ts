/** The API client for the peer that serves the dashboard, and the functions that build links to content. */

import { createClient, type DownloadUrl, linkAtGateway, type QuorateClient } from '@quorate/client'
import { type Session, session, signOut, token } from './session.ts'

/**
 * The base URL of the API, without a trailing slash. The dashboard is served at `ui/` below it. A reverse proxy may add
 * a path prefix, so the URL is derived from the page's own address.
 */
export const baseUrl = location.origin + location.pathname.replace(/\/ui\/[^/]*$/, '')

/** Wraps `fetch` to add the user's token. Signs the user out if the peer rejects the token. */
async function send(url: RequestInfo | URL, init: RequestInit = {}): Promise<Response> {
  if (token === undefined) return await fetch(url, init)
  const response = await fetch(url, { ...init, headers: { ...init.headers, Authorization: `Bearer ${token}` } })
  // A peer that is still starting rejects every token, so sign out only if the peer is ready.
  if (response.status === 401 && (await fetch(`${baseUrl}/health/ready`)).ok) signOut(await reasonOf(response.clone()))
  return response
}

async function reasonOf(response: Response): Promise<string> {
  const body = (await response.json().catch(() => ({}))) as { message?: string }
  return body.message ?? `the peer answers with status ${response.status}`
}

/** Sends a GET request to a path for which the API client has no method. */
async function get(path: string): Promise<Response> {
  const response = await send(baseUrl + path)
  if (!response.ok) throw new Error(await reasonOf(response))
  return response
}

export const readSession = async (): Promise<Session> => (await (await get('/ui/session')).json()) as Session
export const readActivity = async (): Promise<Sample[]> => (await (await get('/ui/activity')).json()) as Sample[]

/** The values that the charts show for one point in time. */
export interface Sample {
  readonly timeMs: number
  readonly pinsPerSecond: number
  /** The time to commit a change, or `null` if nothing was committed in this interval. */
  readonly commitLatencyMs: number | null
  readonly usedBytes: number | null
}

export const client = createClient({ baseUrl, rateLimitWaitMs: 30_000, fetch: send })

/** Creates an API client for the event stream, which otherwise reconnects without saying that the peer is gone. */
export const eventsClient = (onUnreachable: () => void): QuorateClient =>
  createClient({
    baseUrl,
    rateLimitWaitMs: 30_000,
    fetch: (url, init) =>
      send(url, init).catch((error: unknown) => {
        if (init?.signal?.aborted !== true) onUnreachable()
        throw error
      })
  })

/** Creates an API client for one upload. It uses XMLHttpRequest, because `fetch` cannot report upload progress. */
export function uploadClient(onProgress: (sentBytes: number, totalBytes: number) => void): QuorateClient {
  return createClient({
    baseUrl,
    ...(token !== undefined && { token }),
    fetch: (url, init = {}) =>
      new Promise((resolve, reject) => {
        const request = new XMLHttpRequest()
        request.open(init.method ?? 'GET', String(url))
        for (const [name, value] of Object.entries(init.headers as Record<string, string>)) {
          request.setRequestHeader(name, value)
        }
        request.upload.onprogress = ({ loaded, total }) => onProgress(loaded, total)
        request.responseType = 'blob'
        request.onload = () => {
          const names = ['X-Quorate-Error', 'X-Quorate-Reason', 'Retry-After', 'Content-Type']
          const headers = names.flatMap((name): [string, string][] => {
            const value = request.getResponseHeader(name)
            return value === null ? [] : [[name, value]]
          })
          resolve(new Response(request.status === 204 ? null : request.response, { status: request.status, headers }))
        }
        request.onerror = () => reject(new TypeError('the connection to the peer broke'))
        const abort = (): void => {
          request.abort()
          reject(init.signal?.reason)
        }
        init.signal?.throwIfAborted()
        init.signal?.addEventListener('abort', abort)
        // The listener would keep the body in memory until the last request of a large upload has ended.
        request.onloadend = () => init.signal?.removeEventListener('abort', abort)
        request.send(init.body as Blob)
      })
  })
}

/**
 * Returns the origin of the peer's gateway. Returns undefined if there is no gateway, or if it listens only on loopback
 * and this browser is on another machine.
 */
function gatewayOrigin(): string | undefined {
  const gateway = URL.parse(session.value?.gateway ?? '')
  if (gateway === null) return undefined
  const isLocal = /^(127\.|\[::1\]$|localhost$)/
  if (/^(0\.0\.0\.0|\[::\])$/.test(gateway.hostname)) gateway.hostname = location.hostname
  return !isLocal.test(gateway.hostname) || isLocal.test(location.hostname) ? gateway.origin : undefined
}

/** Returns the gateway URL for a CID, an IPNS name or a share, or undefined if this browser cannot reach a gateway. */
export function gatewayLink(namespace: 'ipfs' | 'ipns' | 'share', id: string): string | undefined {
  const { url = gatewayOrigin(), hasSubdomains = false } = session.value?.publicGateway ?? {}
  return url === undefined ? undefined : linkAtGateway({ url, hasSubdomains }, namespace, id)
}

/** Returns the address of a download URL as this browser reaches it, which the peer may not know behind a proxy. */
export const downloadUrlOf = ({ path }: DownloadUrl): string => baseUrl + path
