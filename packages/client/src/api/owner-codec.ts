/**
 * The JSON formats of owners, who are the tenants of a cluster and each have their own limits. IPFS Cluster's API does
 * not have these routes.
 */

import { BadRequestError } from './errors.ts'
import { type Codec, DecodeError } from './json.ts'
import * as s from './shape.ts'

/** The request header with which an admin acts on behalf of an owner. Its value is the owner's name. */
export const ownerHeader = 'X-Quorate-Owner'

/**
 * Validates the name of an owner.
 *
 * @throws {BadRequestError} if the name is invalid
 */
export function parseOwnerName(text: string): string {
  if (/^[a-z0-9][a-z0-9_.-]{0,63}$/.test(text)) return text
  throw new BadRequestError(
    `${JSON.stringify(text.slice(0, 80))} cannot be the name of an owner: it has 1 to 64 small letters, digits, "_", "." and "-", and begins with a letter or a digit`
  )
}

export const ownerName: s.Field<string> = s.parsed(parseOwnerName)

const limit: s.Field<number> = s.converted(s.integer, (found, at) => {
  if (found < 0) throw new DecodeError(at, `${found} is negative. 0 means no limit`)
  return found
})

const limits = {
  quotaBytes: s.named('quota', limit),
  maxPins: limit,
  maxCopies: limit
}
/** The limits of an owner. A value of 0 means no limit. */
export interface OwnerLimits extends s.Shape<typeof limits> {}
export const ownerRequestCodec: Codec<OwnerLimits & { readonly name: string }> = s.object('owner', {
  name: ownerName,
  ...limits
})

const limitChanges = {
  quotaBytes: s.named('quota', s.optional(limit)),
  maxPins: s.optional(limit),
  maxCopies: s.optional(limit)
}
/** Changes to an owner's limits. An omitted limit stays unchanged. */
export interface OwnerChanges extends s.Shape<typeof limitChanges> {}
export const ownerChangesCodec: Codec<OwnerChanges> = s.object('limits', limitChanges)

const owner = {
  name: s.text,
  ...limits,
  createdMs: s.named('created', s.givenTime),
  /** Number of the owner's CIDs that count towards `maxPins`. */
  pins: s.integer,
  /** The total measured size of the CIDs in `pins`. Each CID is counted once. */
  bytes: s.integer,
  /** The size of the owner's pin names, metadata and origins, as it counts towards their limit. Absent if it is 0. */
  recordBytes: s.optional(s.integer),
  /** The size of the content that the owner has removed but the peers have not deleted yet. Absent if it is 0. */
  leftoverBytes: s.optional(s.integer),
  /** The size of the content that is kept beyond the quota while content is being replaced. Absent if it is 0. */
  temporaryBytes: s.optional(s.integer),
  /** The size of the blocks that only the removed files of the owner's tree need. Absent if it is 0. */
  removedBytes: s.optional(s.integer),
  /** The part of `removedBytes` that gives way when the room is needed, and is not in `bytes`. Absent if it is 0. */
  softBytes: s.optional(s.integer)
}
export interface Owner extends s.Shape<typeof owner> {}
export const ownerCodec: Codec<Owner> = s.object('owner', owner)
