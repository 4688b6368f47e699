/** Adding, pinning, protecting and removing. */

import { errorCode } from '@quorate/base'
import {
  type AddedOutput,
  type AddOptions,
  type AddSource,
  defaultPinOptions,
  encodeFrames,
  type QuorateClient
} from '@quorate/client'
import { CID } from 'multiformats/cid'
import { archive, collect } from '../../../packages/ipfs/test/blocks.ts'
import { claimOfUpload, hasLostShard, holdersToKeep, isObtainable, untilStored, watchUpload } from '../copies.ts'
import type { Block } from '../items.ts'
import { ALL, type Entry, NOTHING, ONE_COPY } from '../model.ts'
import type { Args } from '../script.ts'
import { privacyOfPin } from '../strangers.ts'
import { demand, demandNow, type World } from '../world.ts'
import {
  COPIES,
  FLAG,
  FULL,
  ITEM,
  lacksPeers,
  type Operations,
  PEER,
  PIN_OPTIONS,
  PRIVACY,
  pinOptions,
  UNDER_GC
} from './operation.ts'
import { checkTrashed } from './undo.ts'

export const car = ({ item }: Entry, blocks: readonly Block[]): AddSource[] => [
  { path: 'file.car', content: archive([item.cid], blocks) }
]

export async function upload(client: QuorateClient, entry: Entry, options: Partial<AddOptions>): Promise<AddedOutput> {
  const { sources, encoding, blocks, cid } = entry.item
  if (!options.private) entry.expose()
  const isCar = options.format === 'car'
  // As `quorate-ctl add` does, ask for the root even if copies are missing. Its `shortfall` is checked instead.
  const asked = { ...options, allowFewerCopies: true }
  const added = await collect(
    isCar ? client.add(car(entry, blocks), asked) : client.add(sources, { ...encoding, ...asked })
  )
  demand(added.at(-1)?.cid === cid, 'wrong-cid', `${entry.item.name} was added as ${added.at(-1)?.cid}`)
  return added.at(-1)!
}

/** Uploads as `quorate-ctl add` does. The second part repeats the end of the first, as after a broken connection. */
export async function uploadInParts(
  client: QuorateClient,
  entry: Entry,
  options: Partial<AddOptions>,
  isCancelled = false
): Promise<AddedOutput | undefined> {
  const { item } = entry
  if (!options.private) entry.expose()
  const frames = item.blocks.toReversed().map(({ cid, bytes }) => ({ cid: CID.parse(cid).bytes, bytes }))
  const [pin, from] = [{ ...defaultPinOptions, ...options }, frames.length >> 1]
  const { id } = await client.uploads.begin({
    pin,
    local: options.local === true,
    noPin: false,
    allowFewerCopies: true,
    defaultName: undefined
  })
  try {
    await client.uploads.send({ id, from: 0 }, encodeFrames(frames.slice(0, from + 1)))
    const { root } = await client.uploads.send(
      { id, from, root: isCancelled ? undefined : item.cid },
      encodeFrames(frames.slice(from))
    )
    demand(isCancelled || root?.cid === item.cid, 'wrong-cid', `${item.name} was added as ${root?.cid}`)
    return root
  } catch (error) {
    // The peer has restarted.
    if (errorCode(error) === 'upload-not-found') return await uploadInParts(client, entry, options, isCancelled)
    throw error
  } finally {
    await client.uploads.cancel(id).catch(() => undefined)
  }
}

/** Sends a request about a pin that does not exist, which must be refused. @returns false if the pin may exist */
async function sendInVain(world: World, entry: Entry, args: Args, send: () => Promise<unknown>): Promise<boolean> {
  // A caller that has repeated its request after a fault takes the refusal for a success.
  if (args.amid !== undefined || !world.cluster.isWhole) return false
  if (entry.mayBePinned || entry.isOwned || entry.superseded !== undefined) return false
  if ((await world.cluster.pins()).some(({ cid }) => cid === entry.item.cid)) return false
  const answer = await world.request(true, () => send().then(() => true))
  demandNow(answer === undefined, 'not-refused', `${entry.item.name} has no pin, and a change of it was accepted`)
  return true
}

export const pinOperations: Operations = {
  add: {
    usesClaims: true,
    args: { item: ITEM, at: PEER },
    options: {
      ...PIN_OPTIONS,
      as: ['private'],
      shard: FLAG,
      car: FLAG,
      parted: FLAG,
      local: FLAG,
      'if-new': FLAG,
      ...UNDER_GC,
      ...FULL
    },
    async run(world, args) {
      const entry = await world.entry(args.item)
      // Adding again repairs content and strengthens options, which would hide many faults if it were frequent.
      if (args['if-new'] && entry.mayBePinned && entry.owed === ALL) return false
      const { options, claim } = pinOptions(world, args)
      const how: Partial<AddOptions> = {
        ...(args.shard && { shard: true, shardSizeBytes: 2 ** 20 }),
        ...(args.car && { format: 'car' }),
        local: args.local !== undefined
      }
      // Options may contradict the pin that exists. Content that an owner has in one piece stays so.
      // Any upload must repair a lost shard.
      const mayRefuse =
        (entry.mayBePinned && !(await hasLostShard(world, entry))) ||
        (args.shard !== undefined && (entry.isOwned || args.as === 'private')) ||
        lacksPeers(world, entry, claim)
      const sending = args.parted && !args.shard ? uploadInParts : upload
      const send = async () => (await sending(world.cluster.client(args.at), entry, { ...options, ...how }))!
      if (await world.request(mayRefuse, () => (world.isCollecting ? watchUpload(world, entry, send) : send()))) {
        entry.claimByUpload('operator', args.shard ? claim : await claimOfUpload(world, entry, claim))
        entry.store(ALL)
      } else world.mayHaveLeftovers ||= args.shard !== undefined
      return true
    }
  },

  'add-no-pin': {
    args: { item: ITEM, at: PEER },
    async run(world, args) {
      const entry = await world.entry(args.item)
      await world.request(true, () => upload(world.cluster.client(args.at), entry, { noPin: true }))
      return true
    }
  },

  /** A cancelled upload changes nothing: its new blocks become garbage, and blocks that other content needs stay. */
  'add-cancelled': {
    args: { item: ITEM, at: PEER },
    options: COPIES,
    async run(world, args) {
      const entry = await world.entry(args.item)
      const { options } = pinOptions(world, args)
      await world.request(true, () => uploadInParts(world.cluster.client(args.at), entry, options, true))
      return true
    }
  },

  'add-part': {
    usesClaims: true,
    args: { item: ITEM, at: PEER, part: ['1', '2', '3'] },
    options: COPIES,
    async run(world, args) {
      const entry = await world.entry(args.item)
      const number = Number(args.part ?? 1)
      if (entry.item.blocks.length < 3 || !world.cluster.isWhole) return false
      const { options, claim } = pinOptions(world, args)
      const client = world.cluster.client(args.at)
      const send = () =>
        collect(client.add(car(entry, entry.part(number)), { ...options, format: 'car', allowFewerCopies: true }))
      world.mayHaveLeftovers = true
      entry.expose()
      if (!(await world.request(entry.mayBePinned || lacksPeers(world, entry, claim), send))) return true
      const parts = new Set([...entry.parts, number])
      entry.claimByUpload('operator', claim)
      if (parts.size === 3) entry.store(ALL)
      else for (const part of parts) entry.parts.add(part)
      return true
    }
  },

  pin: {
    usesClaims: true,
    args: { item: ITEM, at: PEER },
    options: { ...PIN_OPTIONS, ...PRIVACY, direct: FLAG, ...UNDER_GC },
    async run(world, args) {
      const entry = await world.entry(args.item)
      const { options, claim } = pinOptions(world, args)
      const isThere = await isObtainable(world, entry, claim.extent)
      const mayRefuse = entry.mayBePinned || lacksPeers(world, entry, claim)
      const privacy = privacyOfPin(world, entry, claim.extent, entry.claims.get('operator'), args.as)
      if (!(await world.request(mayRefuse, () => world.cluster.client(args.at).pin(entry.item.cid, options))))
        return true
      const wasOwed = entry.owed >= entry.pin.extent
      entry.claim('operator', { ...claim, privacy })
      if (isThere && (wasOwed || claim.extent === ALL)) await untilStored(world, entry)
      return true
    }
  },

  /** Two peers change different options of one pin at the same time. Both changes must take effect. */
  'pin-merge': {
    usesClaims: true,
    args: { item: ITEM, at: PEER, and: PEER },
    async run(world, args) {
      const entry = await world.entry(args.item)
      const own = entry.claims.get('operator')
      // Only a pin that is sure to exist until both requests have arrived has options to keep.
      if (own?.extent !== ALL || own.expiresAtMs < Date.now() + 600_000 || lacksPeers(world, entry, own)) return false
      const { cid } = entry.item
      const { options, claim } = pinOptions(world, { expire: 'late' })
      const metadata = { merged: String(claim.expiresAtMs) }
      const send = (peer: string | undefined, given: typeof options) =>
        world.cluster.client(peer).pin(cid, given, { merge: true })
      const [expiring, marking] = await Promise.all([
        world.request(true, () => send(args.at, options)),
        world.request(true, () => send(args.and, { metadata }))
      ])
      if (expiring === undefined) return true
      entry.claim('operator', { ...own, expiresAtMs: claim.expiresAtMs })
      if (marking === undefined) return true
      const { claims } = await world.eventually(() => world.cluster.client().claims(cid))
      const pin = claims.find(({ holder }) => holder === 'operators')?.pin
      const hasBoth = pin?.expireAtMs === claim.expiresAtMs && pin.metadata.merged === metadata.merged
      demand(hasBoth, 'error', `${entry.item.name} has lost one of two concurrent changes`)
      return true
    }
  },

  'pin-import': {
    usesClaims: true,
    args: { at: PEER },
    options: { copies: COPIES.copies, expire: PIN_OPTIONS.expire, mark: PIN_OPTIONS.mark, merge: FLAG },
    async run(world, args) {
      const entries = world.entries.filter(({ isOfTree }) => !isOfTree)
      if (entries.length === 0) return false
      const { options, claim } = pinOptions(world, args)
      const areThere = await Promise.all(entries.map((entry) => isObtainable(world, entry, ALL)))
      const privacies = entries.map((entry) => privacyOfPin(world, entry, ALL, entry.claims.get('operator')))
      const lines = entries.map(({ item }) => ({ ...options, cid: item.cid }))
      const client = world.cluster.client(args.at)
      const answers = await world.request(false, () => collect(client.pinMany(lines, { merge: !!args.merge })))
      for (const [at, entry] of entries.entries()) {
        if (answers?.[at]?.error) continue
        const own = entry.claims.get('operator')
        if (!entry.mayBePinned || (!args.merge && Object.keys(options).length > 0))
          entry.claim('operator', { ...claim, privacy: privacies[at] })
        else if (own === undefined) entry.mayStay = true
        else {
          const { copies } = args.copies ? claim : own
          entry.claim('operator', { ...own, copies, expiresAtMs: (args.expire ? claim : own).expiresAtMs })
        }
        if (areThere[at]) await untilStored(world, entry)
      }
      return true
    }
  },

  protect: {
    usesClaims: true,
    args: { item: ITEM, at: PEER },
    async run(world, args) {
      const entry = await world.entry(args.item)
      const send = () => world.cluster.client(args.at).protect(entry.item.cid)
      if (entry.claims.size === 0) return await sendInVain(world, entry, args, send)
      if (entry.pin.isProtected) return false
      await world.request(false, send)
      const own = entry.claims.get('operator')
      entry.claim(own ? 'operator' : 'protection', { ...(own ?? ONE_COPY), isProtected: true })
      return true
    }
  },

  unprotect: {
    args: { item: ITEM, at: PEER },
    async run(world, args) {
      const entry = await world.entry(args.item)
      const send = () => world.cluster.client(args.at).unprotect(entry.item.cid)
      if (!entry.pin.isProtected) return await sendInVain(world, entry, args, send)
      await world.request(false, send)
      const own = entry.claims.get('operator')
      if (own === undefined) entry.mayStay = true
      else entry.claims.set('operator', { ...own, isProtected: false })
      entry.release('protection')
      return true
    }
  },

  rm: {
    usesClaims: true,
    args: { item: ITEM, at: PEER },
    options: FULL,
    async run(world, args) {
      const entry = await world.entry(args.item)
      const send = () => world.cluster.client(args.at).unpin(entry.item.cid)
      if (entry.claims.size === 0) {
        if ((!entry.isOwned && entry.superseded === undefined) || entry.mayStay)
          return await sendInVain(world, entry, args, send)
        // The operators cannot end the claim of an owner, or a superseded one.
        await world.request(true, send)
        return true
      }
      const { isProtected } = entry.pin
      const wasDirect = entry.pin.extent < ALL
      const holders = await holdersToKeep(world, entry)
      const removed = await world.request(isProtected, send)
      demand(!(isProtected && removed), 'weakened', `the protected pin of ${entry.item.name} was removed`)
      if (isProtected) return true
      if (entry.mayStay && entry.exposed > NOTHING) entry.doubtPrivacy()
      entry.mayStay = false
      entry.doubtSuperseded()
      entry.release(...entry.claims.keys())
      if (entry.kept === ALL) for (const { daemon } of holders) entry.keepers.add(daemon.id)
      if (wasDirect) await checkTrashed(world, entry)
      return true
    }
  },

  /** Whatever the answer is, the roots must not suffer. */
  'touch-shard': {
    args: { shard: ['1', '2', '3', '4'], at: PEER },
    options: { rm: FLAG, direct: FLAG, expire: ['soon'], copies: ['1'] },
    async run(world, args) {
      const shards = (await world.cluster.pins()).filter(({ type }) => type === 'shard-pin')
      const cid = shards[Number(args.shard ?? 1) % shards.length]?.cid
      if (cid === undefined) return false
      const client = world.cluster.client(args.at)
      const { options } = pinOptions(world, args)
      if (await world.request(true, () => (args.rm ? client.unpin(cid) : client.pin(cid, options))))
        world.mayHaveLeftovers = true
      return true
    }
  }
}
