/**
 * What a datacenter remembers of one that it mirrors: which cluster answers there, and how the copies of that cluster are marked (decision 0072).
 * A mirror removes only copies with the current mark. A copy with another mark is orphaned: it comes from an earlier cluster, and the present one
 * has never had its pin. The record is part of the replicated state, so it outlasts restarts and changes of the leader.
 */

import { createHash, randomBytes } from 'node:crypto'
import type { AbortOptions } from '@quorate/base'
import type { ClusterIdentity, MirrorDecision, Pin } from '@quorate/client/api'
import type { RaftConsensus } from '../../../cluster/consensus/raft-consensus.ts'
import { MIRRORED_CLUSTER } from '../../../state/marks.ts'
import type { PeerRecords } from '../../../state/pinset-state.ts'

export interface SourceRecord {
  readonly clusterId: string
  /** Empty while the source has none. */
  readonly foundingId: string
  /** The value of `mirrored-cluster` on the copies of this cluster. It is the cluster ID, unless copies of an earlier cluster have that one. */
  readonly mark: string
  /** What the operator has decided about the orphaned copies. It does not apply to the next rebuild. */
  readonly decision?: MirrorDecision
}

export interface SourceRecordStore {
  read(options: AbortOptions): Promise<SourceRecord | undefined>
  write(record: SourceRecord, options: AbortOptions): Promise<void>
}

export const isOf = (record: SourceRecord, { clusterId, founding }: ClusterIdentity): boolean =>
  record.clusterId === clusterId && record.foundingId === (founding?.id ?? '')

/**
 * Returns the record for the cluster that answers now, which is `before` itself if nothing has changed.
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
  // A cluster that has got its ID at an upgrade is the same as before. One that has had it from its bootstrap cannot have answered without it.
  if (foundedAtMs === undefined && before === undefined) return record
  if (foundedAtMs === undefined && before?.clusterId === clusterId && before.foundingId === '')
    return { ...before, foundingId: record.foundingId }
  // Without a record, the copies were made by an older release, and only their age shows that they precede this cluster.
  const earlierUntilMs = before === undefined ? foundedAtMs! : Number.POSITIVE_INFINITY
  for await (const { metadata, timestampMs } of copies()) {
    if (metadata[MIRRORED_CLUSTER] === clusterId && timestampMs < earlierUntilMs)
      return { ...record, mark: `${clusterId}-${randomBytes(4).toString('hex')}` }
  }
  return record
}

/** Stores the record as a peer record with an ID that no peer has. Every release can apply that command, and keeps it in snapshots. */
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
