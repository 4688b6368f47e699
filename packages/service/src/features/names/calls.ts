/**
 * Declares the calls between peers for names, versions and follows. All except `announcements` are calls from a client
 * to a server.
 */

import { followCodec, nameVersionsCodec, syncLimits, versionLimits } from '@quorate/client/api'
import * as z from 'zod'
import { by, index, json, pin } from '../../cluster/rpc/codings.ts'
import { bytes, id, publication, sequence, settings } from '../../cluster/rpc/followed-names.ts'
import { stream } from '../../cluster/rpc/method.ts'
import { list, value } from '../../cluster/rpc/relayed.ts'
import { cid, count, nothing, pinOptions, statedOptions } from '../../cluster/rpc/schemas.ts'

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

const savedName = { label: z.string(), key: bytes, sequence, published: z.object(settings).optional() }

/** Whether the request was made with a limited token. */
const isLimited = z.boolean().optional()

const which = z.string()

const label = z.string()

const path = z.string()
const options = pinOptions
const optionalNumber = z.number().optional()
const keyOptions = { keyType: z.enum(['ed25519', 'rsa']).optional(), bits: optionalNumber }
const publishOptions = { ttlMs: optionalNumber, lifetimeMs: optionalNumber, ifValue: z.string().optional(), isLimited }
const parts = z.array(cid).max(syncLimits.parts).optional()
const stageOptions = { by, bytes: count.optional(), keep: count.optional(), parts, isRestore: z.boolean().optional() }

/** `OwnNames`, without the operations that return private keys. */
export const nameCalls = {
  list: list('Names.list', 'list the names', [], {}, ownName.extend({ announcement: announcement.optional() })),
  get: value('Names.get', 'read a name', [{ which }], {}, ownName),
  create: value('Names.create', 'create a name', [{ label }], keyOptions, ownName),
  publish: value('Names.publish', 'publish a name', [{ which }, { value: z.string() }], publishOptions, ownName),
  rename: value('Names.rename', 'rename a name', [{ which }, { label }], {}, ownName),
  remove: value('Names.remove', 'remove a name', [{ which }], {}, ownName),
  importKey: value('Names.importKey', 'import a key', [{ label }, { key: bytes }], {}, ownName),
  sign: value('Names.sign', 'sign a message', [{ which }, { message: bytes }], {}, bytes),
  publicKey: value('Names.publicKey', 'read a public key', [{ which }], {}, bytes),
  restore: value('Names.restore', 'restore a name', [savedName], {}, z.enum(['restored', 'present']))
}

/** `VersionStore`. The result of `switchTo` also has the new revision of the name. */
export const versionCalls = {
  list: value('Series.list', 'list the versions', [{ which }], {}, { json: json(nameVersionsCodec), index }),
  stage: value('Series.stage', 'pin a version', [{ which }, { cid }, { options }], stageOptions, { pin, index }),
  switchTo: value(
    'Series.switchTo',
    'switch a name',
    [{ which }, { cid, keep: count.max(versionLimits.all), isRollback: z.boolean() }],
    { by, isLimited },
    { json: z.string(), revision: count, index }
  )
}

/** `Follows` */
export const followCalls = {
  list: list('Series.follows', 'list the follows', [], {}, json(followCodec)),
  add: value(
    'Series.follow',
    'follow a name',
    [{ path }, { options }],
    { by, stated: statedOptions.optional() },
    { pin, index }
  ),
  end: value('Series.unfollow', 'end a follow', [{ path }], { by }, { index })
}

export const nameMethods = {
  /** Asks the leader for the announcement status of each name. */
  announcements: stream('Names.announcements', 'server', nothing, z.tuple([z.string(), announcement]))
}
