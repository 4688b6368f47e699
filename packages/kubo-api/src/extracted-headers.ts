/**
 * Copies selected response headers from Kubo into the responses that the IPFS proxy generates itself, so that both look
 * like one server to callers. As in IPFS Cluster, `extract_headers_extra` lists the headers. They are fetched from Kubo
 * at `extract_headers_path` and cached for `extract_headers_ttl`.
 */

import type { IncomingHttpHeaders } from 'node:http'
import type { IpfsProxySection } from '@quorate/config'
import type { KuboForwarder } from './forward.ts'

type ExtractConfig = Pick<IpfsProxySection, 'extractHeadersExtra' | 'extractHeadersPath' | 'extractHeadersTtlMs'>

export class ExtractedHeaders {
  readonly #kubo: Pick<KuboForwarder, 'headersAt'>
  readonly #config: ExtractConfig
  #known: Promise<IncomingHttpHeaders> | undefined
  #readMs = 0

  constructor(kubo: Pick<KuboForwarder, 'headersAt'>, config: ExtractConfig) {
    this.#kubo = kubo
    this.#config = config
  }

  /** Returns the headers to add. If Kubo cannot be reached, the result is empty and the next call tries again. */
  async read(): Promise<Readonly<Record<string, string | string[]>>> {
    const { extractHeadersExtra: names, extractHeadersPath: path, extractHeadersTtlMs: ttlMs } = this.#config
    if (names.length === 0) return {}
    const nowMs = performance.now()
    if (this.#known === undefined || (ttlMs > 0 && nowMs - this.#readMs >= ttlMs)) {
      this.#readMs = nowMs
      this.#known = this.#kubo.headersAt(path)
    }
    try {
      const headers = await this.#known
      return Object.fromEntries(
        names.flatMap((name) => {
          const value = headers[name.toLowerCase()]
          return value === undefined ? [] : [[name, value]]
        })
      )
    } catch {
      this.#known = undefined
      return {}
    }
  }
}
