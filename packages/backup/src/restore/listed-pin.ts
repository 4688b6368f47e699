/**
 * Parses a line of a pin file into the fields that decide how the pin is restored. The original line is what is sent to
 * the cluster, so this parsing cannot lose any option of the pin.
 */

import { formatTime, parseTime } from '@quorate/client/api'
import { type PinRoot, pinRoot } from '../format/pin-list.ts'

export interface ListedPin extends PinRoot {
  readonly line: string
  /** For a tree from which erased files were left out, the CID that it has in the backup. */
  readonly savedCid?: string
  /** The owner of the pin. Undefined if the pin belongs to the operators. */
  readonly owner?: string | undefined
  /**
   * When the pin expires. Undefined if it has no expiry time, or if it is protected, because a protected pin does not
   * expire.
   */
  readonly expireAtMs: number | undefined
}

export function listedPin(line: string): ListedPin {
  const { cid, name, needs, part, reference, isTree, privacy } = pinRoot(line)
  const json = JSON.parse(line) as Record<string, unknown>
  return {
    cid,
    name,
    needs,
    line,
    owner: json.type === 'owner-pin' && typeof json.owner === 'string' ? json.owner : undefined,
    part,
    reference,
    ...(isTree && { isTree }),
    ...(privacy && { privacy }),
    expireAtMs: typeof json.expire_at === 'string' && json.protected !== true ? parseTime(json.expire_at) : undefined
  }
}

export const hasExpired = ({ expireAtMs }: ListedPin): boolean => expireAtMs !== undefined && expireAtMs <= Date.now()

export const withoutExpiry = ({ line }: ListedPin): ListedPin =>
  listedPin(JSON.stringify({ ...JSON.parse(line), expire_at: formatTime(undefined) }))
