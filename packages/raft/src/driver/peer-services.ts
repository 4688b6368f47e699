/**
 * Answers the bulk calls of peers: chunks of a snapshot to a peer that installs it, and log entries to a peer that
 * repairs its log (`repair.ts`). Reads the core and changes nothing. Used by `driver.ts`.
 */

import type { CoreStatus, Index, LogBase, RaftCore } from '../core/types.ts'
import { SnapshotTransferError } from '../errors.ts'
import type { LinkedEntry, LogReport, TransportHandler } from '../ports.ts'
import type { Meter } from './metrics.ts'
import { serveEntries } from './shared-entries.ts'
import type { Snapshotter } from './snapshotter.ts'

export interface PeerServicesInit {
  readonly core: Pick<RaftCore, 'entry' | 'baseAt'>
  readonly snapshotter: Snapshotter
  readonly meter: Meter
  /** @throws {Error} once the node has stopped, because its status may be wrong then */
  readonly status: () => CoreStatus
}

type PeerServices = Pick<
  TransportHandler,
  'onFetchManifest' | 'onFetchChunk' | 'onFetchLogReport' | 'onFetchEntries' | 'onFetchOffer'
>

export function peerServices({ core, snapshotter, meter, status }: PeerServicesInit): PeerServices {
  const find = (index: Index, chain: number): LinkedEntry | undefined => {
    const entry = core.entry(index)
    if (entry === undefined || entry.chain !== chain) return undefined
    const previousChain = core.entry(index - 1)?.chain ?? core.baseAt(index - 1)?.chain
    return previousChain === undefined ? undefined : { entry, previousChain }
  }
  return {
    onFetchManifest: (_from, base) => snapshotter.serveManifest(base),
    async onFetchChunk(_from, snapshotId, chunk): Promise<Uint8Array> {
      const bytes = await snapshotter.serveChunk(snapshotId, chunk)
      meter.snapshots.sentBytes += bytes.length
      return bytes
    },
    async onFetchLogReport(): Promise<LogReport> {
      const { term, role, baseIndex, lastIndex } = status()
      const base = core.baseAt(baseIndex)
      const chain = core.entry(lastIndex)?.chain ?? base?.chain
      const last = chain === undefined ? undefined : { index: lastIndex, chain }
      return { term, leads: role === 'leader', base, last }
    },
    onFetchEntries: async (_from, request) => serveEntries(find, request),
    async onFetchOffer(_from, atLeast): Promise<LogBase> {
      const { appliedIndex } = status()
      // This node cannot make a useful snapshot yet. The peer will ask again.
      if (appliedIndex < atLeast) {
        throw new SnapshotTransferError(`The state of this node is at ${appliedIndex}, but ${atLeast} is needed`)
      }
      return snapshotter.offerPast(atLeast)
    }
  }
}
