/** Chooses what a restore brings back of the owners, besides the pins of theirs that are lines of the pin files. */

import { BackupError } from '../errors.ts'
import type { Manifest } from '../format/manifest.ts'
import type { RestoreDestination } from '../ports.ts'

/** With `pending`, it is a pin that waits to be fetched. */
interface Row {
  readonly owner: string
  readonly pending?: unknown
}

/**
 * @param named - the owners of the pins that are restored
 * @param hasNames - all names are restored, and so are their owners
 * @returns `first`: the owners, which their pins need. `last`: the waiting pins, whose content the other pins may bring
 */
export function ownersToRestore(
  { extras }: Manifest,
  named: ReadonlySet<string>,
  isPartial: boolean,
  hasNames: boolean
): { readonly first: readonly Row[]; readonly last: readonly Row[] } {
  const rows: readonly Row[] = Array.isArray(extras.owners) ? extras.owners : []
  const owners = rows.filter(
    ({ owner, pending }) => pending === undefined && (!isPartial || hasNames || named.has(owner))
  )
  // An older release saves the pins of owners, but not their limits.
  const unsaved = named.difference(new Set(owners.map(({ owner }) => owner)))
  return {
    first: [...owners, ...[...unsaved].map((owner) => ({ version: 1, owner }))],
    last: isPartial ? [] : rows.filter(({ pending }) => pending !== undefined)
  }
}

/** Fails at a cluster that does not know owners, because it would take their pins for those of the operators. */
export async function restoreOwners(
  destination: RestoreDestination,
  rows: readonly Row[],
  signal: AbortSignal
): Promise<readonly string[]> {
  if (rows.length === 0) return []
  if (destination.restoreOwners === undefined)
    throw new BackupError('the backup has owners, which this destination cannot restore', 'bad-request')
  return await destination.restoreOwners(rows, signal)
}
