/**
 * What the libp2p hosts of a node share: their addresses, and the order in which they dial.
 *
 * @packageDocumentation
 */

export * from './connected-peers.ts'
export * from './dial-order.ts'
export * from './own-addresses.ts'
