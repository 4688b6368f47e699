/**
 * Implements Kubo's `key/*` commands for the IPNS names whose keys the cluster stores. If the IPFS node is Kubo,
 * `shared-names.ts` decides which requests are handled here.
 */

import { Deadline, fallbackOn, orUndefined } from '@quorate/base'
import { ApiError, BadRequestError, keyFormatQuery, maxKeyFileBytes } from '@quorate/client/api'
import { mayUseName, senderOf } from '@quorate/http'
import type { OwnName, OwnNames } from '@quorate/ports'
import { idIn, MAX_MESSAGE_BYTES, publicKeyIn, verifyMessage } from '@quorate/rules'
import { base64url } from 'multiformats/bases/base64'
import { type Commands, command, FOR_READERS, type ProxyCall } from './commands.ts'
import { IPNS_BASE, isAdmin, KEY, keyNamed, kubosKey, SELF } from './key-lookup.ts'
import { flag, integer, noEffect, quoted, text } from './options.ts'
import { baseNamed } from './read-call.ts'
import { uploadedFile } from './uploaded-files.ts'

/**
 * How long `key/ls` waits for the key `self` to be created. It then continues without that key, because listing must
 * also work without a quorum.
 */
const CREATE_TIMEOUT_MS = 5_000

/** An admin manages the keys of the cluster, and an owner with the role `pin` manages its own keys. */
const FOR_KEY_HOLDERS = { role: 'admin', ownerRole: 'pin' } as const

export const LIST_OPTIONS = { ...IPNS_BASE, l: noEffect }
const GEN_OPTIONS = { ...IPNS_BASE, 'type|t': text('ed25519'), 'size|s': integer(-1) }
const IMPORT_OPTIONS = { ...IPNS_BASE, 'format|f': text(''), 'allow-any-key-type': noEffect }
const RENAME_OPTIONS = { ...IPNS_BASE, 'force|f': flag(false) }
const VERIFY_OPTIONS = { ...IPNS_BASE, ...KEY, 'signature|s': text('') }

function notSelf(label: string, verb: string): string {
  if (label === SELF) throw new BadRequestError(`cannot ${verb} key with name 'self'`)
  return label
}

/** Creates a `catch` handler that rewords the error for a duplicate label to match Kubo's message. */
const existing = (label: string) => (error: unknown) => {
  if (!(error instanceof ApiError) || error.code !== 'name-exists' || !error.message.includes('exists')) throw error
  throw new ApiError('name-exists', `key with name '${label}' already exists`)
}

export function keyCommands(names: OwnNames): Commands {
  /** Looks up a key that is about to be renamed or removed. Throws if the key does not exist or is `self`. */
  async function changeable(which: string, verb: string, signal: AbortSignal): Promise<OwnName> {
    const name = await names.get(notSelf(which, verb), { signal }).catch(fallbackOn('name-not-found'))
    if (name === undefined) throw new ApiError('name-not-found', `no key named ${which.slice(0, 200)} was found`)
    notSelf(name.label, verb)
    return name
  }

  async function selfFor(call: ProxyCall): Promise<OwnName | undefined> {
    if (!isAdmin(call)) return undefined
    using deadline = new Deadline(CREATE_TIMEOUT_MS, call.signal)
    return await keyNamed(names, SELF, { ...call, signal: deadline.signal }).catch(() => undefined)
  }

  const list = command({
    ...FOR_READERS,
    forNames: true,
    options: LIST_OPTIONS,
    async run(call) {
      const sender = senderOf(call.request)
      const all = (await names.list({ signal: call.signal })).filter(({ label }) => mayUseName(sender, label))
      const self = all.find(({ label }) => label === SELF) ?? (await selfFor(call))
      const keys = [...(self === undefined ? [] : [self]), ...all.filter((name) => name !== self)]
      return { Keys: keys.map((name) => kubosKey(name, call.options)) }
    }
  })
  return {
    'key/ls': list,
    'key/list': list,
    'key/gen': command({
      ...FOR_KEY_HOLDERS,
      args: ['name'],
      options: GEN_OPTIONS,
      async run({ args, options, signal }) {
        const label = notSelf(args[0]!, 'create')
        const { type: keyType, size } = options
        if (keyType !== 'ed25519' && keyType !== 'rsa')
          throw new BadRequestError(`unrecognized key type: ${keyType.slice(0, 40)}`)
        // Callers also send a size for Ed25519 keys. It is ignored, because their size is fixed.
        const bits = keyType === 'rsa' && size !== -1 ? size : undefined
        return { ...kubosKey(await names.create(label, { keyType, bits, signal }).catch(existing(label)), options) }
      }
    }),
    'key/import': command({
      ...FOR_KEY_HOLDERS,
      args: ['name'],
      file: 'key',
      options: IMPORT_OPTIONS,
      async run(call) {
        const { args, options, signal } = call
        const label = notSelf(args[0]!, 'import')
        // Only validate `--format`. The actual format is detected from the file.
        keyFormatQuery.read(new URLSearchParams({ format: options.format }))
        const file = await uploadedFile(call, 'key', maxKeyFileBytes)
        return { ...kubosKey(await names.importKey(label, file, { signal }).catch(existing(label)), options) }
      }
    }),
    'key/rm': command({
      ...FOR_KEY_HOLDERS,
      args: ['name...'],
      readsStdin: true,
      options: LIST_OPTIONS,
      async run({ args, options, signal }) {
        // Look up all keys first, so that nothing is removed if any argument is wrong.
        const found = new Map<string, OwnName>()
        for (const which of args) {
          const name = await changeable(which, 'remove', signal)
          found.set(name.id, name)
        }
        for (const id of found.keys()) await names.remove(id, { signal })
        return { Keys: [...found.values()].map((name) => kubosKey(name, options)) }
      }
    }),
    'key/rename': command({
      ...FOR_KEY_HOLDERS,
      args: ['name', 'newName'],
      options: RENAME_OPTIONS,
      async run({ args: [was = '', to = ''], options, signal }) {
        notSelf(was, 'rename')
        notSelf(to, 'overwrite')
        const { id } = await changeable(was, 'rename', signal)
        // Try the rename first. With `--force`, this shows that the cluster accepts the change before the existing key
        // is deleted.
        const isInUse = (await names.rename(id, to, { signal }).catch(fallbackOn('name-exists'))) === undefined
        if (isInUse) {
          if (!options.force)
            throw new ApiError('name-exists', 'key by that name already exists, refusing to overwrite')
          await names.remove(to, { signal })
          await names.rename(id, to, { signal })
        }
        return { Was: was, Now: to, Id: options['ipns-base'](id), Overwrite: isInUse }
      }
    }),
    'key/sign': command({
      ...FOR_KEY_HOLDERS,
      file: 'data',
      options: { ...IPNS_BASE, ...KEY },
      async run(call) {
        const message = await uploadedFile(call, 'data', MAX_MESSAGE_BYTES)
        const name = await keyNamed(names, call.options.key, call)
        const signature = await names.sign(name.id, message, { signal: call.signal })
        return { Key: kubosKey(name, call.options), Signature: base64url.encode(signature) }
      }
    }),
    'key/verify': command({
      ...FOR_READERS,
      file: 'data',
      options: VERIFY_OPTIONS,
      async run(call) {
        const { options, signal } = call
        const signature = orUndefined(() => baseNamed(options.signature[0] ?? '').decode(options.signature))
        if (signature === undefined)
          throw new BadRequestError(`the signature must be in a multibase encoding, not ${quoted(options.signature)}`)
        const message = await uploadedFile(call, 'data', MAX_MESSAGE_BYTES)
        const { publicKey, ...key } = await verifierOf(names, options.key, signal)
        return { Key: kubosKey(key, options), SignatureValid: await verifyMessage(publicKey, message, signature) }
      }
    })
  }
}

/**
 * Finds the public key for `key/verify`, given a label or an ID. As in Kubo, the returned label is empty if the key was
 * given by its ID.
 */
async function verifierOf(names: OwnNames, which: string, signal: AbortSignal) {
  const given = idIn(which)
  const id = given ?? (await names.get(which, { signal }).catch(fallbackOn('name-not-found')))?.id
  if (id === undefined)
    throw new BadRequestError(`'${quoted(which)}' is not a known key, an IPNS Name, or a valid PeerID`)
  const publicKey = publicKeyIn(id) ?? (await names.publicKey(id, { signal }).catch(fallbackOn('name-not-found')))
  if (publicKey === undefined) throw new BadRequestError(`public key is not embedded in peer ID ${id}`)
  return { id, label: given === undefined ? which : '', publicKey }
}
