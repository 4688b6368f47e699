/**
 * The syntax and the limits of the cluster's own IPNS names. Each name has an *ID*, which is derived from its key, and
 * a human-readable *label*. The APIs validate requests with these rules, and the replicated state validates what it
 * stores.
 */

import { orUndefined } from '@quorate/base'
import { BadRequestError, type PeerIdString, parseOwnerName, parsePeerId } from '@quorate/client/api'
import { base36 } from 'multiformats/bases/base36'
import { base58btc } from 'multiformats/bases/base58'

export const MAX_LABEL_CHARACTERS = 128

/** Maximum size of an IPNS record, as set by the IPNS specification. */
export const MAX_RECORD_BYTES = 10 * 1024

/**
 * The longest TTL and lifetime that a caller who is not an admin may give an IPNS record. A published record cannot be
 * withdrawn. With longer times, its value would stay in other nodes' caches long after an admin has replaced it.
 */
export const LONGEST_MS = { ttl: 3_600_000, lifetime: 7 * 24 * 3_600_000 } as const

/**
 * Returns the owner in a label or series ID of the form `<owner>/…`. Returns undefined if there is no such prefix,
 * which means that it belongs to the operators. A *series* is the version list of a name, or a followed path.
 */
export function ownerIn(text: string): string | undefined {
  const end = text.indexOf('/')
  return end > 0 ? text.slice(0, end) : undefined
}

export const withOwner = (owner: string | undefined, text: string): string =>
  owner === undefined ? text : `${owner}/${text}`

export const withoutOwner = (text: string): string => text.slice((ownerIn(text)?.length ?? -1) + 1)

/** The first bytes of a CIDv1 with the codec `libp2p-key`. */
const KEY_CID_HEAD = [1, 0x72]

/**
 * Minimum length of a text that is treated as an ID. Shorter texts, such as `11`, can be parsed as a peer ID only by
 * accident.
 */
const MIN_ID_CHARACTERS = 40

export const shown = (text: string): string => JSON.stringify(text.length > 80 ? `${text.slice(0, 80)}…` : text)

/**
 * Parses an IPNS name in any of its encodings and returns its ID in base58. Returns undefined if the text is not an
 * IPNS name.
 */
export function idIn(text: string): PeerIdString | undefined {
  return text.length < MIN_ID_CHARACTERS ? undefined : orUndefined(() => parsePeerId(text.replace(/^\/ipns\//, '')))
}

/**
 * Validates a label, which may have the form `<owner>/<label>`.
 *
 * @throws {BadRequestError} if the label is invalid
 */
export function checkLabel(label: string): void {
  const owner = ownerIn(label)
  if (owner !== undefined) parseOwnerName(owner)
  checkPlainLabel(withoutOwner(label), MAX_LABEL_CHARACTERS - withOwner(owner, '').length)
}

/**
 * Validates a label that has no owner prefix.
 *
 * @throws {BadRequestError} if the label is invalid
 */
export function checkPlainLabel(label: string, maxCharacters: number = MAX_LABEL_CHARACTERS): void {
  const refuse = (reason: string): never => {
    throw new BadRequestError(`${shown(label)} cannot be the label of a name: ${reason}`)
  }
  if (label.length > maxCharacters) refuse(`it has more than ${maxCharacters} characters`)
  if (!/^[\p{L}\p{N}_][\p{L}\p{M}\p{N}_.-]*$/u.test(label))
    refuse('a label has letters, digits, "_", "." and "-", and does not begin with "." or "-"')
  if (idIn(label) !== undefined) refuse('it looks like a name itself')
}

/** Converts an ID to base36, the form that is written after `/ipns/`. */
export const nameOfId = (id: PeerIdString): string =>
  base36.encode(Uint8Array.from([...KEY_CID_HEAD, ...base58btc.baseDecode(id)]))
