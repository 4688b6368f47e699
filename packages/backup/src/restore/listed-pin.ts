/** A line of a pin file, with the fields that decide how it is restored. The line itself goes to the cluster, so no option can be lost here. */

import { formatTime, parseTime } from '@quorate/client/api'
import { type PinRoot, pinRoot } from '../format/pin-list.ts'

export interface ListedPin extends PinRoot {
  readonly line: string
  /** A shard, or the list of the shards that IPFS Cluster makes. */
  readonly part: 'shard' | 'list' | undefined
  /** The next pin of sharded content. */
  readonly reference: string | undefined
  /** Undefined also for a protected pin, which does not expire. */
  readonly expireAtMs: number | undefined
}

export function listedPin(line: string): ListedPin {
  const { cid, name, needs } = pinRoot(line)
  const json = JSON.parse(line) as Record<string, unknown>
  return {
    cid,
    name,
    needs,
    line,
    part: json.type === 'shard-pin' ? 'shard' : json.type === 'clusterdag-pin' ? 'list' : undefined,
    reference: typeof json.reference === 'string' ? json.reference : undefined,
    expireAtMs: typeof json.expire_at === 'string' && json.protected !== true ? parseTime(json.expire_at) : undefined
  }
}

export const hasExpired = ({ expireAtMs }: ListedPin): boolean => expireAtMs !== undefined && expireAtMs <= Date.now()

export const withoutExpiry = ({ line }: ListedPin): ListedPin =>
  listedPin(JSON.stringify({ ...JSON.parse(line), expire_at: formatTime(undefined) }))
