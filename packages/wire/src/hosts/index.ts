/**
 * What the libp2p hosts of a node share: their addresses, the order in which they dial, and the proof of their identity.
 *
 * @packageDocumentation
 */

export { TlsIdentity } from '../tls/identity.ts'
export * from './connected-peers.ts'
export * from './dial-order.ts'
export * from './own-addresses.ts'
