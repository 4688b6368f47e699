/**
 * The record that a datacenter keeps about each datacenter that it mirrors, the source. It says which cluster runs
 * there, and how the copies of that cluster's pins are marked (decision 0072).
 *
 * A mirror removes only copies with the current mark. A copy with another mark is *orphaned*: it comes from an earlier
 * cluster of the source, and the current cluster has never had that pin. The record is part of the replicated state, so
 * it survives restarts and changes of leader.
 */

import { createHash, randomBytes } from 'node:crypto'
import type { AbortOptions } from '@quorate/base'
import type { ClusterIdentity, MirrorDecision, Pin } from '@quorate/client/api'
import type { RaftConsensus } from '../../../cluster/consensus/raft-consensus.ts'
import { MIRRORED_CLUSTER } from '../../../state/pins/marks.ts'
import type { PeerRecords } from '../../../state/pinset-state.ts'

export interface SourceRecord {
  readonly clusterId: string
  /** The founding ID of the source's cluster. Empty if that cluster had none when it was recorded. */
  readonly foundingId: string
  /**
   * The value of the metadata key `mirrored-cluster` on copies from this cluster. It is the cluster ID. If copies from
   * an earlier cluster already have that value, a random suffix is added.
   */
  readonly mark: string
  /** The operator's decision about the orphaned copies. It is dropped when the source is rebuilt again. */
  readonly decision?: MirrorDecision
}

export interface SourceRecordStore {
  read(options: AbortOptions): Promise<SourceRecord | undefined>
  write(record: SourceRecord, options: AbortOptions): Promise<void>
}

// For 0.26.0: such a source may lack `founding`. Stored records with an empty `foundingId` must stay readable.
/** Returns whether a record describes the cluster with the given identity. */
export const isOf = (record: SourceRecord, { clusterId, founding }: ClusterIdentity): boolean =>
  record.clusterId === clusterId && record.foundingId === (founding?.id ?? '')

/**
 * Returns the record for the cluster that currently runs at the source. If nothing has changed, it returns the object
 * `before` itself.
 *
 * @param copies - lists the copies of this mirror
 */
export async function nextRecord(
  before: SourceRecord | undefined,
  identity: ClusterIdentity,
  copies: () => AsyncIterable<Pin>
): Promise<SourceRecord> {
  if (before !== undefined && isOf(before, identity)) return before
  const { clusterId, founding } = identity
  const record = { clusterId, foundingId: founding?.id ?? '', mark: clusterId }
  const foundedAtMs = founding?.foundedAtMs
  // Without `foundedAtMs`, the cluster got its founding ID in an upgrade or has none, so it may be the same cluster as
  // before. A cluster that got the ID at its bootstrap has never answered without it, and must be new.
  if (foundedAtMs === undefined && before === undefined) return record
  if (foundedAtMs === undefined && before?.clusterId === clusterId && before.foundingId === '')
    return { ...before, foundingId: record.foundingId }
  // If there is no record, an older release made the copies. Only their timestamps can then show that they are older
  // than this cluster.
  const earlierUntilMs = before === undefined ? foundedAtMs! : Number.POSITIVE_INFINITY
  for await (const { metadata, timestampMs } of copies()) {
    if (metadata[MIRRORED_CLUSTER] === clusterId && timestampMs < earlierUntilMs)
      return { ...record, mark: `${clusterId}-${randomBytes(4).toString('hex')}` }
  }
  return record
}

/**
 * Returns the store for the record of one source. The record is saved as a peer record under an ID that no peer can
 * have.
 */
export function sourceRecordStore(
  from: string,
  records: Pick<PeerRecords, 'get'>,
  consensus: Pick<RaftConsensus, 'readBarrier' | 'commit'>
): SourceRecordStore {
  const peerId = `mirror${createHash('sha256').update(from).digest('hex').slice(0, 32)}`
  return {
    async read(options) {
      await consensus.readBarrier(options)
      const text = records.get(peerId)?.peername
      return text === undefined ? undefined : (JSON.parse(text) as SourceRecord)
    },
    async write(source, options) {
      const record = { peerId, peername: JSON.stringify(source), addresses: [] }
      const { result } = await consensus.commit({ kind: 'peer-record', record }, options)
      if (!result.ok) throw new Error(`cannot record the cluster of datacenter '${from}': ${result.message}`)
    }
  }
}
