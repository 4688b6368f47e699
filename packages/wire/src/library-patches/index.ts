/**
 * Run-time patches to third-party libraries, meant for the Quorate daemon. Each patch works with one version of its
 * library, which is listed in this folder's README.
 *
 * @packageDocumentation
 */

export { countBytes, lastReceivedMs } from './counted-stream.ts'
export { announceListenAddresses } from './listen-addresses.ts'
