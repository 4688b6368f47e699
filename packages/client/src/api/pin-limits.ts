/**
 * The size limits of a single pin. They exist because every peer must store, list and send all pins. A peer checks them
 * before it writes a pin to the log, whether the pin comes from a caller, another peer or an upload. Pins that older
 * releases stored may exceed the limits.
 */

import { BadRequestError } from './errors.ts'
import { digestBytes, parseMultiaddr, parsePeerId } from './identifiers.ts'
import type { Pin, PinOptions } from './pin-codec.ts'
import { maxTimeMs } from './times.ts'
import type { PeerIdString } from './types.ts'

export const pinLimits = {
  /** Maximum size of the hash digest in a CID. Kubo has the same limit. */
  digestBytes: 128,
  nameCharacters: 8 * 1024,
  metadataEntries: 1000,
  /** Maximum total length of all metadata keys and values. */
  metadataCharacters: 64 * 1024,
  origins: 100,
  /** Maximum number of allocations. The same limit applies to the `userAllocations` that a caller requests. */
  allocations: 1024
} as const

/**
 * Checks pin options against `pinLimits`.
 *
 * @throws {BadRequestError} when a value exceeds its limit. The message names the limit
 */
export function checkPinOptions(options: PinOptions): void {
  const { name, metadata, origins, userAllocations, pinUpdate, expireAtMs } = options
  const entries = Object.entries(metadata)
  limit('name', name.length, pinLimits.nameCharacters, 'characters')
  limit('metadata', entries.length, pinLimits.metadataEntries, 'entries')
  const characters = entries.reduce((sum, [key, value]) => sum + key.length + value.length, 0)
  limit('metadata', characters, pinLimits.metadataCharacters, 'characters')
  limit('origins', origins.length, pinLimits.origins, 'addresses')
  limit('user-allocations', userAllocations.length, pinLimits.allocations, 'peers')
  if (pinUpdate !== undefined) limit('the hash of pin-update', digestBytes(pinUpdate), pinLimits.digestBytes, 'bytes')
  if (expireAtMs !== undefined && !(expireAtMs <= maxTimeMs))
    throw new BadRequestError('expire-at is past the year 9999')
}

/**
 * Checks a complete pin against `pinLimits`, including the fields that a peer adds to the options.
 *
 * @throws {BadRequestError} when a value exceeds its limit or cannot be parsed
 */
export function checkPin(pin: Pin): void {
  try {
    limit('the hash of the CID', digestBytes(pin.cid), pinLimits.digestBytes, 'bytes')
    if (pin.reference !== undefined)
      limit('the hash of the reference', digestBytes(pin.reference), pinLimits.digestBytes, 'bytes')
    for (const origin of pin.origins) parseMultiaddr(origin)
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error
    throw new BadRequestError(error.message, { cause: error })
  }
  checkAllocations(pin.allocations)
  checkPinOptions(pin)
}

/**
 * Validates a list of allocations.
 *
 * @throws {BadRequestError} when the list is too long, or an entry is not a peer ID
 */
export function checkAllocations(peers: readonly PeerIdString[]): void {
  limit('allocations', peers.length, pinLimits.allocations, 'peers')
  try {
    for (const peer of peers) parsePeerId(peer)
  } catch (error) {
    throw new BadRequestError((error as Error).message, { cause: error })
  }
}

function limit(what: string, value: number, most: number, unit: string): void {
  if (value > most) throw new BadRequestError(`${what} has ${value} ${unit}, at most ${most} are allowed`)
}
