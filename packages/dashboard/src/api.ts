/** The client for the peer that serves this page. */

import { cidFromBytes, cidToBytes, createClient, type QuorateClient } from '@quorate/client'
import { type Session, session, signOut, token } from './session.ts'

/** The page is at `ui/` of the API, which a reverse proxy may serve under a path. Without a slash at the end. */
const baseUrl = location.origin + location.pathname.replace(/\/ui\/[^/]*$/, '')

/** Like `fetch`, with the token of the user. It signs out if the peer refuses that token. */
async function send(url: RequestInfo | URL, init: RequestInit = {}): Promise<Response> {
  if (token === undefined) return await fetch(url, init)
  const response = await fetch(url, { ...init, headers: { ...init.headers, Authorization: `Bearer ${token}` } })
  // A peer that is starting refuses every token.
  if (response.status === 401 && (await fetch(`${baseUrl}/health/ready`)).ok) signOut(await reasonOf(response.clone()))
  return response
}

async function reasonOf(response: Response): Promise<string> {
  const body = (await response.json().catch(() => ({}))) as { message?: string }
  return body.message ?? `the peer answers with status ${response.status}`
}

/** For the addresses for which the client has no method. */
async function get(path: string): Promise<Response> {
  const response = await send(baseUrl + path)
  if (!response.ok) throw new Error(await reasonOf(response))
  return response
}

export const readSession = async (): Promise<Session> => (await (await get('/ui/session')).json()) as Session
export const readContent = async (cid: string): Promise<Blob> => await (await get(`/ipfs/${cid}`)).blob()

export const client = createClient({ baseUrl, rateLimitWaitMs: 30_000, fetch: send })

/** A client for one upload, which reports the progress. `fetch` cannot do that. */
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
        request.onload = () => {
          const headers = { 'X-Quorate-Error': request.getResponseHeader('X-Quorate-Error') ?? '' }
          resolve(
            new Response(request.status === 204 ? null : request.responseText, { status: request.status, headers })
          )
        }
        request.onerror = () => reject(new TypeError('the connection to the peer broke'))
        init.signal?.addEventListener('abort', () => {
          request.abort()
          reject(init.signal?.reason)
        })
        request.send(init.body as Blob)
      })
  })
}

/** The origin of the gateway, if a browser on this machine can reach it. */
function gatewayOrigin(): string | undefined {
  const gateway = URL.parse(session.value?.gateway ?? '')
  if (gateway === null) return undefined
  const isLocal = /^(127\.|\[::1\]$|localhost$)/
  if (/^(0\.0\.0\.0|\[::\])$/.test(gateway.hostname)) gateway.hostname = location.hostname
  return !isLocal.test(gateway.hostname) || isLocal.test(location.hostname) ? gateway.origin : undefined
}

/** The version and the codec with which a CID of version 0 becomes one of version 1. Only that fits a host name, which has no capitals. */
const DAG_PB_PREFIX = [1, 0x70]
const MAX_LABEL_CHARACTERS = 63

/** @returns undefined if this browser cannot reach a gateway */
function gatewayLink(namespace: 'ipfs' | 'ipns', id: string): string | undefined {
  const { url = gatewayOrigin(), hasSubdomains = false } = session.value?.publicGateway ?? {}
  if (url === undefined) return undefined
  const label = id.startsWith('Qm') ? cidFromBytes(Uint8Array.of(...DAG_PB_PREFIX, ...cidToBytes(id))) : id
  if (hasSubdomains && label.length <= MAX_LABEL_CHARACTERS) return `${url.replace('//', `//${label}.${namespace}.`)}/`
  return `${url}/${namespace}/${id}${namespace === 'ipns' ? '/' : ''}`
}

/** The address of the content for other people. The gateway shows files and directories. Without it, the API sends files as downloads. */
export const contentUrl = (cid: string): string => gatewayLink('ipfs', cid) ?? `${baseUrl}/ipfs/${cid}`

/** A link cannot carry the token that the API needs. */
export const linksNeedToken = (): boolean =>
  token !== undefined && session.value?.publicGateway === undefined && gatewayOrigin() === undefined

/** Only the gateway resolves names. */
export const nameUrl = (id: string): string | undefined => gatewayLink('ipns', id)
