/** What a client adds to the relayed operations on owners and their claims. */

import type { OwnerClaims, OwnersApi } from '@quorate/ports'
import { inBatches, relay } from '../../client-role/relay.ts'
import { keepsContent, keptContentError } from '../../cluster/consensus/owner-errors.ts'
import { MAX_PINS_AT_ONCE } from '../../cluster/rpc/schemas.ts'
import { OWNERS_ARE_OFF } from '../../state/feature-levels.ts'
import type { ServerCalls } from '../feature.ts'
import { claimCalls, ownerCalls } from './calls.ts'
import { remoteChanges } from './followed-changes.ts'

const POLICY = { ifOff: OWNERS_ARE_OFF }

export function remoteOwners(client: ServerCalls): OwnersApi {
  const owners: OwnersApi = relay(ownerCalls, client, POLICY)
  const claims = relay(claimCalls, client, POLICY)
  return {
    ...owners,
    async remove(owner, call) {
      // Check the trash here, because a server of an older release would purge it without confirmation.
      if (call?.purgeTrash !== true) {
        for await (const page of claims.trashed(owner, { cids: [] }, call)) {
          const kept = page.find(keepsContent)
          if (kept !== undefined) throw keptContentError(owner, kept.pin.cid, 'trash')
        }
      }
      await owners.remove(owner, call)
    }
  }
}

export function remoteOwnerClaims(client: ServerCalls): OwnerClaims {
  const claims = relay(claimCalls, client, POLICY)
  return {
    ...claims,
    claim: (owner, all, call) => inBatches(all, MAX_PINS_AT_ONCE, (some) => claims.claim(owner, some, call)),
    changes: remoteChanges(client)
  }
}
