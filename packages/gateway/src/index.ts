/**
 * The HTTP gateway, which serves the content of the cluster to browsers and to IPFS clients, and delegated routing
 * (`/routing/v1`) on the same listener. It also exports its writers and block locator for other APIs.
 *
 * @packageDocumentation
 */

export { contentDisposition, INERT_HEADERS, rangeOf } from './answer.ts'
export { BlockLocator } from './block-locator.ts'
export { carFile } from './car.ts'
export { selectBlocks } from './downloads.ts'
export { createGateway } from './gateway.ts'
export { mediaTypeOf, mediaTypeOfName, passiveType, SNIFFED_BYTES } from './media-type.ts'
export { MEDIA_TYPES } from './request.ts'
export { tarFile } from './tar.ts'
export { ZIP_TYPE, zipFile } from './zip.ts'
