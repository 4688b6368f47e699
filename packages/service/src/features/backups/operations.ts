/** Implements the API operations through which a backup reads the cluster and a restore writes to it. */

import { threadTurns } from '@quorate/base'
import { ApiError, type Pin, strictestRules } from '@quorate/client/api'
import type { BackupApi, BackupState, RefusedUpload } from '@quorate/ports'
import { guardWrites } from '../../api/operations/guard-writes.ts'
import { ManyCopies } from '../../pins/copies/many-copies.ts'
import { isExpired } from '../../pins/requests/local-pins.ts'
import { chainOf } from '../../pins/status/shard-chain.ts'
import { restoreLine } from './absent-blocks.ts'
import { Extras } from './extras.ts'
import type { Peer } from './needs.ts'
import { restorePins } from './restore-pins.ts'
import { findSaved, lineOf } from './saved-pins.ts'

/**
 * Maximum number of concurrent restore requests, each of which buffers megabytes. Documented in
 * `docs/reference/api-backups.md`.
 */
const MAX_RESTORES = 8

export function backupOperations(peer: Peer, backupState: BackupState): BackupApi {
  const { refuseIfReadOnly } = peer
  const manyCopies = new ManyCopies(peer)
  const onRefused = (refusal: RefusedUpload): unknown => peer.features.hooks.onRefused(refusal)
  const parts = { ...peer, backupState, manyCopies, onRefused }
  const extras = new Extras(peer, backupState)
  let restoreCount = 0
  return {
    async pinset(signal) {
      const { records, ...rest } = await backupState.pinset({ signal })
      async function* lines(): AsyncGenerator<readonly string[]> {
        for await (const page of threadTurns.pace(records())) yield page.map(lineOf)
      }
      // Until the cluster has a policy, the file of this peer stands in for it.
      const { learned, obeyed, isDecided } = peer.policy
      return { ...rest, lines, policy: isDecided ? { ...obeyed, ...strictestRules(learned, {}) } : obeyed }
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
        return await restorePins({ ...parts, trees: peer.api.trees }, await read(), query, signal)
      } finally {
        restoreCount--
      }
    },
    async restoreExtra(kind, value, signal) {
      refuseIfReadOnly()
      return await extras[kind === 'tokens' ? 'restoreTokens' : 'restoreServices'](value, signal)
    },
    ...guardWrites(backupState, refuseIfReadOnly, {
      reads: ['owners', 'series'],
      writes: ['restoreOwners', 'preparePrivacy', 'publish']
    }),
    async restoreSeries(json, isPartial, { signal }) {
      refuseIfReadOnly()
      return await restoreLine(parts, json, isPartial, { signal })
    }
  }
}
