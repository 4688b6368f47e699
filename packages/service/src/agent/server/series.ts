/** Creates the versions of names and the follows of a server, with their worker. Called by `parts.ts`. */

import type { AbortOptions } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import type { DenyListSource } from '@quorate/ipfs/dag'
import { measureOf, ownerCounters } from '../../api/owner/view-series.ts'
import { copiesOf } from '../../api/versions.ts'
import { whenReady } from '../../client-role/answer-clients.ts'
import { answerSeries } from '../../client-role/remote-versions.ts'
import { FollowKeeper } from '../../names/follow/follow-keeper.ts'
import { LocalFollows } from '../../names/follow/local-follows.ts'
import { MeasuredFollows } from '../../names/follow/measured-follows.ts'
import { LocalVersions } from '../../names/versions/local-versions.ts'
import { SeriesWriter } from '../../names/versions/series-writer.ts'
import type { LocalOwnerClaims } from '../../owners/local-claims.ts'
import type { ClusterPeer, SeriesParts } from '../../ports.ts'
import type { PeerRpc } from '../../rpc/peer-rpc.ts'
import { refuseDenied } from '../../takedown/refusing-connector.ts'
import type { ResolvingIpfsNode } from '../shared/names.ts'
import type { Peer } from '../shared/peer.ts'
import type { ReplicatedState } from './replicated-state.ts'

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
