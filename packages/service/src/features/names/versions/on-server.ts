/** Creates the versions of names and the follows of a server, with their worker. Called by `parts.ts`. */

import type { AbortOptions } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import type { DenyListSource } from '@quorate/ipfs/dag'
import type { ClusterPeer, SeriesParts } from '@quorate/ports'
import type { ReplicatedState } from '../../../agent/server/replicated-state.ts'
import type { Peer } from '../../../agent/shared/peer.ts'
import { whenReady } from '../../../client-role/answer-clients.ts'
import type { PeerRpc } from '../../../cluster/rpc/peer-rpc.ts'
import type { LocalOwnerClaims } from '../../owners/local-claims.ts'
import { measureOf, ownerCounters } from '../../owners/view/view-series.ts'
import { refuseDenied } from '../../takedown/deny/refusing-connector.ts'
import { FollowKeeper } from '../follow/follow-keeper.ts'
import { LocalFollows } from '../follow/local-follows.ts'
import { MeasuredFollows } from '../follow/measured-follows.ts'
import type { ResolvingIpfsNode } from '../resolve/resolving-connector.ts'
import { LocalVersions } from './local-versions.ts'
import { copiesOf } from './operations.ts'
import { answerSeries } from './remote-versions.ts'
import { SeriesWriter } from './series-writer.ts'

export function createSeries(
  { stored, consensus, pins, shards, members, raft, ownNames, readiness }: ReplicatedState,
  { names, connector, refusing }: ResolvingIpfsNode,
  denyList: DenyListSource,
  ownerClaims: Pick<LocalOwnerClaims, 'ofSeries'>
): SeriesParts & { start(rpc: PeerRpc, peer: Peer): AsyncDisposable } {
  // The peer is made of these parts, so it comes later.
  const started = Promise.withResolvers<{ peer: ClusterPeer; measured: MeasuredFollows }>()
  const writer = new SeriesWriter({
    state: stored,
    consensus,
    pins,
    shards,
    owners: {
      claimFor: (owner, cid, options) => ownerClaims.ofSeries(owner, cid, options),
      async pinOf(owner, cid) {
        const { peer } = await started.promise
        return await ownerCounters({ peer, members, connector }, owner).pins.get(cid)
      }
    }
  })
  const versions = new LocalVersions(writer, ownNames)
  const follows = new LocalFollows({
    writer,
    names,
    connector: refusing,
    refuseDenied: (cid) => refuseDenied(denyList, cid),
    measure: async (...call) => await (await started.promise).measured.measure(...call)
  })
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
      const copies = (cid: CidString, call: AbortOptions, owner: string | undefined) =>
        copiesOf(owner === undefined ? counters : ownerCounters({ peer: api, members, connector }, owner), cid, call)
      const measured = new MeasuredFollows({ measureOf: (owner) => measureOf(api, owner), copiesOf: copies })
      started.resolve({ peer: api, measured })
      const keeper = workers.run(
        new FollowKeeper({
          follows,
          isLeader: () => raft.status().role === 'leader',
          copiesOf: copies,
          tidy: (call) => versions.tidy(call)
        })
      )
      return {
        async [Symbol.asyncDispose]() {
          await keeper[Symbol.asyncDispose]()
          await measured.stop()
        }
      }
    }
  }
}
