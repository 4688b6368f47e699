/** The JSON of owners: other people who use the cluster, each within limits. IPFS Cluster's API does not have these routes. */

import { BadRequestError } from './errors.ts'
import { type Codec, DecodeError } from './json.ts'
import * as s from './shape.ts'

/** With this request header, an admin acts as the owner that it names. */
export const ownerHeader = 'X-Quorate-Owner'

/** @throws {BadRequestError} */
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
/** 0: no limit. */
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
/** A limit that is missing stays as it is. */
export interface OwnerChanges extends s.Shape<typeof limitChanges> {}
export const ownerChangesCodec: Codec<OwnerChanges> = s.object('limits', limitChanges)

const owner = {
  name: s.text,
  ...limits,
  createdMs: s.named('created', s.givenTime),
  /** The CIDs that count for `maxPins`. */
  pins: s.integer,
  /** The measured sizes of those CIDs, each once. */
  bytes: s.integer,
  /** What its names, metadata and origins count for their limit. Missing if 0. */
  recordBytes: s.optional(s.integer),
  /** The size of the content that it has removed, and that peers have not deleted yet. Missing if 0. */
  leftoverBytes: s.optional(s.integer)
}
export interface Owner extends s.Shape<typeof owner> {}
export const ownerCodec: Codec<Owner> = s.object('owner', owner)
