/** Decides which of the names, services and tokens a backup saves, and reads them from the cluster. */

import { errorMessage } from '@quorate/base'
import { BackupError, isRefusal } from '../errors.ts'
import { checkChoice, extraKinds, itemsOf, type Omission, silentNodesOf } from '../format/extras.ts'
import type { BackupSource, ExtraKind, Target } from '../ports.ts'

export interface ExtrasOptions {
  /**
   * What the backup must contain, or else it fails. Without this, an encrypted target gets all that the caller may
   * read, and another target gets only pins and content.
   */
  readonly extras?: readonly ExtraKind[] | undefined
  /** What the backup leaves out on purpose. @default none */
  readonly omit?: readonly ExtraKind[] | undefined
}

export interface Extras {
  readonly saved: Partial<Record<ExtraKind, unknown>>
  readonly namesLeftOut: number
  readonly omitted: readonly Omission<'names' | 'services'>[]
  readonly warnings: readonly string[]
}

const NOT_ENCRYPTED = 'the target is not encrypted'

/** @throws {BackupError} `bad-request` if the options contradict each other or the target */
export function checkExtras(target: Target, { extras = [], omit = [] }: ExtrasOptions): void {
  checkChoice(extras, omit)
  if (extras.includes('names') && target.isEncrypted !== true)
    throw new BackupError(
      `${target.name} is not encrypted, so it cannot hold the keys of names. Choose an empty target, with a password or an identity file`,
      'bad-request'
    )
}

export async function readExtras(
  source: BackupSource,
  { isEncrypted = false }: Target,
  { extras = [], omit = [] }: ExtrasOptions,
  signal: AbortSignal
): Promise<Extras> {
  const saved: Extras['saved'] = {}
  const warnings: string[] = []
  const lacking = { names: { count: 0, reason: NOT_ENCRYPTED }, services: { count: 0, reason: NOT_ENCRYPTED } }
  for (const kind of extraKinds) {
    const isRequired = extras.includes(kind)
    if (omit.includes(kind) || (kind === 'names' && !isEncrypted)) continue
    try {
      const json = await source.extra(kind, signal)
      if (isEncrypted || isRequired) saved[kind] = json
      if (kind === 'services') lacking.services = lackingServices(json, kind in saved)
      else if (!(kind in saved) && itemsOf(kind, json).length > 0)
        warnings.push(`the ${kind} are saved only with --include ${kind}, because ${NOT_ENCRYPTED}`)
    } catch (error) {
      if (isRequired || !isRefusal(error)) throw error
      const reason = `the peer refuses to send them (${errorMessage(error)})`
      if (kind !== 'tokens')
        lacking[kind] = { count: kind === 'names' ? 0 : ((await source.serviceCount?.(signal)) ?? 0), reason }
      if (kind !== 'names' && isEncrypted) warnings.push(`the ${kind} are not saved: ${errorMessage(error)}`)
    }
  }
  for (const { name } of silentNodesOf(saved.services))
    warnings.push(`the node ${JSON.stringify(name)} did not answer, so any services that it has are not saved`)
  if (saved.names === undefined) lacking.names.count = (await source.nameCount?.(signal)) ?? 0
  // Missing tokens are no omission, because an admin can create new ones.
  const omitted = (['names', 'services'] as const)
    .map((kind) => ({ kind, ...lacking[kind] }))
    .filter(({ kind, count }) => count > 0 && !omit.includes(kind))
  return { saved, namesLeftOut: lacking.names.count, omitted, warnings }
}

function lackingServices(json: unknown, isSaved: boolean): Omit<Omission, 'kind'> {
  const silent = silentNodesOf(json).reduce((sum, { unsaved = 0 }) => sum + unsaved, 0)
  return isSaved
    ? { count: silent, reason: 'a node did not answer' }
    : { count: silent + itemsOf('services', json).length, reason: NOT_ENCRYPTED }
}
