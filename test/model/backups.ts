/** What the manual promises for the backups in one target, and how a sequence runs the commands for it. */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { collect } from '../../packages/ipfs/test/blocks.ts'
import type { Claim, Entry, Holder } from './model.ts'
import type { SavedOwner } from './owners.ts'
import type { Tree } from './tree.ts'
import { demand, type World } from './world.ts'

/** The exit codes for missing content, and for a damaged target. */
export const [INCOMPLETE, DAMAGED] = [4, 5]

export interface SavedPin {
  readonly claims: ReadonlyMap<Holder, Claim>
  /** Whether the backup has promised all its content. */
  readonly isWhole: boolean
}

export interface Backup {
  readonly id: string
  /** In UTC, as `2030-01-31`. */
  readonly day: string
  /** That of the cluster which has made it. */
  readonly generation: number
  readonly isComplete: boolean
  readonly isEmpty: boolean
  /** Whether the cluster may have had leftovers, which a restore then pins again. */
  readonly mayHaveLeftovers: boolean
  readonly pins: ReadonlyMap<Entry, SavedPin>
  readonly owners: ReadonlyMap<string, SavedOwner>
  /** Those that had files or removed files. */
  readonly trees: readonly Tree[]
  readonly lists: Lists
  /** If they were included. */
  readonly names: Pick<World, 'names' | 'feed'> | undefined
  /** Whether a file of the target was damaged after it was made. */
  isHarmed: boolean
}

export const targetOf = ({ folder }: World): string => join(folder, 'backup')
/** The target is encrypted if this file exists. */
export const identityOf = ({ folder }: World): string => join(folder, 'identity')

/** Runs `quorate-ctl backup`. `results` are the objects that it has printed. */
export async function runBackup<T>(
  world: World,
  { at, hasNames }: { readonly at?: string | undefined; readonly hasNames?: boolean },
  ...words: string[]
): Promise<{ code: number | null; results: T[]; said: string }> {
  const { cluster } = world
  // The keys of names are not sent to clients.
  const { daemon } = cluster.peer(at, hasNames ? cluster.servers : cluster.running)
  const key = existsSync(identityOf(world)) ? ['--identity-file', identityOf(world)] : []
  const { code, stdout, stderr } = await daemon.ctl('--enc', 'json', 'backup', ...words, ...key, targetOf(world))
  const results = (stdout.match(/^\{$.*?^\}$/gms) ?? []).map((text): T => JSON.parse(text))
  return { code, results, said: `backup ${words.join(' ')} ends with ${code}: ${JSON.stringify(results)} ${stderr}` }
}

/** The backups that a rule such as `last-2` or `daily-1` chooses from each cluster. The lists begin with the oldest. */
export function chosenBy(rule: string, backups: readonly Backup[]): Backup[] {
  const [kind, count] = rule.split('-')
  return [...Map.groupBy(backups, ({ generation }) => generation).values()].flatMap((own) =>
    [...new Map(own.map((backup) => [kind === 'daily' ? backup.day : backup.id, backup])).values()].slice(-count!)
  )
}

/** An empty backup displaces none with pins, and an incomplete one displaces no complete one. */
export function mustKeep(rule: string, backups: readonly Backup[]): Backup[] {
  const withPins = backups.filter(({ isEmpty }) => !isEmpty)
  return [backups, withPins, withPins.filter(({ isComplete }) => isComplete)].flatMap((some) => chosenBy(rule, some))
}

/** Checks that `backup ls` shows the backups of the model, and no others. */
export async function checkListing(world: World): Promise<void> {
  const { code, results, said } = await runBackup<{ id: string; complete: boolean }>(world, {}, 'ls')
  demand(code === 0, 'backup-code', said)
  const shown = results.map(({ id, complete }) => `${id} ${complete}`).sort()
  const expected = world.backups.map(({ id, isComplete }) => `${id} ${isComplete}`).sort()
  demand(String(shown) === String(expected), 'backup-list', `expected ${expected}, but ${said}`)
}

export interface Lists {
  /** Those of the name `site`, the newest first. */
  readonly versions: readonly { readonly cid: string; readonly isCurrent: boolean }[]
  readonly follows: readonly { readonly path: string; readonly cid: string }[]
}

export async function readLists({ cluster, names }: World): Promise<Lists> {
  const client = cluster.client()
  await cluster.pins()
  const versions = names.has('site') ? (await client.versions.list('site')).versions : []
  return {
    versions: versions.map(({ cid, isCurrent }) => ({ cid, isCurrent })),
    follows: (await collect(client.follows.list())).map(({ path, cid }) => ({ path, cid }))
  }
}
