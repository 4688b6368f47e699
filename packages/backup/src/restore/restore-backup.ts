/**
 * Restores the pins of a backup and their content into a cluster. A restore keeps no state of its own. It asks the
 * cluster which pins are already complete, so a second run continues where the first one stopped.
 */

import { isDenialsLine } from '@quorate/client/api'
import { BackupError } from '../errors.ts'
import { checkChoice } from '../format/extras.ts'
import { checkFormat, MARKER_PATH } from '../format/layout.ts'
import { type LockOptions, lockTarget } from '../format/lock.ts'
import type { RestoreDestination, Target } from '../ports.ts'
import { BlockReader } from './block-reader.ts'
import { chooseBackup } from './choose-backup.ts'
import { DamageLog } from './damage-log.ts'
import { erasedFinder, newestDenials, restoreDenials, seriesLines } from './denials.ts'
import { ExtrasRestore } from './extras.ts'
import { isLeftOpen } from './extras-choice.ts'
import { ownersToRestore, restoreOwners } from './owners.ts'
import { PinPlan } from './pin-plan.ts'
import { PinRestore, type PinRestoreOptions } from './pin-restore.ts'
import { type PolicyOptions, restorePolicy } from './policy.ts'
import { RestoredPrivacy } from './privacy.ts'
import type { RestoreReport } from './report.ts'
import { Selection } from './selection.ts'
import { StoredContent } from './stored-content.ts'

export interface RestoreComponents {
  readonly target: Target
  readonly destination: RestoreDestination
}

export interface RestoreOptions extends LockOptions, PolicyOptions, PinRestoreOptions {
  /** The ID of the backup, or a prefix of the ID. @default the newest backup that has pins */
  readonly backup?: string | undefined
  /** Whether the pins of a backup that does not say which are public become public. @default false */
  readonly isPublic?: boolean | undefined
  /** Limit on the total length, in characters, of the pin lines kept in memory at a time. @default 8,000,000 */
  readonly windowCharacters?: number | undefined
}

/**
 * Restores a backup. It never removes a pin or changes the options of an existing pin. Damaged files do not stop the
 * restore: the report lists them, and the pins that could not be restored because of them.
 *
 * @throws {BackupError} before anything is changed, if the backup cannot be read or is ambiguous, a selector matches no
 *   pin, the backup lacks the requested `extras`, or the cluster cannot keep its private pins private
 */
export async function restoreBackup(
  { target, destination }: RestoreComponents,
  options: RestoreOptions,
  signal: AbortSignal
): Promise<RestoreReport> {
  checkChoice(options.extras ?? [], options.omit ?? [])
  const damage = new DamageLog()
  await damage.attempt(MARKER_PATH, checkFormat(target, signal))
  await using _lock = await lockTarget(target, 'read', options, signal)
  const { backup, notes: ofChoice } = await chooseBackup(target, options, signal)
  const extras = await ExtrasRestore.plan({ target, destination }, backup, options, signal)

  const denials = await newestDenials(backup, target, signal)
  const content = await StoredContent.load(target, damage, signal)
  const reader = new BlockReader(target, content)
  const selection = new Selection(options.select ?? [])
  const keepsExpired = options.expired === 'keep'
  const planInit = { selection, keepsExpired, ranks: reader.ranks, windowCharacters: options.windowCharacters }
  const plan = await PinPlan.read({ target, content, damage }, planInit, backup, signal)
  const unreadable = backup.pinCount - plan.listedCount
  const notes = unreadable > 0 ? [`the list of pins is damaged: ${pins(unreadable)} of it cannot be read`] : []
  if (selection.unmatched.size > 0) {
    const texts = [...selection.unmatched].map((text) => JSON.stringify(text)).join(', ')
    const message = `no pin of backup ${backup.id} has the name or CID ${texts}`
    throw new BackupError([message, ...notes].join(', and '), 'bad-request')
  }

  const privacy = new RestoredPrivacy(destination, backup, options.isPublic)
  await privacy.check(plan.privacies, signal)
  const isPartial = (options.select ?? []).length > 0
  const policy = await restorePolicy(destination, backup, options, signal)
  notes.push(...policy.notes)
  const { erased, notes: ofDenials } = await restoreDenials(destination, denials.lines, signal)
  notes.push(...denials.notes, ...ofDenials)
  const owners = ownersToRestore(backup, plan.owners, isPartial, options.extras?.includes('names') === true)
  notes.push(...(await restoreOwners(destination, owners.first, signal)))
  // The names and services come before the pins, because the cluster is no longer empty when an interrupted restore is
  // repeated.
  for (const kind of ['names', 'services'] as const) notes.push(...(await extras.run(kind, signal)))
  await using restore = new PinRestore(
    { destination, content, reader, privacy },
    backup,
    plan.chosenCount,
    options,
    signal
  )
  await restore.run(plan, erasedFinder(content, erased))
  const { counts, bytes, failed } = restore.sender
  notes.push(...ofChoice, ...privacy.notes(), ...restore.notes)
  for (const [note, count] of restore.sender.notes) notes.push(`${pins(count)}: ${note}`)
  notes.push(...(await restoreOwners(destination, owners.last.map(privacy.ofRow), signal)))
  if (backup.namesLeftOut !== undefined && isLeftOpen('names', options))
    notes.push(`the cluster had names (${backup.namesLeftOut}), but the backup was made without them`)
  const series = seriesLines(backup).filter((line) => !isDenialsLine(line))
  for (const note of (await destination.restoreSeries?.(series, isPartial, signal)) ?? []) notes.push(note)
  // The tokens come last, because the cluster may start to require credentials once it has a token.
  for (const note of await extras.run('tokens', signal)) notes.push(note)
  extras.noteLinksOff(restore.sender.linksOff)
  notes.push(...(await policy.finish()))
  const [{ expired, leftOut }, { omitted }] = [restore, extras]
  return { backup: backup.id, ...counts, bytes, expired, failed, leftOut, omitted, damage: damage.list(), notes }
}

const pins = (count: number): string => `${count.toLocaleString('en')} ${count === 1 ? 'pin' : 'pins'}`
