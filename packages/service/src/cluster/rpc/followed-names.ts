/** The signed records of the cluster's names in a row of `Cluster.follow`. The calls of names reuse these schemas. */

import { MAX_RECORD_BYTES } from '@quorate/ports'
import * as z from 'zod'
import { MAX_NAMES } from '../../state/stored-name.ts'

const count = z.int().nonnegative()

export const id = z.string().max(128)

/** CBOR has no difference between a small `bigint` and a number. */
export const sequence = z.union([z.bigint(), count]).transform(BigInt)

export const bytes = z.custom<Uint8Array>((value) => value instanceof Uint8Array)

export const settings = { value: z.string(), ttlMs: z.number(), lifetimeMs: z.number() }

export const publication = z.object({ ...settings, sequence, publishedMs: count, expiresAtMs: count })

/** What has changed of the signed records. It has no keys and no labels. */
export const followedNames = z.object({
  /** All names of the cluster. */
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
