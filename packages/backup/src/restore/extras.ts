/**
 * Restores the names, services and tokens of a backup, and reports those that it leaves out.
 *
 * An empty cluster gets the names and the services. A cluster with content gets them only on request, because they may
 * have been removed on purpose, or belong to a cluster that still runs. Tokens and the links of shares give access, and
 * may have been revoked since the backup, so every cluster gets them only on request.
 */

import { ApiError } from '@quorate/client/api'
import { BackupError } from '../errors.ts'
import { extraKinds, itemsOf, type Omission } from '../format/extras.ts'
import { findBackup, type Manifest } from '../format/manifest.ts'
import { readBackups } from '../list.ts'
import type { ExtraKind, RestoreDestination, Target } from '../ports.ts'
import { newestOf } from './choose-backup.ts'
import { type ExtrasChoice, isLeftOpen } from './extras-choice.ts'
import type { RestoredKind } from './report.ts'

export class ExtrasRestore {
  readonly omitted: Omission<RestoredKind>[] = []
  readonly #destination: RestoreDestination
  readonly #backup: Manifest
  readonly #choice: ExtrasChoice
  /** For each kind that is restored, the backup to take it from. */
  readonly #sources = new Map<ExtraKind, Manifest>()

  private constructor(destination: RestoreDestination, backup: Manifest, choice: ExtrasChoice) {
    this.#destination = destination
    this.#backup = backup
    this.#choice = choice
  }

  /** Decides what to restore, and changes nothing. Call it before any pin is restored. */
  static async plan(
    { target, destination }: { readonly target: Target; readonly destination: RestoreDestination },
    backup: Manifest,
    choice: ExtrasChoice,
    signal: AbortSignal
  ): Promise<ExtrasRestore> {
    const plan = new ExtrasRestore(destination, backup, choice)
    let isEmpty: boolean | undefined
    for (const kind of extraKinds) {
      if (choice.extras?.includes(kind) === true) plan.#sources.set(kind, await sourceOf(kind, backup, target, signal))
      if (kind === 'tokens' || !isLeftOpen(kind, choice) || itemsOf(kind, backup.extras[kind]).length === 0) continue
      isEmpty ??= await destination.isEmpty(signal)
      if (isEmpty) plan.#sources.set(kind, backup)
    }
    return plan
  }

  /**
   * Restores one kind if that is planned, and records what the cluster lacks afterwards. @returns notes for the user
   */
  async run(kind: ExtraKind, signal: AbortSignal): Promise<readonly string[]> {
    const source = this.#sources.get(kind)
    if (source === undefined) {
      const reason = kind === 'tokens' ? 'they may have been revoked since the backup' : 'the cluster was not empty'
      if (isLeftOpen(kind, this.#choice)) await this.#check(kind, this.#backup, reason, signal)
      return []
    }
    const notes = source.id === this.#backup.id ? [] : [`the ${kind} are those of the newer backup ${source.id}`]
    // The tokens that the cluster skips are invalid. It may also need credentials as soon as it has a token.
    if (kind === 'tokens')
      return [...notes, ...(await this.#destination.restoreExtra(kind, source.extras[kind], signal))]
    try {
      notes.push(...(await this.#destination.restoreExtra(kind, source.extras[kind], signal)))
    } catch (error) {
      // A name or service that the cluster refuses must not keep the content from being restored.
      if (!(error instanceof ApiError)) throw error
      notes.push(`cannot restore the ${kind}: ${error.message}`)
    }
    await this.#check(kind, source, 'the cluster did not accept them, as the notes explain', signal)
    return notes
  }

  noteLinksOff(count: number): void {
    if (count > 0 && this.#choice.omit?.includes('shares') !== true)
      this.omitted.push({ kind: 'shares', count, reason: 'they may have been ended since the backup' })
  }

  async #check(kind: ExtraKind, { extras }: Manifest, reason: string, signal: AbortSignal): Promise<void> {
    const count = extras[kind] === undefined ? 0 : await this.#destination.countLacking(kind, extras[kind], signal)
    if (count > 0) this.omitted.push({ kind, count, reason })
  }
}

/**
 * Returns the backup from which to restore data of the given kind. Names and services come from `backup` itself. Tokens
 * come from the same cluster's newest backup that has tokens, because an older backup may contain tokens that have
 * since been revoked.
 *
 * @throws {BackupError} `bad-request` if `backup` was made without this kind of data, and `damaged` if a newer backup
 *   cannot be read
 */
async function sourceOf(kind: ExtraKind, backup: Manifest, target: Target, signal: AbortSignal): Promise<Manifest> {
  if (backup.extras[kind] === undefined)
    throw new BackupError(`backup ${backup.id} in ${target.name} was made without ${kind}`, 'bad-request')
  if (kind !== 'tokens') return backup
  const { backups, clusters, damaged } = await readBackups(target, signal)
  const withTokens = backups.filter(
    (other) => clusters.get(other.id) === clusters.get(backup.id) && other.extraKinds.includes(kind)
  )
  const { id } = newestOf(withTokens.length > 0 ? withTokens : [backup])
  const unread = damaged.find((other) => other.id > id)
  if (unread !== undefined)
    throw new BackupError(
      `${unread.message}. It may have newer tokens. To restore the older ones, first run backup prune --remove ${unread.id}`,
      'damaged'
    )
  return await findBackup(target, id, signal)
}
