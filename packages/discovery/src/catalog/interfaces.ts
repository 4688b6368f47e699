/** The interfaces through which Consul's HTTP API and DNS read catalogs, and the error of the service registry. */

import type { CatalogSnapshot } from './snapshot.ts'

/** The catalog of this datacenter (`catalog.ts`). */
export interface CatalogReader {
  /** Call this before `read`, and await the result. Returns undefined if the catalog is already recent. */
  refresh(): Promise<void> | undefined
  read(): CatalogSnapshot
}

/** The route through which other datacenters fetch the whole catalog. It is Quorate's addition to Consul's HTTP API. */
export const SNAPSHOT_PATH = '/v1/catalog/snapshot'

/** The catalog of another datacenter, or `unreachable` if it could not be fetched. */
export type OtherCatalog = CatalogSnapshot | 'unreachable'

/** The catalogs of other datacenters (`other-catalogs.ts`). */
export interface OtherCatalogReader {
  /**
   * Returns the cached catalog of a datacenter. If no such datacenter exists, the catalog has no nodes.
   *
   * @returns a promise if the catalog must be fetched first. Call `read` again when it resolves. Returns undefined if
   *   `datacenter` is the local datacenter
   */
  read(datacenter: string): OtherCatalog | Promise<void> | undefined
}

/**
 * The service registry refused a request. The code is `unknown` if the service or check does not exist, and `invalid`
 * otherwise.
 */
export class RegistryError extends Error {
  static override readonly name = 'RegistryError'
  override readonly name = 'RegistryError'
  readonly code: 'unknown' | 'invalid'

  constructor(code: 'unknown' | 'invalid', message: string) {
    super(message)
    this.code = code
  }
}
