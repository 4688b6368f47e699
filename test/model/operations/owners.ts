/** Two owners, whose content the operators and the other owner may have too, and their limits. */

import { ApiError, type OwnerLimits, type PinOptions, type QuorateClient } from '@quorate/client'
import { collect } from '../../../packages/ipfs/test/blocks.ts'
import { afterMending, hasLostShard, isObtainable, untilStored } from '../copies.ts'
import { UNFETCHABLE } from '../items.ts'
import { ALL, type Claim, commonPrivacy, type Entry, merge, ONE_COPY, ROOT } from '../model.ts'
import { allowShardsToStay, checkOwners, claimOf, usageOf } from '../owners.ts'
import type { Args } from '../script.ts'
import { privacyOfPin } from '../strangers.ts'
import { awaitGivingWay } from '../trees.ts'
import { demand, demandNow, Violation, type World } from '../world.ts'
import { COPIES, FLAG, ITEM, type Operation, type Operations, PEER, PRIVACY, pinOptions } from './operation.ts'
import { upload } from './pins.ts'

export const OWNER = ['x', 'x', 'y']
/** In bytes, `a` has a little more than 1,000,000 and `ab` than 1,300,000. */
const LIMITS = {
  quota: ['0', '1000', '1100000', '1400000', '2400000'],
  'max-pins': ['0', '1', '2'],
  'max-copies': ['0', '1', '2']
}

const limitsOf = (args: Args, former?: OwnerLimits): OwnerLimits => ({
  quotaBytes: Number(args.quota ?? former?.quotaBytes ?? 0),
  maxPins: Number(args['max-pins'] ?? former?.maxPins ?? 0),
  maxCopies: Number(args['max-copies'] ?? former?.maxCopies ?? 0)
})

export interface Acting {
  readonly world: World
  readonly owner: string
  readonly client: QuorateClient
  readonly entry: Entry
}

/** An operation of an owner on an item. It creates the owner if that is missing, and compares all owners with the model afterwards. */
export function ofOwner(more: Partial<Operation>, run: (acting: Acting, args: Args) => Promise<boolean>): Operation {
  return {
    usesClaims: true,
    args: { owner: OWNER, item: ITEM, at: PEER },
    ...more,
    async run(world, args) {
      const { owner = 'x' } = args
      const isNew = !world.owners.has(owner)
      if (isNew) await setLimits(world, { owner })
      const acting = { world, owner, client: world.cluster.client(args.at, owner), entry: await world.entry(args.item) }
      if (!(await run(acting, args))) return isNew
      await world.eventually(() => world.cluster.pins().then(() => checkOwners(world)))
      return true
    }
  }
}

export async function setLimits(world: World, args: Args): Promise<boolean> {
  const { owner = 'x' } = args
  const former = world.owners.get(owner)
  const limits = limitsOf(args, former)
  const client = world.cluster.client(args.at)
  await world.request(false, () => (former ? client.ownerSet(owner, limits) : client.ownerCreate(owner, limits)))
  world.owners.set(owner, limits)
  await world.eventually(() => world.cluster.pins())
  await awaitGivingWay(world)
  return true
}

/** Whether the limits must refuse a claim, or may. Content that is sent or fetched again may count while it arrives. */
function excess({ world, owner, entry }: Acting, bytes: number, isPin: boolean): { must: boolean; may: boolean } {
  const { quotaBytes, maxPins } = world.owners.get(owner)!
  const [used, holding] = [usageOf(world, owner), entry.holding(owner)]
  const exceeds = (before: number, added: number): boolean => quotaBytes > 0 && added > 0 && before + added > quotaBytes
  const must =
    exceeds(used.least, bytes - holding.bytes) || (isPin && holding.pins === 0 && maxPins > 0 && used.pins >= maxPins)
  // A replaced version that is claimed again counts in full, also if the new claim is direct.
  return { must, may: must || exceeds(used.most, Math.max(bytes, holding.bytes - holding.counted.least)) }
}

/**
 * What is refused must not depend on other holders.
 *
 * @param privacy - the privacy that the claim must get
 * @returns whether it was accepted
 */
async function ask(
  acting: Acting,
  use: 'pin' | 'add' | 'upload',
  args: Args,
  privacy: Claim['privacy'],
  send: (options: Partial<PinOptions>) => Promise<unknown>
): Promise<boolean> {
  const { world, owner, entry } = acting
  const { cluster } = world
  const { options, claim: asked } = pinOptions(world, args)
  const { maxCopies } = world.owners.get(owner)!
  const claim: Claim = use === 'upload' ? ONE_COPY : maxCopies > 0 && !args.copies ? { ...asked, copies: 1 } : asked
  const { must, may } = excess(acting, entry.bytes(claim.extent), use !== 'upload')
  const isInvalid =
    (maxCopies > 0 && (options.replicationFactorMax ?? 0) > maxCopies) ||
    (use === 'pin' && claim.extent < (entry.holding(owner).pin?.extent ?? 0))
  const lacksPeers = !cluster.isWhole || (args.copies ? claim.copies : 1) > cluster.takers.length
  const isAccepted = await world.request(isInvalid || lacksPeers, () =>
    send({ ...options, name: owner }).then(
      (answer) => answer ?? true,
      (error: unknown) => {
        if (!(error instanceof ApiError && error.code === 'over-quota')) throw error
        demand(may, 'refused', `${entry.item.name} fits: ${error.message}`)
        return false
      }
    )
  )
  if (!isAccepted) return false
  if (must || isInvalid) throw new Violation('over-limit', `${owner} has got ${entry.item.name}`, true)
  // An upload never weakens the owner's pin.
  const own = use === 'add' ? entry.holding(owner).pin : undefined
  entry.claimFor(owner, use === 'upload' ? use : 'pin', {
    ...merge([own ?? claim, claim]),
    privacy: own ? own.privacy : privacy
  })
  return true
}

/** Pins by CID, and waits for the measurement. A pin that fails for the quota is removed. */
async function pinAndWait({ world, client, entry }: Acting, options: Partial<PinOptions>): Promise<void> {
  const { cid, name } = entry.item
  await client.pin(cid, options)
  const error = await world.eventually(async () => {
    const [sized] = await collect(client.sizes.list({ cids: [cid] }))
    if (sized?.bytes !== undefined) return undefined
    const errors = Object.values((await client.status(cid)).peerMap).map((copy) => copy.error)
    const found = errors.find((text) => text.includes('quota'))
    demand(found !== undefined, 'not-fetched', `${name} is not measured, although it was there. ${errors}`)
    return found
  })
  if (error === undefined) return
  await client.unpin(cid)
  throw new ApiError('over-quota', error)
}

async function release({ world, owner, entry }: Acting, how: 'rm' | 'expiry', end: () => Promise<unknown>) {
  await allowShardsToStay(world)
  await end()
  entry.changeFor(owner, (holding) => holding.release(how))
  return true
}

export const ownerOperations: Operations = {
  /** Also creates the owner. */
  'owner-set': { args: { owner: OWNER, at: PEER }, options: LIMITS, run: setLimits },

  'owner-rm': ofOwner(
    { args: { owner: OWNER, at: PEER }, options: { 'purge-trash': FLAG } },
    async ({ world, owner }, args) => {
      const { cluster, entries } = world
      const tree = world.trees.get(owner)
      // The manual does not say whether firm removed files alone keep an owner. The default history does not.
      if (tree?.outer !== undefined && tree.mayHave.firm && tree.root === undefined) return false
      await allowShardsToStay(world)
      const keepsContent = entries.some(({ holdings }) => holdings.get(owner)?.claims.length)
      const hasPins = usageOf(world, owner).pins > 0 || tree?.root !== undefined
      const isInUse = hasPins || (keepsContent && !args['purge-trash'])
      const options = { purgeTrash: args['purge-trash'] !== undefined, signal: AbortSignal.timeout(60_000) }
      const isRemoved = await world.request(false, () =>
        cluster
          .client(args.at)
          .ownerRemove(owner, options)
          .then(
            () => true,
            (error: unknown) =>
              error instanceof ApiError && error.code === 'owner-in-use' ? false : Promise.reject(error)
          )
      )
      const what = hasPins ? 'its pins or files' : 'the content of its trash or its uploads'
      demandNow(
        isRemoved === !isInUse,
        'owners',
        `${owner} ${isInUse ? `was removed with ${what}` : 'cannot be removed'}`
      )
      if (isInUse) return true
      world.owners.delete(owner)
      for (const entry of tree?.roots ?? []) entry.claimForTree(tree!, undefined)
      world.trees.delete(owner)
      for (const entry of world.entries) entry.changeFor(owner, () => entry.holdings.delete(owner))
      return true
    }
  ),

  'owner-add': ofOwner({ options: { copies: COPIES.copies, car: FLAG, 'no-pin': FLAG } }, async (acting, args) => {
    const { client, entry } = acting
    const noPin = args['no-pin'] !== undefined
    if (noPin && (await hasLostShard(acting.world, entry))) return false
    const how = { noPin, ...(args.car && { format: 'car' as const }) }
    const send = (options: Partial<PinOptions>) => upload(client, entry, { ...options, ...how })
    if (!(await ask(acting, noPin ? 'upload' : 'add', noPin ? {} : args, 'public', send))) return true
    // No peer is promised to have blocks without a pin when the answer comes.
    if (noPin) await untilStored(acting.world, entry)
    else entry.store(ALL)
    await afterMending(acting.world, entry)
    return true
  }),

  'owner-pin': ofOwner({ options: { copies: COPIES.copies, direct: FLAG, ...PRIVACY } }, async (acting, args) => {
    const { world, owner, entry } = acting
    // Otherwise the model could not know when the pin is measured. The removal of a failed pin would also end a direct one.
    if (!(await isObtainable(world, entry, ALL))) return false
    if (entry.holding(owner).pin !== undefined && excess(acting, entry.bytes(ALL), true).may) return false
    const privacy = privacyOfPin(world, entry, args.direct ? ROOT : ALL, entry.holding(owner).pin, args.as)
    if (await ask(acting, 'pin', args, privacy, (options) => pinAndWait(acting, options)))
      await untilStored(world, entry)
    return true
  }),

  'owner-pin-unfetchable': ofOwner({ isSlow: true, args: { owner: OWNER, item: [UNFETCHABLE] } }, async (acting) => {
    const { world, owner, client, entry } = acting
    if (entry.item.name !== UNFETCHABLE || entry.holding(owner).isWaiting || excess(acting, 0, true).must) return false
    await world.request(false, () => client.pin(entry.item.cid, { name: owner }))
    entry.holding(owner).isWaiting = true
    return true
  }),

  /** Also for content that only others have, which must stay. */
  'owner-unpin': ofOwner({}, async (acting) => {
    const { world, owner, client, entry } = acting
    const isOwn = entry.holding(owner).pins > 0
    if (!isOwn && entry.pin.extent === 0) return false
    return await release(acting, 'rm', async () => {
      const removed = await world.request(!isOwn, () => client.unpin(entry.item.cid))
      demand(isOwn || removed === undefined, 'owner-differs', `${owner} has removed a pin of another holder`)
    })
  }),

  'owner-expire': ofOwner({ isSlow: true }, async (acting) => {
    const { world, owner, client, entry } = acting
    const { cid, name } = entry.item
    if (entry.holding(owner).pin?.extent !== ALL || !world.cluster.isWhole) return false
    return await release(acting, 'expiry', async () => {
      await world.request(false, () => client.pin(cid, { name: owner, expireAtMs: Date.now() + 2500 }))
      await world.eventually(async () => {
        const isPinned = (await collect(client.allocations())).some((pin) => pin.cid === cid)
        demand(!isPinned, 'surplus', `${name} of ${owner} has expired, and is still pinned`)
      })
    })
  }),

  'owner-restore': ofOwner({}, async (acting) => {
    const { world, owner, client, entry } = acting
    const { cid, name } = entry.item
    const { listed } = entry.holding(owner)
    if (listed === undefined) return false
    const { cluster } = world
    const [removed] = await collect(client.removedPins({ cids: [cid] }))
    demand(removed !== undefined, 'not-in-trash', `${name} was removed by ${owner}`)
    const { copies } = claimOf(removed.pin)
    const isThere = await isObtainable(world, entry, listed.extent)
    const { must, may } = excess(acting, listed.bytes, true)
    // A replaced version counts in full again when it is restored.
    const grows = entry.holding(owner).counted.least < entry.holding(owner).bytes
    const isInDoubt = usageOf(world, owner).least < usageOf(world, owner).most
    const [outcome] = (await world.request(false, () => collect(client.restorePins({ cids: [cid] })))) ?? []
    if (outcome?.error !== '') {
      const lacksPeers = !cluster.isWhole || (copies === Infinity ? 1 : copies) > cluster.takers.length
      demand(
        must || (may && (grows || isInDoubt)) || lacksPeers || cluster.takers.length < cluster.peers.length,
        'refused',
        `${name} was not restored: ${outcome?.error}`
      )
      return true
    }
    demand(!must, 'over-limit', `${owner} has restored ${name}`)
    const isCapped = world.owners.get(owner)!.maxCopies > 0
    const privacy = commonPrivacy(listed, entry.holding(owner).pin)
    entry.claimFor(
      owner,
      'pin',
      { ...ONE_COPY, extent: listed.extent, copies: isCapped ? 1 : copies, privacy },
      listed.bytes
    )
    if (isThere && outcome.content === 'present' && listed.extent === entry.pin.extent) await untilStored(world, entry)
    return true
  }),

  'owner-purge': ofOwner({ options: { all: FLAG } }, async ({ world, owner, client, entry }, { all }) => {
    await allowShardsToStay(world)
    await world.request(false, () => collect(client.purgePins(all ? { all: true } : { cids: [entry.item.cid] })))
    for (const each of all ? world.entries : [entry]) each.changeFor(owner, (holding) => holding.purge())
    return true
  })
}
