/** Creates the versions of names and the follows of a server, with their worker. Called by `parts.ts`. */

import { copiesOf } from '../../api/versions.ts'
import { whenReady } from '../../client-role/answer-clients.ts'
import { answerSeries } from '../../client-role/remote-versions.ts'
import { FollowKeeper } from '../../names/follow/follow-keeper.ts'
import { LocalFollows } from '../../names/follow/local-follows.ts'
import { LocalVersions } from '../../names/versions/local-versions.ts'
import { SeriesWriter } from '../../names/versions/series-writer.ts'
import type { SeriesParts } from '../../ports.ts'
import type { PeerRpc } from '../../rpc/peer-rpc.ts'
import type { ResolvingIpfsNode } from '../shared/names.ts'
import type { Peer } from '../shared/peer.ts'
import type { ReplicatedState } from './replicated-state.ts'

export function createSeries(
  { stored, consensus, pins, shards, members, raft, ownNames, readiness }: ReplicatedState,
  { names, connector }: ResolvingIpfsNode
): SeriesParts & { start(rpc: PeerRpc, peer: Peer): AsyncDisposable } {
  const writer = new SeriesWriter({ state: stored, consensus, pins, shards })
  const versions = new LocalVersions(writer, ownNames)
  const follows = new LocalFollows({ writer, names, connector })
  return {
    versions,
    follows,
    start(rpc, { api, workers }) {
      const server = {
        appliedIndex: () => raft.status().appliedIndex,
        revisionOf: (id: string) => stored.names().get(id)?.revision ?? 0
      }
      answerSeries(
        rpc,
        whenReady({ versions, follows }, () => readiness.refusal()),
        server
      )
      const counters = { pins, members, connector, status: api.pins.status.bind(api.pins) }
      return workers.run(
        new FollowKeeper({
          follows,
          isLeader: () => raft.status().role === 'leader',
          copiesOf: (cid, call) => copiesOf(counters, cid, call),
          tidy: (call) => versions.tidy(call)
        })
      )
    }
  }
}
