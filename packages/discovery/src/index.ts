/**
 * The catalog of nodes and services, with their health checks. DNS and Consul's HTTP API answer from the catalog. Those
 * two servers have their own entry points, `./dns` and `./consul`, so that a peer loads them only if it serves them.
 *
 * @packageDocumentation
 */

export { Catalog } from './catalog/catalog.ts'
export { OtherCatalogs } from './catalog/other-catalogs.ts'
export { registerBuiltIn } from './catalog/register-built-in.ts'
export { ServiceRegistry } from './catalog/registry.ts'
export { savedServicesOf } from './catalog/saved-services.ts'
