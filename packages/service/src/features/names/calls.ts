/**
 * Declares the calls between peers for names, versions and follows. All except `announcements` are calls from a client
 * to a server.
 */

import { syncLimits, versionLimits } from '@quorate/client/api'
import * as z from 'zod'
import { bytes, id, publication, sequence, settings } from '../../cluster/rpc/followed-names.ts'
import { stream, unary } from '../../cluster/rpc/method.ts'
import { cid, count, encoded, nothing, pinOptions } from '../../cluster/rpc/schemas.ts'

const ownName = z.object({
  label: z.string(),
  id,
  name: z.string(),
  keyType: z.enum(['ed25519', 'rsa', 'secp256k1']),
  createdMs: count,
  revision: count,
  published: publication.optional()
})

const announcement = z.object({
  state: z.enum(['announced', 'pending', 'failing', 'private', 'unknown']),
  announcedMs: count.optional(),
  error: z.string().optional()
})

const savedName = z.object({ label: z.string(), key: bytes, sequence, published: z.object(settings).optional() })

/** Whether the request was made with a limited token. Servers of release 0.9.0 and older ignore this field. */
const isLimited = z.boolean().optional()

const which = z.string()

const label = z.string()

const seriesPin = z.object({ pin: encoded, index: count })
const asker = z.string().optional()

/** The calls with which a client uses `OwnNames` at a server (`own/remote-names.ts`). */
export const nameMethods = {
  list: stream('Names.list', 'member', nothing, ownName.extend({ announcement: announcement.optional() })),
  get: unary('Names.get', 'member', { which }, ownName),
  create: unary(
    'Names.create',
    'member',
    { label, keyType: z.enum(['ed25519', 'rsa']).optional(), bits: z.number().optional() },
    ownName
  ),
  publish: unary(
    'Names.publish',
    'member',
    {
      which,
      value: z.string(),
      ttlMs: z.number().optional(),
      lifetimeMs: z.number().optional(),
      ifValue: z.string().optional(),
      isLimited
    },
    ownName
  ),
  rename: unary('Names.rename', 'member', { which, label }, ownName),
  remove: unary('Names.remove', 'member', { which }, ownName),
  importKey: unary('Names.importKey', 'member', { label, key: bytes }, ownName),
  sign: unary('Names.sign', 'member', { which, message: bytes }, bytes),
  publicKey: unary('Names.publicKey', 'member', { which }, bytes),
  restore: unary('Names.restore', 'member', savedName, z.enum(['restored', 'present'])),
  /** Asks the leader for the announcement status of each name. */
  announcements: stream('Names.announcements', 'server', nothing, z.tuple([z.string(), announcement]))
} as const

/**
 * The calls with which a client uses `VersionStore` and `Follows` at a server. The `json` fields and the rows of
 * `follows` have the JSON format of the HTTP API.
 */
export const seriesMethods = {
  list: unary('Series.list', 'member', { which }, { json: z.string(), index: count }),
  stage: unary(
    'Series.stage',
    'member',
    {
      which,
      cid,
      options: pinOptions,
      by: asker,
      bytes: count.optional(),
      keep: count.optional(),
      parts: z.array(cid).max(syncLimits.parts).readonly().optional()
    },
    seriesPin
  ),
  switchTo: unary(
    'Series.switchTo',
    'member',
    { which, cid, keep: count.max(versionLimits.keep), isRollback: z.boolean(), by: asker, isLimited },
    { json: z.string(), revision: count, index: count }
  ),
  follows: stream('Series.follows', 'member', nothing, z.string()),
  follow: unary('Series.follow', 'member', { path: z.string(), options: pinOptions, by: asker }, seriesPin),
  unfollow: unary('Series.unfollow', 'member', { path: z.string(), by: asker }, { index: count })
} as const
