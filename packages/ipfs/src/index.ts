/**
 * One interface for an IPFS node, which is either embedded in the process or a separate Kubo daemon. Importing this
 * entry point loads neither implementation.
 *
 * @packageDocumentation
 */

export * from './connector.ts'
export * from './deadline.ts'
export * from './edit/edits.ts'
export { lostPinsNoteIn, noteCluster } from './embedded/store/folder-notes.ts'
export * from './embedded/transport/public-network.ts'
export * from './errors.ts'
export { isKuboRefusal } from './foreign-errors.ts'
export * from './kubo/auth-secret.ts'
export * from './kubo/endpoint.ts'
export * from './network-features.ts'
export * from './types.ts'
