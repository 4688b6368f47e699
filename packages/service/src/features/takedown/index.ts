/**
 * The takedown feature (decision 0069).
 *
 * - `deny/` keeps the list of blocks that the cluster must not serve.
 * - `search/` finds the pins that contain a block.
 * - `erase/` removes those pins, removes the block from trees, and wipes the blocks from the disks of all peers.
 */

import type { Denials, ErasureLog, ReadBlocks, ServerSearch, TakedownApi, TreesApi } from '@quorate/ports'
import { answer, relay } from '../../client-role/relay.ts'
import { SLOW } from '../../cluster/rpc/codings.ts'
import type { Feature, FeatureParts } from '../feature.ts'
import { denialCalls, erasureCalls, erasureMethods, searchCalls, searchMethods } from './calls.ts'
import { keepDenials } from './deny/denials-on-disk.ts'
import { createDenylistsInformer, denylistProblems } from './deny/denylists-informer.ts'
import { DenialReceiver, DenialSender } from './deny/followed-denials.ts'
import { LocalDenials } from './deny/local-denials.ts'
import { denialOperations } from './deny/operations.ts'
import { remoteDenials } from './deny/remote-denials.ts'
import { erase } from './erase/erase.ts'
import { Erasing } from './erase/erasing.ts'
import { LocalErasures } from './erase/local-erasures.ts'
import type { Peer, Server } from './needs.ts'
import { denialRoutes } from './routes.ts'
import { ClusterSearch } from './search/cluster-search.ts'
import { createLocalSearch } from './search/local-search.ts'
import { remoteSearch } from './search/remote-search.ts'
import { connectForms } from './search/stored-forms.ts'

// `agent/` creates these parts, because the deny list lasts for the whole process and must wrap the IPFS node before
// the peer starts as a server or client.
export { CurrentList } from './deny/current-list.ts'
export { DenyFiles } from './deny/deny-files.ts'
export { refusingConnector } from './deny/refusing-connector.ts'
// Used by the backups feature.
export { readSavedDenials, restoreDenials, saveDenials } from './deny/saved-denials.ts'

type Api = 'denials' | 'takedown'

export const takedown = {
  calls: [denialCalls, erasureCalls, searchCalls, erasureMethods, searchMethods],
  routes: denialRoutes,
  onServer(peer, server) {
    const parts = { ...peer, ...server }
    const denials = new LocalDenials({ ...parts, answers: server.readiness.answers() })
    const erasures = new LocalErasures(parts)
    return {
      ...onEveryPeer(peer, denials, erasures, new ClusterSearch(parts)),
      problems: () => denylistProblems(parts),
      openFeed: () => new DenialSender(server.state.denials),
      start() {
        answer(denialCalls, denials, server.checks)
        answer(erasureCalls, erasures, server.checks)
      }
    }
  },
  onClient(peer, client) {
    const receiver = new DenialReceiver()
    const erasures = relay(erasureCalls, client, SLOW)
    return {
      ...onEveryPeer(peer, remoteDenials(client, receiver), erasures, remoteSearch(client)),
      receiver,
      stop: keepDenials(receiver, { folder: peer.config.folder, clusterId: peer.clusterId }, peer.loggerFor('cluster'))
    }
  }
} satisfies Feature<Api, Peer, Server>

function onEveryPeer(
  peer: Peer,
  denials: Denials,
  erasures: ErasureLog,
  serverSearch: ServerSearch
): FeatureParts<Api> {
  const { config, clusterId, rpc } = peer
  const { folder } = config
  // The files feature may not have been created yet.
  const trees: Pick<TreesApi, 'rewrite'> = { rewrite: (...args) => peer.api.trees.rewrite(...args) }
  const parts = { ...peer, trees, denials, erasures, serverSearch, folder, logger: peer.loggerFor('cluster') }
  const searchHere = createLocalSearch(parts)
  serverSearch.answerClients?.(searchHere)
  const search: TakedownApi['search'] = (cid, call) => serverSearch.everywhere(cid, searchHere, call)
  const erasing = new Erasing({ ...parts, search: searchHere }, { folder, clusterId })
  rpc.handle(erasureMethods.progress, ({ cid, index }, { signal }) => erasing.progress(cid, index, signal))
  const readBlocks: ReadBlocks = (cids, signal) => peer.blocks.read('takedown', cids, signal)
  const denialsApi = denialOperations({ ...parts, readBlocks, findForms: connectForms(peer) })
  return {
    api: {
      denials: denialsApi,
      takedown: {
        search,
        async *erase(request, call) {
          peer.refuseIfReadOnly()
          yield* erase({ ...parts, search, erasing, readBlocks, variantsOf: denialsApi.variants }, request, call)
        }
      }
    },
    hooks: { onRefused: (refusal) => erasing.refused(refusal) },
    workers: [erasing],
    informers: [createDenylistsInformer(peer.denyFiles, peer.metricTtlMs)]
  }
}
