/**
 * Schemas for the signed records of the cluster's IPNS names, as they appear in a row of `Cluster.follow`. The calls of
 * the names feature reuse these schemas.
 */

import { MAX_RECORD_BYTES } from '@quorate/rules'
import * as z from 'zod'
import { MAX_NAMES } from '../../state/names/stored-name.ts'

const count = z.int().nonnegative()

export const id = z.string().max(128)

/**
 * The sequence number of a record. Numbers are accepted too, because CBOR does not distinguish a small `bigint` from a
 * number.
 */
export const sequence = z.union([z.bigint(), count]).transform(BigInt)

export const bytes = z.custom<Uint8Array>((value) => value instanceof Uint8Array)

export const settings = { value: z.string(), ttlMs: z.number(), lifetimeMs: z.number() }

export const publication = z.object({ ...settings, sequence, publishedMs: count, expiresAtMs: count })

/** The changes to the signed records. Private keys and labels are not included. */
export const followedNames = z.object({
  /** The IDs of all names in the cluster. */
  ids: z.array(id).max(MAX_NAMES),
  changed: z
    .array(
      z.object({
        id,
        revision: count,
        published: publication.extend({ record: bytes.refine(({ length }) => length <= MAX_RECORD_BYTES) }).optional()
      })
    )
    .max(MAX_NAMES)
})

export type FollowedNames = z.output<typeof followedNames>
