/** What Consul's HTTP API and DNS need from the catalog. Only `agent/` knows the classes behind these interfaces. */

import type { CatalogSnapshot } from './snapshot.ts'

/** The catalog of this datacenter (`catalog.ts`). */
export interface CatalogReader {
  /** Await this before `read`. Undefined if it need not be awaited. */
  refresh(): Promise<void> | undefined
  read(): CatalogSnapshot
}

/** The route of Consul's API that answers with the nodes of this catalog. Consul does not have it. */
export const SNAPSHOT_PATH = '/v1/catalog/snapshot'

/** `unreachable`: the datacenter exists, and does not tell what it has. */
export type OtherCatalog = CatalogSnapshot | 'unreachable'

/** The catalogs of other datacenters (`other-catalogs.ts`). */
export interface OtherCatalogReader {
  /** @returns the catalog, without nodes if there is no such datacenter; or a promise that resolves when it has arrived. Undefined for this datacenter */
  read(datacenter: string): OtherCatalog | Promise<void> | undefined
}

/** A request that this node cannot carry out. */
export class RegistryError extends Error {
  static override readonly name = 'RegistryError'
  override readonly name = 'RegistryError'
  readonly code: 'unknown' | 'invalid'

  constructor(code: 'unknown' | 'invalid', message: string) {
    super(message)
    this.code = code
  }
}
