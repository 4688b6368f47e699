/**
 * The only file that makes decisions based on the wording of a peer's messages. Current peers send a code or a field
 * for everything that a program must act on, but older releases and IPFS Cluster report some things only as text. Each
 * function names the releases that need it, and can be removed when support for them ends.
 *
 * `test/source/one-of-each.test.ts` forbids such text matching in other files.
 */

import { type ErrorCode, type ErrorReason, errorCodes } from './error-codes.ts'
import type { RaftPeer } from './raft-codec.ts'

/** IPFS Cluster sends no error codes. Returns the code whose `pattern` matches the message, if there is one. */
export const codeOf = (message: string): ErrorCode | undefined =>
  (Object.keys(errorCodes) as ErrorCode[]).find((code) => errorCodes[code].pattern?.test(message))

/**
 * Infers the reason of an error from its message. Releases up to 0.13.0 send no reason, either over HTTP or in calls
 * between peers.
 */
export function reasonOf(code: unknown, message: string): ErrorReason | undefined {
  if (code !== 'not-ready') return undefined
  if (message.startsWith('this peer is not ready yet')) return 'starting'
  return message.includes('upgrade all servers') ? 'feature-off' : undefined
}

/**
 * Returns the system time from a server's Raft status, or undefined if the status has none. Releases up to 0.13.0
 * report the time only in a text note. They also drop the field `clockMs` when they forward the status of a newer
 * server.
 */
export function clockOf({ clockMs, notes }: Pick<RaftPeer, 'clockMs' | 'notes'>): number | undefined {
  const timeMs = clockMs ?? Date.parse(notes.find((note) => note.startsWith('clock: '))?.slice('clock: '.length) ?? '')
  return Number.isNaN(timeMs) ? undefined : timeMs
}

/**
 * Extracts the number of fetched blocks from the text that describes a copy's next step. Returns undefined if the text
 * does not contain it. Releases up to 0.2.0 send no `blockCount` in the status of a copy.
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
