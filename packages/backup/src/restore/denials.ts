/**
 * Restores the list of denied content, which must happen before any content is restored. Also finds the pins that
 * contain an erased block, so that the restore can leave them out, or only the affected files if the pin is a tree.
 */

import { cidToBytes, denialsOfLine, isDenialsLine } from '@quorate/client/api'
import { BackupError } from '../errors.ts'
import { multihashKey, NONE } from '../format/block-graph.ts'
import { findBackup, type Manifest } from '../format/manifest.ts'
import type { PinRoot } from '../format/pin-list.ts'
import { readBackups } from '../list.ts'
import type { RestoreDestination, Target } from '../ports.ts'
import { newestOf } from './choose-backup.ts'
import type { StoredContent } from './stored-content.ts'

export const seriesLines = ({ extras }: Manifest): readonly unknown[] =>
  Array.isArray(extras.series) ? extras.series : []

/**
 * Returns the list of denied content from the newest backup of the same cluster. An older backup would not list the
 * content that has been erased since it was made.
 */
export async function newestDenials(
  backup: Manifest,
  target: Target,
  signal: AbortSignal
): Promise<{ readonly lines: readonly unknown[]; readonly notes: readonly string[] }> {
  const { backups, clusters } = await readBackups(target, signal)
  const ofCluster = backups.filter(({ id }) => clusters.get(id) === clusters.get(backup.id))
  const { id } = newestOf(ofCluster.length > 0 ? ofCluster : [backup])
  const [own = [], lines = []] = [backup, id === backup.id ? backup : await findBackup(target, id, signal)].map(
    (manifest) => seriesLines(manifest).filter(isDenialsLine)
  )
  const differs = JSON.stringify(own) !== JSON.stringify(lines)
  return { lines, notes: differs ? [`the list of denied content is that of the newer backup ${id}`] : [] }
}

/**
 * Restores the list of denied content. Fails if the destination does not support such a list, because it would then
 * serve the denied content.
 *
 * @returns the CIDs that are erased according to either the backup or the cluster, and notes for the user
 */
export async function restoreDenials(
  destination: RestoreDestination,
  lines: readonly unknown[],
  signal: AbortSignal
): Promise<{ readonly erased: readonly string[]; readonly notes: readonly string[] }> {
  const saved = lines.flatMap(denialsOfLine).flatMap(({ cid, erased }) => (erased ? cid : []))
  if (destination.restoreDenials === undefined && lines.length > 0)
    throw new BackupError('the backup has denied content, which this destination cannot refuse', 'bad-request')
  const { erased = [], notes = [] } = (await destination.restoreDenials?.(lines, signal)) ?? {}
  return { erased: [...saved, ...erased], notes }
}

/** Returns the CID of an erased block in the content that a pin needs, or undefined if there is none. */
export type ErasedIn = (pin: PinRoot) => string | undefined

export function erasedFinder(content: StoredContent, erased: readonly string[]): ErasedIn {
  if (erased.length === 0) return () => undefined
  const { graph } = content
  const byHash = new Map(erased.map((cid) => [multihashKey(cidToBytes(cid)), cid]))
  const erasedAt = (node: number): string | undefined => byHash.get(multihashKey(graph.cidBytes(node)))
  const find = graph.finder((node) => erasedAt(node) !== undefined)
  return (pin) => {
    const found = pin.needs === 'dag' ? content.roots(pin).map(find) : []
    const node = found.find((one) => one !== NONE)
    return node === undefined ? byHash.get(multihashKey(cidToBytes(pin.cid))) : erasedAt(node)
  }
}
