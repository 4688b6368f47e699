/**
 * The HTTP gateway, which serves the content of the cluster to browsers and to IPFS clients, and delegated routing
 * (`/routing/v1`) on the same listener. It also exports its CAR and TAR writers and its block locator for other APIs.
 *
 * @packageDocumentation
 */

export { INERT_HEADERS } from './answer.ts'
export { BlockLocator } from './block-locator.ts'
export { carFile } from './car.ts'
export { createGateway } from './gateway.ts'
export { tarFile } from './tar.ts'
export { loadUnixfs } from './walk.ts'
