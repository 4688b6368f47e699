/**
 * Changes to libraries at run time that only the daemon needs. Each works with one version of its library, which the README of this folder names.
 *
 * @packageDocumentation
 */

export { ignoreBitswapTimeout } from './bitswap-streams.ts'
export { acceptIpfsForms } from './busboy.ts'
export { countBytes } from './counted-stream.ts'
export { announceListenAddresses } from './listen-addresses.ts'
