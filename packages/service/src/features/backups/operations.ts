/** The operations of the API through which a backup reads and restores the cluster. */

import { threadTurns } from '@quorate/base'
import { ApiError, type PeerIdString, type Pin } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { BackupApi } from '@quorate/ports'
import { ClusterBlocks, type ClusterBlocksComponents } from '../../content/blocks/cluster-blocks.ts'
import { isExpired } from '../../pins/requests/local-pins.ts'
import { type ChainComponents, chainOf } from '../../pins/status/shard-chain.ts'
import { restoreLine } from './absent-blocks.ts'
import { Extras, type ExtrasComponents } from './extras.ts'
import { ManyCopies, type ManyCopiesComponents } from './many-copies.ts'
import { type RestorePinsComponents, restorePins } from './restore-pins.ts'
import { findSaved, lineOf } from './saved-pins.ts'

/** The requests that may run at a time, because each holds megabytes. Documented in `docs/reference/http-api.md`. */
const LIMITS = { 'requests for blocks': 16, restores: 8 } as const

export type BackupOperationsComponents = ClusterBlocksComponents &
  ChainComponents &
  ExtrasComponents &
  ManyCopiesComponents &
  Omit<RestorePinsComponents, 'manyCopies' | 'self'> & {
    readonly connector: IpfsConnector
    /** @throws {ApiError} `read-only` if this peer must not change the cluster */
    readonly refuseFollower: () => void
  }

export function backupOperations(components: BackupOperationsComponents, self: PeerIdString): BackupApi {
  const { backupState, members, refuseFollower } = components
  const manyCopies = new ManyCopies(components, self)
  const parts = { ...components, self, manyCopies }
  const blocks = new ClusterBlocks(components, self)
  const extras = new Extras(components, self)
  const running = { 'requests for blocks': 0, restores: 0 }
  const begin = (kind: keyof typeof LIMITS): Disposable => {
    if (running[kind] >= LIMITS[kind])
      throw new ApiError('too-many-streams', `this peer is busy with ${LIMITS[kind]} ${kind}. Try again later`)
    running[kind]++
    return { [Symbol.dispose]: () => void running[kind]-- }
  }
  return {
    async pinset(signal) {
      const { records, ...rest } = await backupState.pinset(signal)
      async function* lines(): AsyncGenerator<readonly string[]> {
        for await (const page of threadTurns.pace(records())) yield page.map(lineOf)
      }
      return { ...rest, lines }
    },
    async *blocks(cids, signal, isPatient) {
      // It may not ask the others, so it would report their blocks as missing.
      if (members.list().some(({ id, storing }) => id === self && storing !== undefined))
        throw new ApiError(
          'forbidden',
          'this member only stores, and cannot read the whole cluster. Ask another member'
        )
      using _slot = begin('requests for blocks')
      yield* blocks.read(cids, signal, isPatient)
    },
    extra: (kind, signal) => extras[kind](signal),
    async stored(cids, signal, owners = []) {
      const asked = cids.map((cid, at) => ({ cid, owner: owners[at] }))
      const pins = (await findSaved(backupState, asked, signal)).map((pin) =>
        pin && !isExpired(pin) ? pin : undefined
      )
      const held = pins.filter((pin): pin is Pin => pin !== undefined && pin.type !== 'meta-pin')
      const exist = (await manyCopies.exist(held, signal)).values()
      const stored: boolean[] = []
      for (const pin of pins) {
        // Its shards are pins, for which the caller asks too.
        if (pin?.type === 'meta-pin') stored.push((await chainOf(pin, parts, { signal })).gap === undefined)
        else stored.push(pin !== undefined && exist.next().value === true)
      }
      return stored
    },
    async restore(read, query, signal) {
      refuseFollower()
      using _slot = begin('restores')
      return await restorePins(parts, await read(), query, signal)
    },
    async restoreExtra(kind, value, signal) {
      refuseFollower()
      return await extras[kind === 'tokens' ? 'restoreTokens' : 'restoreServices'](value, signal)
    },
    owners: (signal) => backupState.owners(signal),
    async restoreOwners(json, signal) {
      refuseFollower()
      return await backupState.restoreOwners(json, signal)
    },
    series: (signal) => backupState.series(signal),
    async restoreSeries(json, isPartial, signal) {
      refuseFollower()
      return await restoreLine({ backupState, blocks: blocks.read.bind(blocks) }, json, isPartial, signal)
    }
  }
}
