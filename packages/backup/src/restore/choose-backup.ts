/**
 * Chooses the backup of a restore that names none. The newest one may be the wrong one: after the loss of a cluster, the schedule of the new cluster writes
 * to the same target.
 *
 * @see docs/decisions/0050-backups-are-car-files.md
 */

import { cidToBytes } from '@quorate/client/api'
import { BackupError, isDamage } from '../errors.ts'
import { BlockGraph } from '../format/block-graph.ts'
import { type BackupInfo, findBackup, hasShrunk, isAhead, type Manifest } from '../format/manifest.ts'
import { pinRoot, readPinFile } from '../format/pin-list.ts'
import { readBackups } from '../list.ts'
import type { ExtraKind, Target } from '../ports.ts'

/** A cluster without a backup for so long has been replaced. Its last backups stay in the target, and must not stop every later restore. */
const REPLACED_MS = 7 * 86_400_000

export interface Choice {
  readonly backup: Manifest
  /** Sentences about the backups that the user may have meant. */
  readonly notes: readonly string[]
}

/**
 * Takes the newest backup with pins. If other clusters have such backups too, it must have all pins of the newest of each, unless it has long replaced it.
 *
 * @throws {BackupError} `bad-request` if the user must choose, `damaged` if a newer backup cannot be read, and `no-such-backup`
 */
export async function chooseBackup(
  target: Target,
  request: { readonly backup?: string | undefined; readonly extras?: readonly ExtraKind[] | undefined },
  signal: AbortSignal
): Promise<Choice> {
  if ((request.backup ?? 'latest') !== 'latest')
    return { backup: await findBackup(target, request.backup, signal), notes: [] }
  const { backups, clusters: names, damaged } = await readBackups(target, signal)
  const describe = ({ id, pinCount }: BackupInfo): string =>
    `${id} (${pinCount} ${pinCount === 1 ? 'pin' : 'pins'} of cluster ${names.get(id)})`
  const options = (some: readonly BackupInfo[]): string =>
    `run the command again with ${some.map((backup) => `--backup ${describe(backup)}`).join(' or ')}`
  const withPins = backups.filter(({ pinCount }) => pinCount > 0)
  const clusters = Map.groupBy(withPins.length > 0 ? withPins : backups, ({ id }) => names.get(id))
  const candidates = [...clusters.values()].map(newestOf).sort((a, b) => b.timeMs - a.timeMs)
  const [chosen, ...others] = candidates
  const unread = damaged.findLast(({ id }) => withPins.length === 0 || id > chosen!.id)
  if (unread !== undefined)
    throw new BackupError(`${unread.message}${chosen ? `. To go on, ${options(candidates)}` : ''}`, 'damaged')
  if (chosen === undefined) throw new BackupError(`${target.name} has no finished backup`, 'no-such-backup')

  const backup = await findBackup(target, chosen.id, signal)
  const notes = damaged.map(({ message }) => message)
  for (const other of others) {
    if (Math.min(chosen.timeMs, Date.now()) - other.timeMs > REPLACED_MS && !hasShrunk(other, chosen)) {
      notes.push(`took backup ${describe(chosen)}. An earlier cluster has --backup ${describe(other)}`)
      continue
    }
    // A cluster that has got the pins of another may still lack its names or tokens.
    const hasExtras = request.extras?.some((kind) => other.extraKinds.includes(kind)) === true
    if (hasExtras || !(await covers(target, backup, await findBackup(target, other.id, signal), signal)))
      throw new BackupError(
        `${target.name} has backups of ${candidates.length} clusters, and the newest may lack what another has. Nothing was restored. To choose, ${options(candidates)}`,
        'bad-request'
      )
  }

  const newest = backups.at(-1)!
  if (newest !== chosen) {
    const fault = newest.pinCount === 0 ? 'has no pins' : 'is dated in the future'
    notes.push(
      `took backup ${describe(chosen)}, because backup ${newest.id} of cluster ${names.get(newest.id)} ${fault}`
    )
  }
  const larger = clusters
    .get(names.get(chosen.id))!
    .findLast((one) => one.timeMs < chosen.timeMs && hasShrunk(one, chosen))
  if (larger !== undefined) notes.push(`an earlier backup has more than twice as much: --backup ${describe(larger)}`)
  return { backup, notes }
}

/** A backup that is dated in the future is the newest only if its cluster had come further in its log. @param backups - of one cluster, the oldest first */
export function newestOf(backups: readonly BackupInfo[]): BackupInfo {
  const last = backups.at(-1)!
  const present = backups.findLast((backup) => !isAhead(backup, Date.now()))
  return present !== undefined && present.index >= last.index ? present : last
}

/** Whether a backup has every pin of another, with no less content. */
async function covers(target: Target, backup: Manifest, other: Manifest, signal: AbortSignal): Promise<boolean> {
  if (backup.pinCount < other.pinCount || backup.bytes < other.bytes) return false
  // It serves as a set of CIDs that takes little memory.
  const graph = new BlockGraph()
  const sizeWith = async ({ pinFiles }: Manifest): Promise<number> => {
    for (const path of pinFiles)
      for (const line of await readPinFile(target, path, signal)) graph.node(cidToBytes(pinRoot(line).cid))
    return graph.size
  }
  try {
    return (await sizeWith(backup)) === (await sizeWith(other))
  } catch (error) {
    if (isDamage(error)) return false
    throw error
  }
}
