/** Implements `MirrorsApi` on a server, and answers the corresponding RPC calls of other peers. */

import type { PeerIdString } from '@quorate/client/api'
import type { MirrorsApi } from '@quorate/ports'
import { answer } from '../../../client-role/relay.ts'
import type { FoundingIdRecorder } from '../../../cluster/consensus/founding-id.ts'
import type { RaftConsensus } from '../../../cluster/consensus/raft-consensus.ts'
import type { PeerRpc } from '../../../cluster/rpc/peer-rpc.ts'
import { mirrorMethods } from '../calls.ts'
import type { Mirrors } from './mirrors.ts'

export interface MirrorsApiComponents {
  readonly rpc: Pick<PeerRpc, 'call' | 'handle' | 'handleStream'>
  readonly consensus: Pick<RaftConsensus, 'withLeader'>
  readonly founding: Pick<FoundingIdRecorder, 'confirmed'>
  readonly mirrors: Pick<Mirrors, 'decide'>
}

export function createMirrorsApi(
  { rpc, consensus, founding, mirrors }: MirrorsApiComponents,
  { id, clusterId }: { readonly id: PeerIdString; readonly clusterId: string }
): MirrorsApi {
  const api: MirrorsApi = {
    async identity(options = {}) {
      const found = await consensus.withLeader('read the IDs of the cluster', options, (_leader, signal) =>
        founding.confirmed({ signal })
      )
      return { clusterId, ...(found && { founding: found }) }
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
