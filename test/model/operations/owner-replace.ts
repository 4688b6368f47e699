/** An owner swaps one CID for another, through the IPFS proxy or the Pinning Service API. */

import { collect } from '../../../packages/ipfs/test/blocks.ts'
import { hasLostShard, readCopies, untilStored } from '../copies.ts'
import { checkContent } from '../judge.ts'
import { ALL, type Entry, ONE_COPY } from '../model.ts'
import { allowShardsToStay, usageOf } from '../owners.ts'
import { demand, demandNow } from '../world.ts'
import { FLAG, ITEM, type Operations, PEER } from './operation.ts'
import { type Acting, OWNER, ofOwner, setLimits } from './owners.ts'
import { upload } from './pins.ts'

/** The room that the option `tight` leaves in the quota. It is enough for a later version of `a`, but not for both in full. */
const SPARE_BYTES = 400_000

/** The size of the blocks of one item that another one lacks. */
const lackedBytes = (old: Entry, { item }: Entry): number =>
  old.item.blocks.reduce(
    (sum, { key, bytes }) => sum + (item.blocks.some((it) => it.key === key) ? 0 : bytes.length),
    0
  )

/** Whether the quota must refuse the replacement, or may. It judges the usage afterwards. */
function excess({ world, owner, entry }: Acting, old: Entry): { must: boolean; may: boolean } {
  const { quotaBytes } = world.owners.get(owner)!
  const [used, holding] = [usageOf(world, owner), old.holding(owner)]
  if (quotaBytes === 0) return { must: false, may: false }
  const added = entry.bytes(ALL) - entry.holding(owner).bytes - holding.bytes
  const keptBytes = holding.upload || holding.removed ? holding.bytes : lackedBytes(old, entry)
  const most = used.most - holding.bytes + keptBytes + entry.bytes(ALL)
  return { must: added > 0 && used.least + added > quotaBytes, may: most > quotaBytes }
}

/** Waits until the new pin is measured. A request that fails for the quota is removed. @returns the error, if it has failed */
async function untilMeasured({ world, client, entry }: Acting): Promise<string | undefined> {
  const { cid, name } = entry.item
  const error = await world.eventually(async () => {
    const [sized] = await collect(client.sizes.list({ cids: [cid] }))
    if (sized?.bytes !== undefined) return undefined
    const errors = Object.values((await client.status(cid)).peerMap).map((copy) => copy.error)
    const found = errors.find((text) => text.includes('quota'))
    demand(found !== undefined, 'not-fetched', `${name} is not measured, although it was there. ${errors}`)
    return found
  })
  if (error !== undefined) await client.unpin(cid)
  return error
}

/** While the new version cannot be fetched, the older one stays listed, and survives a collection. */
async function checkPending({ world, client, entry }: Acting, old: Entry): Promise<void> {
  await world.cluster.client().repoGc()
  const isListed = (await collect(client.allocations())).some(({ cid }) => cid === old.item.cid)
  const copiesOf = await readCopies(world, [...old.item.blocks, ...entry.item.blocks])
  if (entry.item.blocks.every((block) => copiesOf(block).length > 0)) return
  demandNow(isListed, 'released-early', `${old.item.name} is not listed, although ${entry.item.name} is incomplete`)
  checkContent(world, old, copiesOf)
}

export const ownerReplaceOperations: Operations = {
  /** With `late`, the new content arrives after the request. With `tight`, the quota is first lowered to a little more than the usage. */
  'owner-replace': ofOwner(
    { args: { owner: OWNER, item: ITEM, at: PEER, via: ['proxy', 'service'] }, options: { tight: FLAG, late: FLAG } },
    async (acting, args) => {
      const { world, owner, entry } = acting
      const { cluster } = world
      const old = world.entries.find(({ holdings }) => holdings.get(owner)?.pin?.extent === ALL)
      const isHealthy = cluster.isWhole && cluster.takers.length === cluster.peers.length && world.harmed.size === 0
      if (old === undefined || old.owed < ALL || entry.holding(owner).pins > 0 || !isHealthy) return false
      const { copies } = old.holding(owner).pin!
      const { maxCopies, maxPins } = world.owners.get(owner)!
      // A limit that was lowered afterwards may refuse what the older pin has.
      if (maxCopies > 0 || (maxPins > 0 && usageOf(world, owner).pins > maxPins)) return false
      if (copies !== Infinity && copies > cluster.peers.length) return false
      if (await hasLostShard(world, entry)) return false
      if (args.tight) await setLimits(world, { owner, quota: String(usageOf(world, owner).most + SPARE_BYTES) })
      const { must, may } = excess(acting, old)
      const { token } = (await world.request(false, () => cluster.client().tokenCreate({ role: 'pin', owner })))!
      const peer = cluster.peer(args.at)
      await world.eventually(async () =>
        demand((await peer.proxy('pin/ls', token)).isOk, 'error', 'the token is unknown')
      )
      await allowShardsToStay(world)

      const supply = () => world.request(false, () => upload(cluster.client(args.at), entry, { noPin: true }))
      const isLate = args.late !== undefined && args.via === 'service'
      if (!isLate) await supply()
      const [from, { cid, name }] = [old.item.cid, entry.item]
      const { isOk, text } = await (args.via === 'service'
        ? peer.replaceRequest(from, { cid, name: owner }, token)
        : peer.proxy(`pin/update?arg=${from}&arg=${cid}`, token))
      if (isOk && isLate) {
        await checkPending(acting, old)
        await supply()
      }
      const error = isOk ? await untilMeasured(acting) : text
      if (error !== undefined) {
        demandNow(may && /quota/.test(error), 'refused', `${name} fits in the place of ${old.item.name}: ${error}`)
        return true
      }
      demandNow(!must, 'over-limit', `${owner} has got ${name}`)
      // The manual does not say that the Pinning Service API copies the options of an owner's request.
      entry.claimFor(owner, 'pin', { ...ONE_COPY, copies: args.via === 'service' ? 1 : copies })
      await untilStored(world, entry)
      await world.eventually(async () => {
        await cluster.pins()
        const { claims } = await cluster.client().claims(from)
        const isKept = claims.some(({ holder, id }) => holder === 'owner-superseded' && id === owner)
        demand(!isKept, 'surplus', `${old.item.name} is still superseded, although ${name} has its copies`)
      })
      old.changeFor(owner, (holding) => holding.replaceBy(entry.holding(owner), lackedBytes(old, entry)))
      world.replaced.add(old)
      return true
    }
  )
}
