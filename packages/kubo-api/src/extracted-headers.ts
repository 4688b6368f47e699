/**
 * Copies headers of Kubo to the answers that the IPFS proxy gives itself, so that clients see one server. As in IPFS Cluster, `extract_headers_extra` names
 * them, and they are read from `extract_headers_path` and kept for `extract_headers_ttl`.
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

  /** Without a running Kubo there are none, and the next call asks again. */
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
