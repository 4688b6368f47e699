/** Finds one of the cluster's own names by its label or ID, and describes a name without revealing its key. */

import { ApiError } from '@quorate/client/api'
import type { OwnName } from '@quorate/ports'
import { idIn, nameOfId, ownerIn, shown, withOwner, withoutOwner } from '@quorate/rules'
import type { StoredName, StoredNames } from '../../../state/names/stored-name.ts'

/**
 * Finds a stored name.
 *
 * @param which - a label, an ID, or `<owner>/<ID>`. The last form matches only if the name belongs to that owner
 * @throws {ApiError} `name-not-found`
 */
export function findName(names: StoredNames, which: string): StoredName {
  const name = names.get(idIn(withoutOwner(which)) ?? '') ?? names.values().find(({ label }) => label === which)
  const owner = ownerIn(which)
  if (name !== undefined && (owner === undefined || owner === ownerIn(name.label))) return name
  throw new ApiError('name-not-found', `the cluster has no name ${shown(which)}. See: quorate-ctl name ls`)
}

/**
 * Returns a reference for `findName` that still matches after the name is renamed, but not after an owner's name is
 * transferred to somebody else.
 */
export const ownedId = ({ label, id }: Pick<OwnName, 'label' | 'id'>): string => withOwner(ownerIn(label), id)

/** Returns the public description of a name. The fields are copied one by one, so that the private key cannot leak. */
export function describeName({ label, id, keyType, createdMs, revision, published }: StoredName): OwnName {
  const name = nameOfId(id)
  if (published === undefined) return { label, id, name, keyType, createdMs, revision }
  const { record: _record, ...publication } = published
  return { label, id, name, keyType, createdMs, revision, published: publication }
}
