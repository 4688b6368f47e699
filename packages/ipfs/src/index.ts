/**
 * An IPFS node behind one interface: embedded in the process, or a Kubo daemon. This entry loads neither.
 *
 * @packageDocumentation
 */

export * from './connector.ts'
export * from './deadline.ts'
export * from './embedded/routing/public-network.ts'
export * from './embedded/store/lost-pins-note.ts'
export * from './errors.ts'
export * from './kubo/auth-secret.ts'
export * from './kubo/endpoint.ts'
export * from './types.ts'
