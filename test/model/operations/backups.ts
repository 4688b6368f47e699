/** Backups into one folder, their removal and their restore, and the disasters that they are for. */

import { existsSync } from 'node:fs'
import { readdir, rm, stat, truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import {
  type Backup,
  checkListing,
  chosenBy,
  DAMAGED,
  INCOMPLETE,
  identityOf,
  mustKeep,
  readLists,
  runBackup,
  targetOf
} from '../backups.ts'
import { UNFETCHABLE } from '../items.ts'
import type { Entry } from '../model.ts'
import { saveOwners } from '../owners.ts'
import { settleReplacements } from '../replacements.ts'
import type { Args } from '../script.ts'
import { isOwed } from '../trees.ts'
import { demand, type World } from '../world.ts'
import { FLAG, type Operations, PEER, WRITER } from './operation.ts'
import { pinOperations } from './pins.ts'
import { undoOperations } from './undo.ts'

/** A key for tests only. A password would slow each command down. */
const IDENTITY = 'AGE-SECRET-KEY-15L834HVZTKSAVYRNETQDGY8TTRP82LSZ6VVFNNRFDWG6AVWMHXDQ7XPUD3'

/** Backups by their age. 1 is the newest, and numbers wrap around. */
export const AGE = ['1', '2', '3']
export const backupOf = ({ backups }: World, age: string): Backup => backups.at(-1 - ((+age - 1) % backups.length))!

/** Cuts or deletes the largest file in a folder of the target. `how` is such as `blocks-half`. */
async function damageTarget(world: World, how: string): Promise<void> {
  const [kind = '', harm] = how.split('-')
  const folder = join(targetOf(world), kind)
  const paths = (await readdir(folder).catch(() => [])).map((name) => join(folder, name))
  const files = await Promise.all(paths.map(async (path) => ({ path, size: (await stat(path)).size })))
  const [file] = files.sort((one, other) => other.size - one.size)
  if (file === undefined) return
  await (harm === 'gone' ? rm(file.path) : truncate(file.path, harm === 'half' ? file.size >> 1 : 0))
  world.isTargetHarmed = true
  for (const backup of world.backups) backup.isHarmed = true
}

interface Created {
  readonly id: string
  readonly time: string
  readonly complete: boolean
  readonly pin_count: number
  readonly missing: readonly { readonly cid: string }[]
}

async function backUp(world: World, args: Args): Promise<boolean> {
  const { cluster, entries } = world
  const pinned = entries.filter(({ claims, superseded }) => claims.size > 0 || superseded)
  // The manual does not say which options a backup saves of a CID that is superseded and also pinned.
  const isOpen = ({ mayStay, superseded, pin }: Entry): boolean =>
    mayStay || (superseded !== undefined && (!superseded.isCertain || pin.extent > 0))
  const trees = [...world.trees.values()].filter(({ roots }) => roots.length > 0)
  if (!cluster.isWhole || entries.some(isOpen) || !trees.every(isOwed)) return false
  if (pinned.length === 0 && !entries.some(({ isOwned }) => isOwned) && world.backups.at(-1)?.isEmpty !== false)
    return false
  if (args.damage) await damageTarget(world, args.damage)
  if (args.names && !existsSync(targetOf(world))) await writeFile(identityOf(world), IDENTITY)
  const hasNames = args.names !== undefined && existsSync(identityOf(world))
  // An encrypted target gets the names without an option.
  const words = hasNames ? [] : ['--omit=names']
  const { code, results, said } = await runBackup<Created>(world, { at: args.at, hasNames }, 'create', ...words)
  const [made] = results
  demand(made !== undefined && code === (made.complete ? 0 : INCOMPLETE), 'backup-code', said)
  demand(made.complete || world.hadFault || world.mayHaveLeftovers || !world.isComplete, 'backup-code', said)
  demand(made.pin_count >= pinned.length + trees.filter(({ owner }) => !owner).length, 'backup-pins', said)
  // An earlier backup may supply what the cluster lacks. The restore at the end shows whether the promise is true.
  const pins = new Map(
    pinned.map((entry) => {
      const { item, owed, superseded } = entry
      const pin = superseded?.claim ?? entry.pin
      const claims = superseded ? new Map([['operator', pin] as const]) : entry.claims
      const isMissing = made.missing.some(({ cid }) => cid === item.cid)
      demand(isMissing || item.name !== UNFETCHABLE, 'false-backup', said)
      demand(!isMissing || owed < pin.extent || world.hadFault, 'backup-lacks', said)
      return [entry, { claims: new Map(claims), isWhole: made.complete || (!isMissing && owed >= pin.extent) }]
    })
  )
  world.backups.push({
    id: made.id,
    day: made.time.slice(0, 10),
    generation: cluster.generation,
    isComplete: made.complete,
    isEmpty: made.pin_count === 0,
    mayHaveLeftovers: world.mayHaveLeftovers,
    isHarmed: false,
    pins,
    owners: saveOwners(world),
    trees: trees.map((tree) => tree.saved()),
    lists: await readLists(world),
    names: hasNames ? { names: new Map(world.names), feed: world.feed } : undefined
  })
  return true
}

export const backupOperations: Operations = {
  /** `damage` happens to the target first. `names` applies if the first backup had it, because that encrypts the target. */
  backup: {
    usesClaims: true,
    args: { at: PEER },
    options: {
      ...WRITER,
      names: FLAG,
      damage: ['blocks-empty', 'blocks-half', 'blocks-gone', 'index-half', 'index-gone', 'pins-half', 'pins-gone']
    },
    run: backUp
  },

  prune: {
    args: { keep: ['last-1', 'last-1', 'last-2', 'daily-1'] },
    options: { remove: AGE },
    async run(world, { keep, remove }) {
      const { backups } = world
      if (backups.length < 2) return false
      const named = remove === undefined ? undefined : backupOf(world, remove)
      const words = [...(keep ? `--keep-${keep}`.split(/-(?=\d)/) : []), ...(named ? ['--remove', named.id] : [])]
      const { code, results, said } = await runBackup<{ removed: string[] }>(world, {}, 'prune', ...words)
      // "Prune removes nothing while it cannot tell what a kept backup needs."
      demand(code === 0 || (code === DAMAGED && world.isTargetHarmed), 'backup-code', said)
      world.backups = backups.filter(({ id }) => !results[0]?.removed.includes(id))
      for (const backup of keep ? mustKeep(keep, backups) : backups)
        demand(backup === named || world.backups.includes(backup), 'backup-pruned', `${backup.id} must stay: ${said}`)
      if (code === 0) {
        const plain = world.backups.filter(({ isComplete, isEmpty, isHarmed }) => isComplete && !isEmpty && !isHarmed)
        // The last backup with the keys of the names stays beside newer ones without them.
        const withKeys = chosenBy(
          'last-1',
          world.backups.filter(({ names }) => names !== undefined)
        )
        const chosen = keep === undefined ? plain : [...chosenBy(keep, plain), ...withKeys]
        const hasSurplus = plain.some((backup) => !chosen.includes(backup))
        demand(!hasSurplus && !world.backups.includes(named!), 'backup-surplus', said)
      }
      await checkListing(world)
      return true
    }
  },

  'pin-unfetchable': {
    usesClaims: true,
    async run(world) {
      return !(await world.entry(UNFETCHABLE)).mayBePinned && pinOperations.pin!.run(world, { item: UNFETCHABLE })
    }
  },

  /** What a stolen token can do. With `scheduled`, a backup follows. With `direct`, the content is collected, and only its first block is pinned again. */
  'rm-all': {
    usesClaims: true,
    options: { direct: FLAG, scheduled: FLAG },
    async run(world, { direct, scheduled }) {
      const items = world.entries
        .filter(({ claims, pin }) => claims.size > 0 && !pin.isProtected)
        .map(({ item }) => item)
      if (items.length === 0 || world.backups.length === 0) return false
      for (const { name } of items) await pinOperations.rm!.run(world, { item: name })
      await settleReplacements(world)
      if (scheduled) await backUp(world, {})
      if (direct === undefined) return true
      await undoOperations.purge!.run(world, { all: 'yes' })
      // The ID of a share is not the CID of its first block, so a direct pin of it keeps nothing.
      for (const { name } of items.filter(({ cid, blocks }) => cid === blocks[0]!.cid))
        await pinOperations.pin!.run(world, { item: name, direct })
      await world.cluster.client().repoGc()
      return true
    }
  },

  /** All machines are lost, and a new cluster starts with their settings. With `scheduled`, it makes a backup at once. */
  'lose-all': {
    isSlow: true,
    options: { scheduled: FLAG },
    async run(world, { scheduled }) {
      const { cluster } = world
      if (world.backups.length === 0) return false
      await Promise.all(cluster.peers.map(({ daemon }) => daemon.stop('SIGKILL')))
      await cluster.rebuildServers()
      world.clear()
      await cluster.start()
      if (scheduled) await backUp(world, {})
      return true
    }
  }
}
