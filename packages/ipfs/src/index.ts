/**
 * An IPFS node behind one interface: embedded in the process, or a Kubo daemon.
 *
 * @packageDocumentation
 */

export * from './connector.ts'
export * from './deadline.ts'
export * from './errors.ts'
