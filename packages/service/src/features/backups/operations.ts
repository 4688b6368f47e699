/** Implements the API operations through which a backup reads the cluster and a restore writes to it. */

import { threadTurns } from '@quorate/base'
import { ApiError, type PeerIdString, type Pin } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { BackupApi, BlockReader, ClusterPeer } from '@quorate/ports'
import { ManyCopies, type ManyCopiesComponents } from '../../pins/copies/many-copies.ts'
import { isExpired } from '../../pins/requests/local-pins.ts'
import { type ChainComponents, chainOf } from '../../pins/status/shard-chain.ts'
import { restoreLine } from './absent-blocks.ts'
import { Extras, type ExtrasComponents } from './extras.ts'
import { type RestorePinsComponents, restorePins } from './restore-pins.ts'
import { findSaved, lineOf } from './saved-pins.ts'

/**
 * Maximum number of concurrent restore requests, each of which buffers megabytes. Documented in
 * `docs/reference/http-api.md`.
 */
const MAX_RESTORES = 8

export type BackupOperationsComponents = ChainComponents &
  ExtrasComponents &
  ManyCopiesComponents &
  Omit<RestorePinsComponents, 'manyCopies' | 'self' | 'trees'> & {
    /** The operations of the peer. They exist only after all features have opened. */
    readonly api: Pick<ClusterPeer, 'trees'>
    readonly connector: IpfsConnector
    readonly blocks: BlockReader
    /** @throws {ApiError} `read-only` if this peer must not change the cluster */
    readonly refuseIfReadOnly: () => void
  }

export function backupOperations(components: BackupOperationsComponents, self: PeerIdString): BackupApi {
  const { backupState, refuseIfReadOnly } = components
  const manyCopies = new ManyCopies(components)
  const parts = { ...components, self, manyCopies }
  const extras = new Extras(components, self)
  let restoreCount = 0
  return {
    async pinset(signal) {
      const { records, ...rest } = await backupState.pinset({ signal })
      async function* lines(): AsyncGenerator<readonly string[]> {
        for await (const page of threadTurns.pace(records())) yield page.map(lineOf)
      }
      return { ...rest, lines }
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
        // For sharded content, only the chain of shard pins is checked here. The shards are pins of their own, and the
        // caller asks about them separately.
        if (pin?.type === 'meta-pin') stored.push((await chainOf(pin, parts, { signal })).gap === undefined)
        else stored.push(pin !== undefined && exist.next().value === true)
      }
      return stored
    },
    async restore(read, query, signal) {
      refuseIfReadOnly()
      if (restoreCount >= MAX_RESTORES)
        throw new ApiError('too-many-streams', `this peer is busy with ${MAX_RESTORES} restores. Try again later`)
      restoreCount++
      try {
        return await restorePins({ ...parts, trees: components.api.trees }, await read(), query, signal)
      } finally {
        restoreCount--
      }
    },
    async restoreExtra(kind, value, signal) {
      refuseIfReadOnly()
      return await extras[kind === 'tokens' ? 'restoreTokens' : 'restoreServices'](value, signal)
    },
    owners: ({ signal }) => backupState.owners({ signal }),
    async restoreOwners(json, { signal }) {
      refuseIfReadOnly()
      return await backupState.restoreOwners(json, { signal })
    },
    series: ({ signal }) => backupState.series({ signal }),
    async restoreSeries(json, isPartial, { signal }) {
      refuseIfReadOnly()
      return await restoreLine(components, json, isPartial, { signal })
    }
  }
}
