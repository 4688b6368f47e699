/** Compares the cluster with the model. */

import { inspect, isDeepStrictEqual } from 'node:util'
import { isPrivate } from '@quorate/client/api'
import { collect } from '../../packages/ipfs/test/blocks.ts'
import { readContent } from '../e2e/support/content.ts'
import type { ShownPin } from './cluster.ts'
import { holdersOf, type Pinset, pinnedAt, pinsOf, readCopies, readPinset } from './copies.ts'
import { untilExpired } from './expiry.ts'
import { type Block, sampleOf } from './items.ts'
import { checkLastVersions } from './last-versions.ts'
import { emptyMirror, judgeMirror } from './mirroring.ts'
import { ALL, type Entry, NOTHING, ROOT } from './model.ts'
import { checkOwners, checkOwnersStatus, removeOwners } from './owners.ts'
import type { Peer } from './peer.ts'
import { checkSuperseded, settleReplacements } from './replacements.ts'
import { judgeAsStranger } from './strangers.ts'
import { endTakedown } from './takedown.ts'
import { awaitGivingWay, checkTrees, emptyTrees } from './trees.ts'
import { checkClaims, checkTrash, checkWholeTrees } from './views.ts'
import { demand, Violation, type World } from './world.ts'

type Copies = (block: Block) => Peer[]

/** Ends all faults that can end, collects garbage everywhere, and checks each promise. */
export async function judge(world: World): Promise<void> {
  const { cluster } = world
  await cluster.mend()
  for (const peer of cluster.peers.filter(({ isDrained }) => isDrained)) {
    await world.eventually(() => cluster.client().peerUndrain(peer.daemon.id))
    peer.isDrained = false
  }
  await untilExpired(world)
  // The first reading reveals silent damage, so the peers get their chance to delete the wrong copy before it.
  // A copy stays while its new holders cannot get the content.
  if (world.isComplete)
    await world.eventually(async () => {
      for (const { cid, statuses } of await cluster.pins())
        demand(![...statuses.values()].some((it) => it?.startsWith('unpin')), 'stuck', `${cid} is being unpinned`)
    })
  await cluster.client().repoGc()
  await endTakedown(world)
  await awaitGivingWay(world)
  await settleReplacements(world)
  await world.eventually(async () => {
    const copiesOf = await readCopies(world, world.blocks, true)
    for (const entry of world.entries) checkContent(world, entry, copiesOf)
    for (const entry of world.entries) checkKeepers(world, entry, copiesOf)
    await checkLastVersions(world)
    const pinset = await readPinset(world)
    await checkReports(world, pinset, copiesOf)
    for (const entry of world.entries) checkPin(world, entry, pinset)
    for (const entry of world.entries) checkCopies(world, entry, pinset, copiesOf)
    for (const entry of world.entries) checkSuperseded(world, entry, copiesOf)
    checkSurplus(world, pinset)
    // So that sequences without owners also run on earlier releases.
    if (world.owners.size > 0) await checkOwners(world)
    await checkOwnersStatus(world)
    await checkTrees(world)
    await checkWholeTrees(world)
    for (const { item } of world.entries.filter(({ owed, pin }) => owed === ALL && pin.extent === ALL))
      for (const [path, content] of sampleOf(item.files))
        demand((await readContent(cluster.peers.at(-1)!.daemon, path)).equals(content), 'wrong-bytes', path)
  })
  // Each peer has read all its blocks.
  world.harmed.clear()
  await judgeMirror(world)
  await endExcuses(world)
  await judgeAsStranger(world)
}

/** Call it when the cluster has kept all its promises. An excuse stays only if its cause is still in the pinset. */
async function endExcuses(world: World): Promise<void> {
  const pins = await world.eventually(() => world.cluster.pins())
  const unknown = pins.filter(({ cid }) => !world.entries.some(({ item }) => item.cid === cid))
  world.mayHaveLeftovers &&= unknown.length > 0
  if (!world.hadFault || unknown.some(isOfUpload)) return
  world.hadFault = false
  world.recoveredAtMs = performance.now()
}

/** A peer that is killed during a write to a tree leaves the claim of that upload until it expires. */
const isOfUpload = ({ name }: { readonly name: string }): boolean => name === 'upload'

/** Whether owed content seems to have no pin, or no unharmed copy or holder. It is then judged at once, because a further `add` could hide the loss. */
export async function looksLost(world: World, pins?: readonly ShownPin[]): Promise<boolean> {
  const { cluster, entries } = world
  if (!cluster.isWhole || world.takedown !== undefined || entries.every(({ owed }) => owed === NOTHING)) return false
  const pinset = await world.eventually(() => readPinset(world, pins))
  const found = new Set<string>()
  for (const entry of entries)
    for (const block of sampleOf(entry.blocks(entry.owed))) {
      const isDue = entry.expiresAtMs <= Date.now()
      if (entry.pin.extent >= entry.owed && !isDue && pinsOf(pinset, entry, block).length === 0) return true
      const holders = holdersOf(pinset, entry, block)
      if (holders.length > 0 && holders.every((peer) => world.isHarmed(peer, [block]))) return true
      const unharmed = cluster.peers.filter((peer) => !world.isHarmed(peer, [block]))
      if (isDue || unharmed.length === 0 || found.has(block.key)) continue
      let isFound = false
      for (const peer of unharmed) isFound ||= await peer.has(block.cid)
      if (!isFound) return true
      found.add(block.key)
    }
  return false
}

/** Compares the pinset, the claims and the trash after a step, because a later step could hide a wrong change. @returns the pins, if it has read them */
export async function judgeClaims(world: World): Promise<ShownPin[] | undefined> {
  const { cluster, entries, takedown } = world
  // The model lets an expiry pass only before a step that depends on it.
  const expiresSoon = entries.some(({ expiresAtMs }) => expiresAtMs < Date.now() + 600_000)
  if (!cluster.isWhole || takedown !== undefined || expiresSoon) return undefined
  return await world.eventually(async () => {
    const pins = await cluster.pins()
    for (const entry of entries) checkPin(world, entry, pins)
    checkSurplus(world, pins)
    for (const entry of entries.filter(({ isOfTree }) => !isOfTree)) await checkClaims(world, entry)
    await checkTrash(world)
    return pins
  })
}

/** Checks only that the reports are true, which they must also be during a fault. */
export function judgeReports(world: World): Promise<void> {
  return world.eventually(async () => {
    const copiesOf = await readCopies(world, world.blocks)
    await checkReports(world, await readPinset(world), copiesOf)
  })
}

export function checkContent(world: World, entry: Entry, copiesOf: Copies, cause = 'gc'): void {
  const owed = [...entry.blocks(entry.owed), ...[...entry.parts].flatMap((number) => entry.part(number))]
  const lost = owed.filter((block) => copiesOf(block).length === 0)
  if (lost.length === 0) return
  const keeper = entry.awaiting > 0 ? 'superseded' : entry.inherited > 0 ? `inherited-by-${cause}` : 'kept'
  const kind = entry.pin.extent >= entry.owed ? 'lost' : `lost-${keeper}`
  // After a fault, a peer may still be looking for its blocks.
  const isFinal = !world.hadFault
  throw new Violation(kind, `no peer has ${lost.length} of ${owed.length} blocks of ${entry.item.name}`, isFinal)
}

function checkKeepers({ cluster, hadFault }: World, { item, keepers }: Entry, copiesOf: Copies): void {
  for (const peer of cluster.peers.filter(({ daemon }) => keepers.has(daemon.id)))
    if (!item.blocks.every((block) => copiesOf(block).includes(peer)))
      throw new Violation(
        'lost-kept',
        `${peer.daemon.name} has not kept its copy of the removed ${item.name}`,
        !hadFault
      )
}

function checkPin(world: World, entry: Entry, pinset: readonly ShownPin[]): void {
  const { name, cid } = entry.item
  const shown = pinset.find((pin) => pin.cid === cid)
  const { extent, isProtected } = entry.pin
  if (extent === NOTHING) return
  const holders = [...entry.claims.keys(), ...(entry.isOwned ? ['an owner or a tree'] : [])]
  demand(shown !== undefined, 'unpinned', `${name} has no pin, but is needed by: ${holders}`)
  demand(extent < ALL || shown.mode === 'recursive', 'weakened', `the pin of ${name} is direct`)
  demand(!isProtected || shown.protected === true, 'weakened', `the pin of ${name} is not protected`)
  // The trash of an owner is a pin that keeps its flag. `strangers.ts` checks that its content is withheld.
  const isInOwnersTrash = entry.holdings.values().some(({ removed }) => removed && removed.privacy !== 'private')
  demand(entry.open > NOTHING || isInOwnersTrash || isPrivate(shown), 'leaked', `the pin of ${name} is public`)
  demand(!entry.isPublished || !isPrivate(shown), 'not-public', `the pin of ${name} is private`)
  // The manual does not say which options a restore gives a pin that had several claims.
  if (world.backups.length === 0) checkOptions(entry, shown)
}

function checkCopies(world: World, entry: Entry, pinset: Pinset, copiesOf: Copies): void {
  const { name } = entry.item
  const { extent, copies } = entry.pin
  if (entry.owed < extent) return
  const wanted = Math.min(copies, world.cluster.peers.length)
  for (const block of entry.blocks(extent)) {
    const count = holdersOf(pinset, entry, block).filter((peer) => copiesOf(block).includes(peer)).length
    demand(count >= wanted, 'few-copies', `block ${block.cid} of ${name} has ${count} of ${wanted} copies`)
  }
}

/** A pin that only the operators have is neither stronger nor weaker than their last request. */
function checkOptions({ item, claims, pin, mayStay, isOwned, superseded }: Entry, shown: ShownPin): void {
  if (mayStay || isOwned || superseded || claims.size > 1 || !claims.has('operator')) return
  const { replicationFactorMin: min, expireAtMs = Infinity, mode, protected: isProtected = false } = shown
  const found = {
    extent: mode === 'direct' ? ROOT : ALL,
    copies: min < 0 ? Infinity : min,
    expiresAtMs: expireAtMs,
    isProtected,
    privacy: pin.privacy
  }
  demand(isDeepStrictEqual(found, pin), 'wrong-options', `${item.name} has ${inspect(found)}, and not ${inspect(pin)}`)
}

async function checkReports(world: World, pinset: Pinset, copiesOf: Copies): Promise<void> {
  const { cluster } = world
  const { peerMap } = await cluster.client().statusCount()
  for (const peer of cluster.peers) {
    const { name, id } = peer.daemon
    const claimed = pinset.filter((pin) => pinnedAt(pin).includes(peer))
    for (const { cid, blocks } of claimed) {
      const isWhole = blocks.every((block) => copiesOf(block).includes(peer))
      demand(isWhole, 'false-status', `${name} lacks blocks of ${cid}, but shows it as pinned`)
    }
    const count = peerMap[id]?.copies.pinned ?? 0
    // The copy of a superseded pin is in no list, but it is a copy.
    const unlisted = world.entries.filter(({ item, superseded }) => {
      const isWhole =
        superseded &&
        item.blocks
          .slice(0, superseded.claim.extent === ALL ? undefined : 1)
          .every((block) => copiesOf(block).includes(peer))
      return isWhole && !claimed.some(({ cid }) => cid === item.cid)
    })
    const copies = claimed.length + unlisted.length + Number(cluster.hasEmptyRoot)
    demand(count <= copies, 'false-count', `${name} counts ${count} copies, and has ${copies}`)
  }
  for (const { item, isDestroyed } of world.entries) {
    if (!isDestroyed || item.blocks.every((block) => copiesOf(block).length > 0)) continue
    const statuses = [...(pinset.find(({ cid }) => cid === item.cid)?.statuses.values() ?? [])]
    demand(!statuses.includes('sharded'), 'false-sharded', `${item.name} lacks blocks, but its status is sharded`)
    const { stdout } = await cluster.running[0]!.daemon.ctl('doctor')
    demand(
      !/^(?:ok|note) +pins/m.test(stdout),
      'false-doctor',
      `${item.name} lacks blocks, but doctor finds all pins ok`
    )
  }
}

function checkSurplus({ entries, mayHaveLeftovers, hadFault }: World, pinset: readonly ShownPin[]): void {
  const hasShardedRoot = pinset.some(({ type }) => type === 'meta-pin')
  for (const { cid, type, name, metadata } of pinset) {
    const entry = entries.find(({ item }) => item.cid === cid)
    // A replaced root is not listed while it waits for its successor.
    const isOfReplaced = entries.some((it) => it.superseded !== undefined && it.item.cid === metadata['shard-of'])
    const isInterrupted = hadFault && isOfUpload({ name })
    const isAllowed = entry
      ? entry.mayBePinned || entry.isOwned
      : mayHaveLeftovers || isInterrupted || (type === 'shard-pin' && (hasShardedRoot || isOfReplaced))
    demand(isAllowed, 'surplus', `nobody needs the ${type} ${entry?.item.name ?? `${cid} "${name}"`}`)
  }
}

/** Removes everything as an admin would, and checks that it is gone. So a cluster that keeps everything fails. */
export async function judgeRemoval(world: World): Promise<void> {
  const { cluster } = world
  const client = cluster.client()
  await emptyTrees(world)
  await removeOwners(world)
  for (const { cid, type, protected: isProtected } of await cluster.pins()) {
    if (type !== 'pin' && type !== 'meta-pin') continue
    if (isProtected) await world.request(true, () => client.unprotect(cid))
    await world.request(true, () => client.unpin(cid))
  }
  for (const label of world.names.keys()) await world.request(false, () => client.names.remove(label))
  await world.eventually(async () => {
    const pins = await readPinset(world)
    const surplus = pins.filter(({ type }) => !world.mayHaveLeftovers || type === 'pin' || type === 'meta-pin')
    demand(
      surplus.length === 0,
      'surplus',
      `after all removals, these stay: ${surplus.map(({ type, name }) => `${type} "${name}"`)}`
    )
    cluster.isUsedUp ||= pins.length > 0
    // A leftover excuses only its own blocks. If a shard's list is lost, the model cannot tell its blocks.
    if (pins.some(({ type, blocks }) => type === 'shard-pin' && blocks.length === 0)) return
    const excused = new Set(pins.flatMap(({ blocks }) => blocks.map(({ key }) => key)))
    const garbage = world.blocks.filter(({ key }) => !excused.has(key))
    await collect(client.purgePins({ all: true }))
    for (const { daemon } of world.withUnknownBlocks) await daemon.ctl('ipfs', 'gc', '--local', '--collect-unknown')
    if (cluster.mayKeepGarbage) await cluster.running[0]!.daemon.ctl('pin', 'unexplained', '--release', '--all')
    const errors = Object.values((await client.repoGc()).peerMap).map(({ error }) => error)
    const copiesOf = await readCopies(world, world.blocks)
    const keepers = new Set(garbage.flatMap((block) => copiesOf(block).map(({ daemon }) => daemon.name)))
    for (const { cid } of cluster.storing && !cluster.mayKeepGarbage ? sampleOf(garbage) : [])
      if (await cluster.storing!.has(cid)) keepers.add('the storing member')
    if (keepers.size === 0) return
    const kept = world.entries.flatMap(({ item: { name, blocks } }) => {
      const { length } = blocks.filter((block) => !excused.has(block.key) && copiesOf(block).length > 0)
      return length > 0 ? `${length} of ${blocks.length} blocks of ${name}` : []
    })
    const { copies } = await client.statusCount()
    const message = `after all removals, ${[...keepers]} keep ${kept.join(', ')}. ${errors.join(' ')} ${JSON.stringify(copies)}`
    throw new Violation('garbage', message)
  }, world.abandonedForMs)
  await emptyMirror(world)
}
