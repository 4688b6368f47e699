/**
 * Divides the process's file descriptors. Each kind of connection that strangers can open gets a share, and about a
 * fifth remains for the stores, consensus and the other members.
 */

import { readFileSync } from 'node:fs'
import { orUndefined } from './thrown.ts'

const SHARES = { http: 0.4, ipfsStrangers: 0.2, greetings: 0.05, dns: 0.05 } as const

let limit: number | undefined

/**
 * Reads the soft limit of open files, which Node raises to the hard limit when it starts. Outside Linux, the limit is
 * unknown and counts as infinite.
 */
function readLimit(): number {
  const limits = orUndefined(() => readFileSync('/proc/self/limits', 'latin1')) ?? ''
  return Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Infinity)
}

/** Returns how many connections of a kind may be open. */
export function descriptorsFor(kind: keyof typeof SHARES): number {
  limit ??= readLimit()
  return Math.ceil(limit * SHARES[kind])
}
