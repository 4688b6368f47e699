/** Checks and finds the labels of the cluster's names, and describes a name without its key. */

import { orUndefined } from '@quorate/base'
import { ApiError, BadRequestError, type PeerIdString, parseOwnerName, parsePeerId } from '@quorate/client/api'
import { base36 } from 'multiformats/bases/base36'
import { base58btc } from 'multiformats/bases/base58'
import type { OwnName } from '../../ports.ts'
import {
  MAX_LABEL_CHARACTERS,
  ownerIn,
  type StoredName,
  type StoredNames,
  withOwner,
  withoutOwner
} from '../../state/stored-name.ts'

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

/** @param which - a label, an ID, or `<owner>/<ID>` for the name only if it is that owner's @throws {ApiError} `name-not-found` */
export function findName(names: StoredNames, which: string): StoredName {
  const name = names.get(idIn(withoutOwner(which)) ?? '') ?? names.values().find(({ label }) => label === which)
  const owner = ownerIn(which)
  if (name !== undefined && (owner === undefined || owner === ownerIn(name.label))) return name
  throw new ApiError('name-not-found', `the cluster has no name ${shown(which)}. See: quorate-ctl name ls`)
}

/** Finds the same name after its label has changed, but not after it was given to somebody else. */
export const ownedId = ({ label, id }: Pick<OwnName, 'label' | 'id'>): string => withOwner(ownerIn(label), id)

/** The ID in base36, as it is written after `/ipns/`. */
export const nameOfId = (id: PeerIdString): string =>
  base36.encode(Uint8Array.from([...KEY_CID_HEAD, ...base58btc.baseDecode(id)]))

/** Lists the fields one by one, so that no key gets out. */
export function describeName({ label, id, keyType, createdMs, revision, published }: StoredName): OwnName {
  const name = nameOfId(id)
  if (published === undefined) return { label, id, name, keyType, createdMs, revision }
  const { record: _record, ...publication } = published
  return { label, id, name, keyType, createdMs, revision, published: publication }
}
