/**
 * The spelling and the limits of the cluster's own IPNS names: their labels, their IDs and their records. The APIs check
 * requests with these rules, and the replicated state checks what it stores.
 */

import { orUndefined } from '@quorate/base'
import { BadRequestError, type PeerIdString, parseOwnerName, parsePeerId } from '@quorate/client/api'
import { base36 } from 'multiformats/bases/base36'
import { base58btc } from 'multiformats/bases/base58'

export const MAX_LABEL_CHARACTERS = 128

/** The limit of the IPNS specification. */
export const MAX_RECORD_BYTES = 10 * 1024

/** The limits for all but admins. A record cannot be recalled. With longer times, its value would stay in the caches of others after an admin has replaced it. */
export const LONGEST_MS = { ttl: 3_600_000, lifetime: 7 * 24 * 3_600_000 } as const

/** The owner in a label, or in the ID of a series. Both begin with `<owner>/`, unless they are the operators'. */
export function ownerIn(text: string): string | undefined {
  const end = text.indexOf('/')
  return end > 0 ? text.slice(0, end) : undefined
}

export const withOwner = (owner: string | undefined, text: string): string =>
  owner === undefined ? text : `${owner}/${text}`

export const withoutOwner = (text: string): string => text.slice((ownerIn(text)?.length ?? -1) + 1)

/** A CID of version 1 with the codec `libp2p-key` begins with these bytes. */
const KEY_CID_HEAD = [1, 0x72]

/** Shorter texts, such as `11`, are valid IDs only by accident. */
const MIN_ID_CHARACTERS = 40

export const shown = (text: string): string => JSON.stringify(text.length > 80 ? `${text.slice(0, 80)}…` : text)

/** The ID in base58; undefined if the text is none. */
export function idIn(text: string): PeerIdString | undefined {
  return text.length < MIN_ID_CHARACTERS ? undefined : orUndefined(() => parsePeerId(text.replace(/^\/ipns\//, '')))
}

/** Also accepts `<owner>/<label>`. @throws {BadRequestError} */
export function checkLabel(label: string): void {
  const owner = ownerIn(label)
  if (owner !== undefined) parseOwnerName(owner)
  checkPlainLabel(withoutOwner(label), MAX_LABEL_CHARACTERS - withOwner(owner, '').length)
}

/** @throws {BadRequestError} */
export function checkPlainLabel(label: string, maxCharacters: number = MAX_LABEL_CHARACTERS): void {
  const refuse = (reason: string): never => {
    throw new BadRequestError(`${shown(label)} cannot be the label of a name: ${reason}`)
  }
  if (label.length > maxCharacters) refuse(`it has more than ${maxCharacters} characters`)
  if (!/^[\p{L}\p{N}_][\p{L}\p{M}\p{N}_.-]*$/u.test(label))
    refuse('a label has letters, digits, "_", "." and "-", and does not begin with "." or "-"')
  if (idIn(label) !== undefined) refuse('it looks like a name itself')
}

/** The ID in base36, as it is written after `/ipns/`. */
export const nameOfId = (id: PeerIdString): string =>
  base36.encode(Uint8Array.from([...KEY_CID_HEAD, ...base58btc.baseDecode(id)]))
