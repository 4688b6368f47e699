/** A line of a pin file, with the fields that decide how it is restored. The line itself goes to the cluster, so no option can be lost here. */

import { formatTime, parseTime } from '@quorate/client/api'
import { type PinRoot, pinRoot } from '../format/pin-list.ts'

export interface ListedPin extends PinRoot {
  readonly line: string
  /** Undefined for a pin of the operators. */
  readonly owner?: string | undefined
  /** Undefined also for a protected pin, which does not expire. */
  readonly expireAtMs: number | undefined
}

export function listedPin(line: string): ListedPin {
  const { cid, name, needs, part, reference } = pinRoot(line)
  const json = JSON.parse(line) as Record<string, unknown>
  return {
    cid,
    name,
    needs,
    line,
    owner: json.type === 'owner-pin' && typeof json.owner === 'string' ? json.owner : undefined,
    part,
    reference,
    expireAtMs: typeof json.expire_at === 'string' && json.protected !== true ? parseTime(json.expire_at) : undefined
  }
}

export const hasExpired = ({ expireAtMs }: ListedPin): boolean => expireAtMs !== undefined && expireAtMs <= Date.now()

export const withoutExpiry = ({ line }: ListedPin): ListedPin =>
  listedPin(JSON.stringify({ ...JSON.parse(line), expire_at: formatTime(undefined) }))
