/** Asks routers over HTTP (https://specs.ipfs.tech/routing/http-routing-v1/), which also know large providers that are not in the DHT. */

import type { PeerInfo } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import { multiaddr } from '@multiformats/multiaddr'
import type { CID } from 'multiformats/cid'
import { type GuardedHttp, readBody } from '../transport/guarded-http.ts'

/** The rest of a longer list of providers is ignored. */
const MAX_ANSWER_BYTES = 1024 * 1024
const MAX_ADDRESSES = 32
/** https://specs.ipfs.tech/ipns/ipns-record/#record-size-limit */
const MAX_RECORD_BYTES = 10 * 1024
const RECORD_TYPE = 'application/vnd.ipfs.ipns-record'

export class Router {
  /** Without the credentials that the URL may contain. */
  readonly name: string
  readonly #base: string
  readonly #http: GuardedHttp

  constructor(url: string, http: GuardedHttp) {
    this.name = new URL(url).host
    this.#base = url.replace(/(?:\/routing\/v1)?\/*$/, '')
    this.#http = http
  }

  async *providers(cid: CID, signal: AbortSignal): AsyncGenerator<PeerInfo> {
    const response = await this.#send(
      `providers/${cid.toV1()}`,
      { accept: 'application/x-ndjson, application/json;q=0.5' },
      signal
    )
    if (response === undefined) return
    const isOneObject = response.headers['content-type']?.startsWith('application/json') === true
    let text = ''
    let bytes = 0
    for await (const chunk of response.setEncoding('latin1') as AsyncIterable<string>) {
      bytes += chunk.length
      if (bytes > MAX_ANSWER_BYTES) return
      text += chunk
      if (isOneObject || !chunk.includes('\n')) continue
      const lines = text.split('\n')
      text = lines.pop() ?? ''
      for (const line of lines) yield* parseProviders(line)
    }
    yield* parseProviders(text)
  }

  /** The record is not validated. */
  async getRecord(name: CID, signal: AbortSignal): Promise<Uint8Array | undefined> {
    const response = await this.#send(`ipns/${name}`, { accept: RECORD_TYPE }, signal)
    // A router without the record may answer 200 with another type.
    if (response?.headers['content-type']?.startsWith(RECORD_TYPE)) return await readBody(response, MAX_RECORD_BYTES)
    response?.destroy()
    return undefined
  }

  async putRecord(name: CID, record: Uint8Array, signal: AbortSignal): Promise<void> {
    const response = await this.#send(`ipns/${name}`, { 'content-type': RECORD_TYPE }, signal, record)
    if (response === undefined) throw new Error(`the router ${this.name} takes no IPNS records`)
    response.destroy()
  }

  #send(path: string, headers: Record<string, string>, signal: AbortSignal, body?: Uint8Array) {
    const url = new URL(`${this.#base}/routing/v1/${path}`)
    return this.#http.send({ url, trust: 'operator', headers, signal, ...(body && { body }) })
  }
}

/** Reads one record, or an object with a list of them. Leaves out the records and the addresses that are invalid. */
function parseProviders(text: string): PeerInfo[] {
  const [answer] = attempt(() => JSON.parse(text) as { Providers?: unknown } | null)
  const records = (Array.isArray(answer?.Providers) ? answer.Providers : [answer]) as { ID: string; Addrs?: string[] }[]
  return records.flatMap((record) =>
    attempt(() => ({
      id: peerIdFromString(record.ID),
      multiaddrs: (record.Addrs ?? [])
        .slice(0, MAX_ADDRESSES)
        .flatMap((address) => attempt(() => multiaddr(String(address))))
    }))
  )
}

function attempt<T>(parse: () => T): T[] {
  try {
    return [parse()]
  } catch {
    return []
  }
}
