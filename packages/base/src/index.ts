/**
 * Small helpers that the other packages share. They know nothing about IPFS or the cluster.
 *
 * @packageDocumentation
 */

export * from './byte-codec.ts'
export * from './call-groups.ts'
export * from './deadline.ts'
export * from './idle-memory.ts'
export * from './machine.ts'
export * from './retry.ts'
export * from './semaphore.ts'
export * from './thrown.ts'
export * from './turns.ts'
export * from './types.ts'
export * from './workers.ts'
