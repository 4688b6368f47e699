/** Compares what each owner sees and uses with the model, and takes owners through a backup. */

import { isDeepStrictEqual } from 'node:util'
import type { OwnerLimits, Pin } from '@quorate/client'
import { collect } from '../../packages/ipfs/test/blocks.ts'
import type { Holding } from './holding.ts'
import { UNFETCHABLE } from './items.ts'
import { ALL, type Claim, commonPrivacy, type Entry, ROOT } from './model.ts'
import { demand, type World } from './world.ts'

/** The manual does not say whether the block of an empty folder counts. */
const EMPTY_FOLDER_BYTES = 4

export interface SavedOwner {
  readonly limits: OwnerLimits
  readonly pins: ReadonlyMap<Entry, Claim>
}

/** The pins of an owner, and the least and the most bytes that may count for its quota. */
export function usageOf({ entries, trees }: World, owner: string): { pins: number; least: number; most: number } {
  const held = entries.flatMap(({ holdings }) => holdings.get(owner) ?? [])
  const sum = (of: (holding: Holding) => number): number => held.reduce((total, holding) => total + of(holding), 0)
  const ofTree = trees.get(owner)?.counted ?? { least: 0, most: 0 }
  return {
    pins: sum(({ pins }) => pins),
    least: sum(({ counted }) => counted.least) + ofTree.least,
    most: sum(({ counted }) => counted.most) + (ofTree.most && ofTree.most + EMPTY_FOLDER_BYTES)
  }
}

export const claimOf = ({ mode, replicationFactorMin: min }: Pin): Claim => ({
  extent: mode === 'direct' ? ROOT : ALL,
  copies: min < 0 ? Infinity : min,
  expiresAtMs: Infinity,
  isProtected: false
})

/** Each owner has exactly its own pins and trash, and its usage is the sum of their sizes. Call it after `Cluster.pins`. */
export async function checkOwners(world: World): Promise<void> {
  const { cluster, entries, owners } = world
  const shown = await collect(cluster.client().owners())
  const names = shown.map(({ name }) => name)
  demand(String(names) === String([...owners.keys()].sort()), 'owners', `the cluster has the owners ${names}`)
  const nameOf = (cid: string): string => entries.find(({ item }) => item.cid === cid)?.item.name ?? cid
  for (const { name: owner, pins, bytes, quotaBytes, maxPins, maxCopies, leftoverBytes = 0 } of shown) {
    const client = cluster.client(undefined, owner)
    const held = entries.flatMap((entry) =>
      entry.holdings.has(owner) ? { entry, of: entry.holdings.get(owner)! } : []
    )
    const usage = usageOf(world, owner)
    const expected = {
      limits: owners.get(owner),
      usage: { pins: usage.pins, bytes: Math.min(Math.max(bytes, usage.least), usage.most) },
      pins: held
        .flatMap(({ entry, of }) => (of.pins ? `${entry.item.name} ${of.pin?.extent ?? ALL} ${owner}` : []))
        .sort(),
      trash: held.flatMap(({ entry, of }) => (of.listed ? `${entry.item.name} ${of.listed.extent}` : [])).sort()
    }
    const describe = (pin: Pin): string => `${nameOf(pin.cid)} ${claimOf(pin).extent}`
    const found = {
      limits: { quotaBytes, maxPins, maxCopies },
      usage: { pins, bytes },
      pins: (await collect(client.allocations())).map((pin) => `${describe(pin)} ${pin.name}`).sort(),
      trash: (await collect(client.removedPins({}))).map(({ pin }) => describe(pin)).sort()
    }
    const message = `${owner} has ${JSON.stringify(found)}, and not ${JSON.stringify(expected)}`
    demand(isDeepStrictEqual(found, expected), 'owner-differs', message)
    // The leftover of a pin that is pending again counts one byte.
    const room = quotaBytes === 0 || !cluster.isWhole ? Infinity : Math.max(1, quotaBytes - bytes)
    demand(leftoverBytes <= room, 'surplus', `the peers keep ${leftoverBytes} bytes that ${owner} has removed`)
  }
}

/** An owner is told of a copy of each pin that the cluster owes. */
export async function checkOwnersStatus({ cluster, entries }: World): Promise<void> {
  for (const { item, holdings, owed, pin } of entries)
    for (const [owner, holding] of holdings) {
      if (holding.pin === undefined || owed < pin.extent) continue
      const statuses = Object.values((await cluster.client(undefined, owner).status(item.cid)).peerMap).map(
        ({ status }) => status
      )
      demand(statuses.includes('pinned'), 'owner-status', `${owner} sees ${item.name} as ${statuses}`)
    }
}

/**
 * Shards may stay for an hour if an owner ends the last claim of their root, or has the root in one piece when they are restored. Call it before the
 * former, and after the latter.
 */
export async function allowShardsToStay(world: World): Promise<void> {
  if (!world.entries.some(({ isOwned }) => isOwned)) return
  const pins = await world.eventually(() => world.cluster.pins())
  world.mayHaveLeftovers ||= pins.some(({ type }) => type === 'shard-pin')
}

export async function removeOwners(world: World): Promise<void> {
  const { cluster } = world
  await allowShardsToStay(world)
  for (const owner of world.owners.keys()) {
    const client = cluster.client(undefined, owner)
    for (const { cid } of await collect(client.allocations())) await world.request(false, () => client.unpin(cid))
    await world.request(false, () => cluster.client().ownerRemove(owner, { purgeTrash: true }))
  }
  world.owners.clear()
}

export function saveOwners({ owners, entries }: World): ReadonlyMap<string, SavedOwner> {
  const pinsOf = (owner: string) =>
    new Map(
      entries.flatMap((entry) => [entry.holdings.get(owner)?.pin ?? []].flat().map((pin) => [entry, pin] as const))
    )
  return new Map([...owners].map(([owner, limits]) => [owner, { limits, pins: pinsOf(owner) }]))
}

/** Missing owners come back with their limits. @param isWhole - whether the restore has promised all pins with their content */
export async function restoreOwners(
  world: World,
  saved: ReadonlyMap<string, SavedOwner>,
  isWhole: boolean
): Promise<void> {
  for (const [owner, { limits, pins }] of saved) {
    if (!world.owners.has(owner)) world.owners.set(owner, limits)
    const shown = await collect(world.cluster.client(undefined, owner).allocations())
    for (const entry of world.entries) {
      const [claim, pin] = [pins.get(entry), shown.find(({ cid }) => cid === entry.item.cid)]
      const extent = pin === undefined ? 0 : claimOf(pin).extent
      demand(!isWhole || extent >= (claim?.extent ?? 0), 'not-restored', `${owner} lacks ${entry.item.name}`)
      if (pin !== undefined && entry.item.name === UNFETCHABLE) entry.holding(owner).isWaiting = true
      if (claim === undefined || pin === undefined) continue
      const own = entry.holding(owner).pin
      if (extent > (own?.extent ?? 0))
        entry.claimFor(owner, 'pin', { ...claimOf(pin), extent, privacy: commonPrivacy(claim, own) })
      if (isWhole && !world.cluster.peers.some((peer) => world.isHarmed(peer, entry.item.blocks)))
        entry.store(claim.extent)
    }
  }
  await allowShardsToStay(world)
}
