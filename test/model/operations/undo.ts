/** The trash. */

import type { Pin } from '@quorate/client'
import { collect } from '../../../packages/ipfs/test/blocks.ts'
import { isObtainable, untilStored } from '../copies.ts'
import { ALL, commonPrivacy, type Entry, ROOT } from '../model.ts'
import { allowShardsToStay } from '../owners.ts'
import { demand, demandNow, type World } from '../world.ts'
import { FLAG, FULL, ITEM, lacksPeers, type Operations, PEER, UNDER_GC } from './operation.ts'

function checkEntry({ item, kept, isInTrash }: Entry, { mode }: Pin): void {
  demandNow(
    mode !== 'direct' || kept < ALL || !isInTrash,
    'weakened',
    `the trash has ${item.name} only as a direct pin`
  )
}

/** Call it after a removal. The entry of the trash must bring back all that is kept. */
export async function checkTrashed(world: World, entry: Entry): Promise<void> {
  if (!entry.isInTrash || entry.kept < ALL) return
  const [removed] = await world.eventually(() =>
    world.cluster.pins().then(() => collect(world.cluster.client().removedPins({ cids: [entry.item.cid] })))
  )
  if (removed !== undefined) checkEntry(entry, removed.pin)
}

export const undoOperations: Operations = {
  restore: {
    usesClaims: true,
    args: { item: ITEM, at: PEER },
    options: UNDER_GC,
    async run(world, args) {
      const entry = await world.entry(args.item)
      const { name, cid } = entry.item
      const client = world.cluster.client(args.at)
      await world.cluster.pins()
      const [removed] = await collect(client.removedPins({ cids: [cid] }))
      demand(removed !== undefined || !entry.isInTrash, 'not-in-trash', `${name} was removed`)
      if (removed === undefined) {
        if (entry.mayBePinned) return false
        const [outcome] = (await world.request(false, () => collect(client.restorePins({ cids: [cid] })))) ?? []
        demand(Boolean(outcome?.error), 'not-refused', `${name} was restored, although it is not in the trash`)
        return true
      }
      const { mode, replicationFactorMin: min, expireAtMs = Infinity } = removed.pin
      const extent = mode === 'direct' ? ROOT : ALL
      checkEntry(entry, removed.pin)
      const privacy = entry.trashed && commonPrivacy(entry.trashed, entry.claims.get('operator'))
      if (privacy !== 'private') entry.expose(extent)
      const claim = { extent, copies: min < 0 ? Infinity : min, expiresAtMs: expireAtMs, isProtected: false, privacy }
      const isThere = await isObtainable(world, entry, extent)
      const [outcome] = (await world.request(false, () => collect(client.restorePins({ cids: [cid] })))) ?? []
      if (outcome?.error !== '') {
        const mayRefuse = entry.mayBePinned || entry.owed < extent || lacksPeers(world, entry, claim)
        demand(mayRefuse, 'refused', `${name} was not restored: ${outcome?.error}`)
        return true
      }
      const isFound = outcome.content === 'present' || !isThere || entry.owed < extent || world.hadFault
      demandNow(isFound, 'false-report', `the content of ${name} is kept, and is reported as ${outcome.content}`)
      demandNow(!outcome.hadExpired || expireAtMs < Date.now() + 60_000, 'false-report', `${name} has not expired`)
      await allowShardsToStay(world)
      entry.claim('operator', outcome.hadExpired ? { ...claim, expiresAtMs: Infinity } : claim)
      if (isThere && outcome.content === 'present' && extent === entry.pin.extent) await untilStored(world, entry)
      return true
    }
  },

  purge: {
    usesClaims: true,
    args: { item: ITEM, at: PEER },
    options: { all: FLAG, ...FULL },
    async run(world, args) {
      const entries = args.all ? world.entries : [await world.entry(args.item)]
      const selection = args.all ? { all: true } : { cids: entries.map(({ item }) => item.cid) }
      const client = world.cluster.client(args.at)
      await world.request(false, () => collect(client.purgePins(selection)))
      // An expiry or the end of a replacement can make a new entry at any time.
      const isStill = world.entries.every((it) => it.expiresAtMs === Infinity && it.superseded === undefined)
      const left = isStill ? await world.eventually(() => collect(client.removedPins(selection))) : []
      demandNow(left.length === 0, 'surplus', `the trash still has ${left.map(({ pin }) => pin.cid)}`)
      for (const entry of entries) entry.purge()
      return true
    }
  }
}
