/** Implements `MirrorsApi` on a server, and answers the corresponding RPC calls of other peers. */

import type { MirrorsApi } from '@quorate/ports'
import { answer } from '../../../client-role/relay.ts'
import { mirrorMethods } from '../calls.ts'
import type { Peer, Server } from '../needs.ts'
import type { Mirrors } from './mirrors.ts'

export function createMirrorsApi(
  { id, clusterId, rpc }: Peer,
  { consensus, founding }: Server,
  mirrors: Mirrors
): MirrorsApi {
  const api: MirrorsApi = {
    async identity(options = {}) {
      const found = await consensus.withLeader('read the IDs of the cluster', options, (_leader, signal) =>
        founding.confirmed({ signal })
      )
      return { clusterId, founding: found }
    },
    decide: (from, decision, options = {}) =>
      consensus.withLeader(`${decision} the copies`, options, async (leader, signal) => {
        if (leader === id) await mirrors.decide(from, decision, { signal })
        else await rpc.call(leader, mirrorMethods.decide, { from, decision }, { signal })
      })
  }
  answer(mirrorMethods, api, rpc)
  return api
}
