/**
 * The only place that reads the wording of a peer's messages. Current peers send a code or a field for everything that
 * a program must decide on, but earlier releases and IPFS Cluster said some things only in words. Each function here
 * names the releases that need it, and can be removed when those are no longer supported.
 *
 * `test/conformance/one-of-each.test.ts` refuses such matching in other files.
 */

import { type ErrorCode, type ErrorReason, errorCodes } from './error-codes.ts'
import type { RaftPeer } from './raft-codec.ts'

/** IPFS Cluster sends no error codes. Returns the code whose `pattern` matches the message, if there is one. */
export const codeOf = (message: string): ErrorCode | undefined =>
  (Object.keys(errorCodes) as ErrorCode[]).find((code) => errorCodes[code].pattern?.test(message))

/** Releases up to 0.13.0 send no reason with an error, either over HTTP or in a call between peers. */
export function reasonOf(code: unknown, message: string): ErrorReason | undefined {
  if (code !== 'not-ready') return undefined
  if (message.startsWith('this peer is not ready yet')) return 'starting'
  return message.includes('upgrade all servers') ? 'feature-off' : undefined
}

/**
 * The system time that a server reports in its Raft status, or undefined if it reports none. Releases up to 0.13.0 have
 * it only in a note, and also drop the field `clockMs` when they pass on the status of a newer server.
 */
export function clockOf({ clockMs, notes }: Pick<RaftPeer, 'clockMs' | 'notes'>): number | undefined {
  const timeMs = clockMs ?? Date.parse(notes.find((note) => note.startsWith('clock: '))?.slice('clock: '.length) ?? '')
  return Number.isNaN(timeMs) ? undefined : timeMs
}

/**
 * How many blocks of a pin a peer has fetched, from the sentence about its next step. Undefined if the sentence does not
 * say. Releases up to 0.2.0 send no `blockCount` in the status of a copy.
 */
export function fetchedBlocksOf(nextStep: string): number | undefined {
  const words = /^(?:looks for a peer|fetches the content: (\d+) blocks)/.exec(nextStep)
  return words === null ? undefined : Number(words[1] ?? 0)
}

/**
 * Whether a peer has refused an upload because it does not know the newer import options. The client marks such a
 * request with a format that IPFS Cluster and releases up to 0.9.0 reject (see `add-options.ts`).
 */
export const refusesNewerOptions = (message: string): boolean => message.startsWith('format parameter is invalid')
