/**
 * Builds a pin from one JSON object of an exported pinset. Objects that people or scripts wrote often omit fields. A
 * missing field gets the value that keeps the most content and the most copies. An object whose fields contradict each
 * other is rejected. Called by `pin-json.ts`.
 */

import { checkPin, checkPinDepth, DecodeError, type Pin, pinCodec, pinMembers } from '@quorate/client/api'
import { checkFactors } from '../pins/replication-factors.ts'

type Members = Readonly<Record<string, unknown>>

/** The value of `type` that marks a line of a backup as the pin of an owner (`features/backups/saved-pins.ts`). */
export const OWNER_PIN = 'owner-pin'

/**
 * Validates the object and fills in its missing fields.
 *
 * @throws {Error} with a message that names the invalid fields and their values
 */
export function completePin(object: Members): Pin {
  if (object.type === OWNER_PIN)
    throw new DecodeError('pin.type', 'it is the pin of an owner, which only "quorate-ctl backup restore" brings back')
  // An object with both `type` and `max_depth` comes from an export. A later release may have written it, so its
  // unknown fields are ignored.
  const json = object.type !== undefined && object.max_depth !== undefined ? object : writtenByHand(object)
  checkPinDepth(json)
  const decoded = pinCodec.decode(json)
  if (decoded.type === 'shard-pin' && decoded.maxDepth === 0)
    throw new DecodeError('pin', 'a shard-pin cannot be direct (max_depth 0), because it would keep none of its blocks')
  const pin = decoded.replicationFactorMin === 0 || decoded.replicationFactorMax === 0 ? withFactors(decoded) : decoded
  checkFactors(pin.replicationFactorMin, pin.replicationFactorMax)
  checkPin(pin)
  return pin
}

/**
 * Normalizes a hand-written object. Field names are case-insensitive, as in IPFS Cluster. Unknown fields are rejected,
 * because the value of a misspelled field would otherwise be lost silently.
 */
function writtenByHand(object: Members): Members {
  const json = Object.fromEntries(Object.entries(object).map(([name, value]) => [name.toLowerCase(), value]))
  // An object with `peer_map` is the status of a pin, not a pin. It is rejected, because a status lacks the mode, the
  // expiry and the replication factors.
  const unknown = Object.keys(json).find((name) => !pinMembers.has(name) || name === 'peer_map')
  if (unknown !== undefined) throw new DecodeError(`pin.${unknown.slice(0, 80)}`, 'a pin has no such field')
  if (json.type) return json
  if (json.reference)
    throw new DecodeError(
      'pin.type',
      'the pin has a reference, but no type. Add "meta-pin", "clusterdag-pin" or "shard-pin"'
    )
  return { ...json, type: 'pin' }
}

/**
 * Fills in missing replication factors so that each allocated peer keeps its copy. A pin that has neither allocations
 * nor factors is replicated to all peers.
 */
function withFactors(pin: Pin): Pin {
  const { replicationFactorMin: min, replicationFactorMax: max } = pin
  const copies = pin.allocations.length
  if (min === -1 || max === -1 || (min === 0 && max === 0 && copies === 0))
    return { ...pin, replicationFactorMin: -1, replicationFactorMax: -1 }
  const most = max || Math.max(min, copies)
  return { ...pin, replicationFactorMin: min || Math.min(copies || most, most), replicationFactorMax: most }
}
