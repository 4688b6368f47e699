/**
 * Helpers that all libp2p hosts of a node share: choosing the addresses to announce, ordering the addresses to dial,
 * and proving the host's identity over TLS.
 *
 * @packageDocumentation
 */

export { TlsIdentity } from '../tls/identity.ts'
export * from './connected-peers.ts'
export * from './dial-order.ts'
export * from './own-addresses.ts'
export * from './slow-handshakes.ts'
