/** What a client adds to the relayed operations on owners and their claims. */

import type { OwnerClaims, OwnersApi } from '@quorate/ports'
import { inBatches, relay } from '../../client-role/relay.ts'
import { MAX_PINS_AT_ONCE } from '../../cluster/rpc/schemas.ts'
import type { ServerCalls } from '../feature.ts'
import { claimCalls, ownerCalls } from './calls.ts'
import { remoteChanges } from './followed-changes.ts'

export const remoteOwners = (client: ServerCalls): OwnersApi => relay(ownerCalls, client)

export function remoteOwnerClaims(client: ServerCalls): OwnerClaims {
  const claims = relay(claimCalls, client)
  return {
    ...claims,
    claim: (owner, all, call) => inBatches(all, MAX_PINS_AT_ONCE, (some) => claims.claim(owner, some, call)),
    changes: remoteChanges(client)
  }
}
