/**
 * Chooses which owners, and which of their pending pins, a restore brings back. The owners' other pins are in the pin
 * files and are restored like any pin.
 */

import { BackupError } from '../errors.ts'
import type { Manifest } from '../format/manifest.ts'
import type { RestoreDestination } from '../ports.ts'

/** A saved owner or, if `pending` is set, a pin of that owner whose content has not been fetched yet. */
interface Row {
  readonly owner: string
  readonly pending?: unknown
}

/**
 * Selects the saved rows to restore before and after the pins.
 *
 * @param named - the owners of the pins that are being restored
 * @param hasNames - true if all IPNS names are being restored. All owners are then restored too, because names can
 *   belong to them
 * @returns `first`: the owners, which must exist before their pins are restored. `last`: the pending pins, which come
 *   last because the other pins may supply their content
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
  // A backup from an older release has the owners' pins but no rows with their limits. Create a minimal row for each
  // such owner.
  const unsaved = named.difference(new Set(owners.map(({ owner }) => owner)))
  return {
    first: [...owners, ...[...unsaved].map((owner) => ({ version: 1, owner }))],
    last: isPartial ? [] : rows.filter(({ pending }) => pending !== undefined)
  }
}

/**
 * Sends owners or pending pins to the destination. Fails if the destination does not support owners, because it would
 * treat their pins as the operators' pins.
 */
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
