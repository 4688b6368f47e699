/**
 * Chooses which backup to restore when the user does not specify one. The newest backup may be the wrong choice: after
 * a cluster is lost, the scheduled backups of its replacement are written to the same folder or bucket.
 *
 * @see docs/decisions/0050-backups-are-car-files.md
 */

import { cidToBytes } from '@quorate/client/api'
import { BackupError, isDamage } from '../errors.ts'
import { BlockGraph } from '../format/block-graph.ts'
import { countLacking } from '../format/extras.ts'
import { type BackupInfo, findBackup, hasShrunk, isAhead, type Manifest } from '../format/manifest.ts'
import { pinRoot, readPinFile } from '../format/pin-list.ts'
import { readBackups } from '../list.ts'
import type { Target } from '../ports.ts'
import { type ExtrasChoice, isLeftOpen } from './extras-choice.ts'

/**
 * A cluster is considered replaced if its last backup is this much older than the chosen backup. Its backups remain in
 * the target, and must not make every later restore ambiguous.
 */
const REPLACED_MS = 7 * 86_400_000

export interface Choice {
  readonly backup: Manifest
  /** Notes for the user about other backups that they may have meant. */
  readonly notes: readonly string[]
}

/**
 * Returns the requested backup or, by default, the newest backup that has pins.
 *
 * If the target also has backups of other clusters, the default must contain all pins of each other cluster's newest
 * backup. Otherwise the user has to choose. Clusters that were replaced long ago (see `REPLACED_MS`) are exempt from
 * this check.
 *
 * @throws {BackupError} `bad-request` if the user must choose, `damaged` if a newer backup cannot be read, and
 *   `no-such-backup`
 */
export async function chooseBackup(
  target: Target,
  request: ExtrasChoice & { readonly backup?: string | undefined },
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
    // Even if the newer cluster has all pins of the other cluster, it may lack that cluster's names or tokens.
    const manifest = await findBackup(target, other.id, signal)
    const hasExtras =
      other.extraKinds.some((kind) => request.extras?.includes(kind)) ||
      (isLeftOpen('names', request) && countLacking('names', manifest.extras.names, backup.extras.names) > 0)
    if (hasExtras || !(await covers(target, backup, manifest, signal)))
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

/**
 * Returns the newest backup of one cluster. A backup that is dated in the future is chosen only if its log index is
 * higher than the index of the last backup with a plausible date.
 *
 * @param backups - the backups of one cluster, oldest first
 */
export function newestOf(backups: readonly BackupInfo[]): BackupInfo {
  const last = backups.at(-1)!
  const present = backups.findLast((backup) => !isAhead(backup, Date.now()))
  return present !== undefined && present.index >= last.index ? present : last
}

/** Returns whether `backup` has every pin of `other` and at least as many bytes of content. */
async function covers(target: Target, backup: Manifest, other: Manifest, signal: AbortSignal): Promise<boolean> {
  if (backup.pinCount < other.pinCount || backup.bytes < other.bytes) return false
  // The graph is used here only as a compact set of CIDs.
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
