/** Creates the search for a block and the worker `erasing`, which every peer has, and answers the members about both. */

import type { IpfsConnector } from '@quorate/ipfs'
import type { TakedownApi } from '@quorate/ports'
import type { PeerComponents, PeerSources } from '../../agent/shared/peer.ts'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import type { LocalPinTracker } from '../../pins/tracker/tracker.ts'
import { Erasing } from './erase/erasing.ts'
import { createLocalSearch } from './search/local-search.ts'

export interface Takedown {
  readonly search: TakedownApi['search']
  readonly erasing: Erasing
}

export function createTakedown(
  { config: { folder }, network: { id, rpc, trust }, logger }: PeerComponents,
  sources: PeerSources,
  { connector, tracker }: { readonly connector: IpfsConnector; readonly tracker: LocalPinTracker }
): Takedown {
  const { serverSearch, trash, clusterId } = sources
  const search = createLocalSearch({ ...sources, id, rpc, connector, tracker, folder })
  serverSearch.answerClients?.(search)
  const onlyStores = (): boolean => (trust.rightsOf(id) ?? 'full') !== 'full'
  const erasing = new Erasing(
    { ...sources, lookUp: trash.lookUp, connector, tracker, search, onlyStores, logger: logger('cluster') },
    { folder, clusterId }
  )
  rpc.handle(rpcMethods.erasures.progress, ({ cid, index }, { signal }) => erasing.progress(cid, index, signal))
  return { search: (cid, call) => serverSearch.everywhere(cid, search, call), erasing }
}
