/**
 * The rules that the APIs and the rest of a peer must apply identically, such as the clock for deadlines and the syntax
 * of tokens and labels.
 *
 * @packageDocumentation
 */

export { orBadRequest } from './bad-request.ts'
export * from './cluster-clock.ts'
export * from './lost-tree.ts'
export * from './name-rules.ts'
export * from './name-signatures.ts'
export * from './owners-content.ts'
export * from './protection.ts'
export * from './request-memory.ts'
export * from './share-claims.ts'
export * from './token-text.ts'
export { TrustedTime } from './trusted-time.ts'
export * from './updated-pin.ts'
