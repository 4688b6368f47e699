/** The restore of a backup, as a step and as the last check of a sequence. */

import { isDeepStrictEqual } from 'node:util'
import { until } from '../../e2e/support/daemon.ts'
import {
  type Backup,
  checkListing,
  DAMAGED,
  INCOMPLETE,
  type Lists,
  readLists,
  runBackup,
  type SavedPin
} from '../backups.ts'
import type { ShownPin } from '../cluster.ts'
import { untilExpired } from '../expiry.ts'
import { judge, judgeRemoval } from '../judge.ts'
import { ALL, type Entry, merge, ONE_COPY } from '../model.ts'
import { restoreOwners } from '../owners.ts'
import type { Args } from '../script.ts'
import { forgetExposure } from '../strangers.ts'
import { Tree } from '../tree.ts'
import { canChange, restoreTrees } from '../trees.ts'
import { demand, Undecided, type World } from '../world.ts'
import { AGE, backupOf } from './backups.ts'
import { FLAG, type Operations, PEER } from './operation.ts'

interface Restored {
  readonly backup: string
  readonly failed: readonly { readonly cid: string }[]
}

/** The backups that a restore without `--backup` may take. `undefined` stands for a refusal. */
function defaultsOf({ backups }: World): (Backup | undefined)[] {
  const latest = backups.at(-1)!
  const withPins = backups.findLast(({ isEmpty }) => !isEmpty) ?? latest
  if (withPins.generation !== latest.generation) return [withPins, undefined]
  const isPlain = latest === withPins && backups.every(({ generation }) => generation === latest.generation)
  return isPlain ? [latest] : [latest, withPins, undefined]
}

/** "A pin that the cluster has keeps its options, and gets the content that it lacks." A direct pin becomes recursive for that. */
function restorePin(world: World, entry: Entry, saved: SavedPin, shown: ShownPin | undefined): void {
  const pin = merge([...saved.claims.values()])
  // The manual leaves open whether a pin without all its content comes back.
  if (!saved.isWhole && (shown === undefined || (shown.mode === 'direct' && pin.extent === ALL))) return
  const own = entry.claims.get('operator')
  if (!saved.isWhole && entry.isOwned) entry.mayStay = true
  else if (!entry.mayBePinned) entry.claim('operator', pin)
  else if (own === undefined || merge([...entry.claims.values()]).extent > own.extent) entry.mayStay = true
  else if (own.extent < pin.extent) entry.claim('operator', merge([own, pin]))
  if (saved.isWhole && !world.cluster.peers.some((peer) => world.isHarmed(peer, entry.item.blocks)))
    entry.store(pin.extent)
}

/** Gives the restored versions and follows their claims. `fresh` are the entries that had no pin before. */
async function restoreLists(
  world: World,
  backup: Backup,
  { versions, follows }: Lists,
  fresh: readonly Entry[]
): Promise<void> {
  for (const [entry, { claims }] of backup.pins) {
    const { cid } = entry.item
    const follow = follows.find((it) => it.cid === cid && it.path === backup.lists.follows[0]?.path)
    for (const [holder, claim] of claims) {
      const isListed = holder === 'version' ? versions.some((it) => it.cid === cid) : holder === 'follow' && follow
      if (!isListed || entry.claims.has(holder)) continue
      entry.claim(holder, fresh.includes(entry) ? claim : ONE_COPY)
      if (fresh.includes(entry) && !claims.has('operator') && entry.claims.has('operator')) entry.release('operator')
      // The manual does not say which options the other holders of such a pin get back.
      if (claims.size > 1) entry.mayStay = true
      if (holder === 'follow') world.followOptions = claim
    }
    if (follow !== undefined && follow.path !== world.names.get('feed')) {
      // The key of the followed name is lost, so the operator ends the follow.
      await world.request(false, () => world.cluster.client().follows.end(follow.path))
      entry.handOver('follow')
    }
  }
}

/** A restore may publish what was public in the backup, even if it fails, and nothing else. */
function exposeSaved({ pins, owners, trees }: Backup): void {
  const claims = [
    ...[...pins].flatMap(([entry, saved]) => [...saved.claims.values()].map((claim) => [entry, claim] as const)),
    ...[...owners.values()].flatMap((owner) => [...owner.pins])
  ]
  for (const [entry, { privacy, extent }] of claims) if (privacy !== 'private') entry.expose(extent)
  for (const { roots, isPublic } of trees.flatMap((tree) => [tree, ...tree.candidates]))
    for (const root of isPublic ? roots : []) root.expose()
}

/** Whether the cluster certainly has no pins, no content of owners and no trees. */
const isEmpty = async ({ cluster, trees, entries }: World): Promise<boolean> =>
  trees.values().every(({ roots }) => roots.length === 0) &&
  !entries.some(({ mayBePinned, isOwned }) => mayBePinned || isOwned) &&
  (await cluster.pins()).length === 0

async function restore(world: World, chosen: Backup | undefined, args: Args): Promise<void> {
  const candidates = chosen ? [chosen] : defaultsOf(world)
  // No pin of a backup may expire during its restore.
  const saved = candidates.flatMap((it) => [...(it?.pins.values() ?? [])].flatMap(({ claims }) => [...claims.values()]))
  const lastMs = Math.max(...saved.map(({ expiresAtMs }) => expiresAtMs).filter((atMs) => atMs < Date.now() + 30_000))
  await until('the short expiries have passed', () => Date.now() > lastMs)
  await untilExpired(world, lastMs)
  // "A name whose key or label the cluster has is left as it is."
  const withNames = args.names && world.names.size === 0 && candidates.every((it) => it === undefined || it.names)
  const fresh = world.entries.filter(({ mayBePinned }) => !mayBePinned)
  const isFollowing = world.entries.some(({ claims }) => claims.has('follow'))
  // An empty cluster takes the names without an option.
  const isByDefault = withNames && (await isEmpty(world))
  const kinds = isByDefault ? ['--omit=tokens,shares'] : [...(withNames ? ['--include', 'names'] : []), '--omit=all']
  const words = [...(chosen ? ['--backup', chosen.id] : []), ...kinds]
  for (const backup of candidates) if (backup !== undefined) exposeSaved(backup)
  const startMs = Date.now()
  const { code, results, said } = await runBackup<Restored>(
    world,
    { at: args.at, hasNames: Boolean(withNames) },
    'restore',
    ...words
  )
  const [report] = results
  if (report === undefined && code === DAMAGED && candidates.some((it) => it?.isHarmed)) return
  const backup = world.backups.find(({ id }) => id === report?.backup)
  demand(candidates.includes(backup) && (backup !== undefined || code === 1 || code === 2), 'wrong-backup', said)
  if (report === undefined || backup === undefined) return

  const expiries = [...backup.pins.values()].flatMap(({ claims }) => [...claims.values()].map((it) => it.expiresAtMs))
  if (expiries.some((atMs) => atMs > startMs && atMs <= Date.now() + 1000))
    throw new Undecided('a pin of the backup has just expired')
  const mayLack = !backup.isComplete || backup.isHarmed
  // A shard or a part of an upload may be left from content that the model does not know.
  if (code === INCOMPLETE && !mayLack && backup.mayHaveLeftovers) throw new Undecided(said)
  const isTrue = code === DAMAGED ? world.isTargetHarmed : code === (report.failed.length > 0 ? INCOMPLETE : 0)
  demand(isTrue, 'backup-code', said)
  demand(mayLack || report.failed.length === 0, 'not-restored', said)
  world.mayHaveLeftovers ||= backup.mayHaveLeftovers || report.failed.length > 0

  const pins = await world.cluster.pins()
  // If the root was pinned already, also in one piece, the operators keep their claims on the restored shards for up to an hour after it.
  if (backup.pins.keys().some((entry) => !fresh.includes(entry)))
    for (const { cid } of pins.filter(({ type }) => type === 'shard-pin')) {
      const { claims } = await world.cluster.client().claims(cid)
      world.mayHaveLeftovers ||= claims.some(({ holder }) => holder === 'operators')
    }
  await restoreOwners(world, backup.owners, code === 0)
  const isFailed = ({ item }: Entry): boolean => code === DAMAGED || report.failed.some(({ cid }) => cid === item.cid)
  if (backup.trees.some(({ roots }) => roots.some(isFailed))) throw new Undecided(`a tree may be incomplete: ${said}`)
  await restoreTrees(world, backup.trees)
  for (const [entry, { claims, isWhole }] of backup.pins) {
    const { isProtected, expiresAtMs } = merge([...claims.values()])
    if (!isProtected && expiresAtMs <= startMs) continue
    const shown = pins.find(({ cid }) => cid === entry.item.cid)
    // Exit code 0 promises all content, whatever has happened to the backup.
    const saved = { claims, isWhole: code === 0 || (isWhole && !backup.isHarmed) }
    restorePin(world, entry, saved, shown)
  }
  if (withNames && backup.names) {
    for (const [label, path] of backup.names.names) world.names.set(label, path)
    world.feed = backup.names.feed
  }
  const [follow] = backup.lists.follows
  if (follow && !isFollowing && follow.path === world.names.get('feed') && follow.cid !== world.feed?.item.cid)
    throw new Undecided('the restored follow moves on to other content')
  const lists = await readLists(world)
  const message = `the backup has ${JSON.stringify(backup.lists)}, and the cluster has ${JSON.stringify(lists)}`
  demand(!withNames || code !== 0 || isDeepStrictEqual(lists, backup.lists), 'lists-not-restored', message)
  await restoreLists(world, backup, lists, fresh)
}

export const restoreOperations: Operations = {
  'restore-backup': {
    usesClaims: true,
    args: { at: PEER },
    options: { age: AGE, names: FLAG },
    async run(world, args) {
      const { cluster, backups } = world
      if (backups.length === 0 || !cluster.isWhole || cluster.takers.length === 0) return false
      const trees = backups.flatMap((backup) => backup.trees)
      if (!trees.every(({ owner }) => canChange(world, world.trees.get(owner) ?? new Tree(owner, 'soft')))) return false
      await restore(world, args.age === undefined ? undefined : backupOf(world, args.age), args)
      return true
    }
  }
}

/** Restores each unharmed backup by itself, and judges the result. Call it when the cluster is empty. */
export async function judgeBackups(world: World): Promise<void> {
  if (world.backups.length > 0) await checkListing(world)
  for (const backup of world.backups.filter(({ isHarmed, isEmpty }) => !isHarmed && !isEmpty)) {
    world.clear()
    forgetExposure(world)
    await restore(world, backup, { names: 'yes' })
    await judge(world)
    await judgeRemoval(world)
  }
}
