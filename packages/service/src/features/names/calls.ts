/** The cluster's own names in the calls of `methods.ts`. */

import { MAX_RECORD_BYTES } from '@quorate/ports'
import * as z from 'zod'
import { MAX_NAMES } from '../../state/stored-name.ts'

const count = z.int().nonnegative()
const id = z.string().max(128)
/** CBOR has no difference between a small `bigint` and a number. */
const sequence = z.union([z.bigint(), count]).transform(BigInt)
export const bytes = z.custom<Uint8Array>((value) => value instanceof Uint8Array)
const settings = { value: z.string(), ttlMs: z.number(), lifetimeMs: z.number() }
const publication = z.object({ ...settings, sequence, publishedMs: count, expiresAtMs: count })

export const ownName = z.object({
  label: z.string(),
  id,
  name: z.string(),
  keyType: z.enum(['ed25519', 'rsa', 'secp256k1']),
  createdMs: count,
  revision: count,
  published: publication.optional()
})

export const announcement = z.object({
  state: z.enum(['announced', 'pending', 'failing', 'private', 'unknown']),
  announcedMs: count.optional(),
  error: z.string().optional()
})

export const savedName = z.object({ label: z.string(), key: bytes, sequence, published: z.object(settings).optional() })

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
