/** Checks and finds the labels of the cluster's names, and describes a name without its key. */

import { ApiError } from '@quorate/client/api'
import { idIn, nameOfId, type OwnName, ownerIn, shown, withOwner, withoutOwner } from '@quorate/ports'
import type { StoredName, StoredNames } from '../../../state/stored-name.ts'

/** @param which - a label, an ID, or `<owner>/<ID>` for the name only if it is that owner's @throws {ApiError} `name-not-found` */
export function findName(names: StoredNames, which: string): StoredName {
  const name = names.get(idIn(withoutOwner(which)) ?? '') ?? names.values().find(({ label }) => label === which)
  const owner = ownerIn(which)
  if (name !== undefined && (owner === undefined || owner === ownerIn(name.label))) return name
  throw new ApiError('name-not-found', `the cluster has no name ${shown(which)}. See: quorate-ctl name ls`)
}

/** Finds the same name after its label has changed, but not after it was given to somebody else. */
export const ownedId = ({ label, id }: Pick<OwnName, 'label' | 'id'>): string => withOwner(ownerIn(label), id)

/** Lists the fields one by one, so that no key gets out. */
export function describeName({ label, id, keyType, createdMs, revision, published }: StoredName): OwnName {
  const name = nameOfId(id)
  if (published === undefined) return { label, id, name, keyType, createdMs, revision }
  const { record: _record, ...publication } = published
  return { label, id, name, keyType, createdMs, revision, published: publication }
}
