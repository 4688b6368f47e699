/** Fetches the catalogs of other datacenters when a DNS query needs them, and caches each for two seconds. */

import { addAbortSignal } from 'node:stream'
import { BoundedMap, errorCode, errorMessage, type Logger, readUpTo } from '@quorate/base'
import { errorCodeHeader } from '@quorate/client/api'
import { checkSchema, metaSchema, serviceSchema } from '@quorate/config'
import type { HttpDatacenters } from '@quorate/ports'
import * as z from 'zod'
import { type OtherCatalog, type OtherCatalogReader, SNAPSHOT_PATH } from './interfaces.ts'
import { snapshotOf } from './snapshot.ts'

const KEEP_MS = 2_000
/** Time limit for fetching a catalog. It is below the five seconds after which DNS clients repeat their query. */
const TIMEOUT_MS = 4_000
const MAX_BYTES = 16 * 1024 * 1024
/**
 * Maximum number of cached catalogs. A limit is needed because queries can name any datacenter, including invented
 * ones.
 */
const MAX_CATALOGS = 128

const nodes = z.array(
  z.object({
    id: z.string(),
    name: z.string(),
    datacenter: z.string(),
    role: z.enum(['server', 'client']),
    status: z.enum(['alive', 'left', 'failed']),
    tags: z.record(z.string(), z.string()),
    meta: metaSchema.optional(),
    ip4: z.string().optional(),
    ip6: z.string().optional(),
    hostname: z.string().optional(),
    port: z.number(),
    services: z.array(serviceSchema),
    checks: z.array(checkSchema)
  })
)

export class OtherCatalogs implements OtherCatalogReader {
  readonly #datacenters: HttpDatacenters
  readonly #logger: Logger
  readonly #known = new BoundedMap<string, { readonly catalog: OtherCatalog; readonly atMs: number }>(MAX_CATALOGS)
  readonly #loading = new Map<string, Promise<void>>()

  constructor(datacenters: HttpDatacenters, logger: Logger) {
    this.#datacenters = datacenters
    this.#logger = logger
  }

  read(datacenter: string): OtherCatalog | Promise<void> | undefined {
    if (datacenter === this.#datacenters.local) return undefined
    const known = this.#known.get(datacenter)
    if (known !== undefined && performance.now() - known.atMs < KEEP_MS) return known.catalog
    return this.#loading.getOrInsertComputed(datacenter, () =>
      this.#load(datacenter).finally(() => this.#loading.delete(datacenter))
    )
  }

  /** Fetches a catalog and caches the result. A failure is cached too, so the promise never rejects. */
  async #load(datacenter: string): Promise<void> {
    let catalog: OtherCatalog
    try {
      const signal = AbortSignal.timeout(TIMEOUT_MS)
      const request = { method: 'GET', target: `${SNAPSHOT_PATH}?stale`, headers: {}, signal }
      const answer = await this.#datacenters.request(datacenter, request)
      const json = (await readUpTo(addAbortSignal(signal, answer), MAX_BYTES))?.toString()
      if (json === undefined) throw new Error('the catalog is too large')
      if (answer.statusCode !== 200)
        throw Object.assign(new Error(json.slice(0, 200)), { code: answer.headers[errorCodeHeader.toLowerCase()] })
      catalog = snapshotOf(nodes.parse(JSON.parse(json)), '')
    } catch (error) {
      catalog = errorCode(error) === 'unknown-datacenter' ? snapshotOf([], '') : 'unreachable'
      this.#logger.debug({ datacenter, error: errorMessage(error) }, 'cannot read the catalog of a datacenter')
    }
    this.#known.set(datacenter, { catalog, atMs: performance.now() })
  }
}
