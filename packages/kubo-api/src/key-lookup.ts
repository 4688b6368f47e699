/**
 * Helps the proxy's commands to look up the cluster's IPNS keys and to format them for a response.
 *
 * In Kubo, the key `self` is the identity of the node. Here it is an ordinary name of the cluster, because a name that
 * only one peer could sign would be lost with that peer. It is created when an admin first needs it.
 */

import { fallbackOn } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import { senderOf } from '@quorate/http'
import type { OwnName, OwnNames } from '@quorate/ports'
import { nameOfId } from '@quorate/rules'
import { base36 } from 'multiformats/bases/base36'
import type { RawCall } from './commands.ts'
import { isLimited } from './limited-parts.ts'
import { type Option, quoted, text } from './options.ts'
import { baseNamed } from './read-call.ts'

export const SELF = 'self'

export interface KubosKey {
  readonly Name: string
  readonly Id: string
}

/**
 * Declares an option such as `--ipns-base`, with `absent` as its default. The parsed value is a function that formats a
 * peer ID in the chosen base.
 */
export const idBase =
  (absent: string): Option<(id: string) => string> =>
  (values, name) => {
    const word = text(absent)(values, name)
    if (word === 'b58mh' || word === 'v0') return (id) => id
    const base = baseNamed(word)
    return (id) => base.encode(base36.decode(nameOfId(id)))
  }

export const IPNS_BASE = { 'ipns-base': idBase('base36') }
export const KEY = { 'key|k': text(SELF) }

export const kubosKey = (
  { label, id }: Pick<OwnName, 'label' | 'id'>,
  options: { readonly 'ipns-base': (id: string) => string }
): KubosKey => ({ Name: label, Id: options['ipns-base'](id) })

export function isAdmin({ request }: Pick<RawCall, 'request'>): boolean {
  const sender = senderOf(request)
  return sender?.role === 'admin' && !isLimited(sender)
}

/** Returns the key with this label or ID. If an admin asks for `self` and it does not exist, it is created. */
export async function keyNamed(
  names: OwnNames,
  which: string,
  call: Pick<RawCall, 'request' | 'signal'>
): Promise<OwnName> {
  const { signal } = call
  const found = await names.get(which, { signal }).catch(fallbackOn('name-not-found'))
  if (found !== undefined) return found
  if (which !== SELF) throw new ApiError('name-not-found', `no key by the given name was found: ${quoted(which)}`)
  if (senderOf(call.request)?.owner !== undefined)
    throw new ApiError(
      'name-not-found',
      'an owner has no key "self". Create a key with "ipfs key gen", and name it with --key'
    )
  if (!isAdmin(call))
    throw new ApiError('role-missing', 'the cluster has no key "self" yet. An admin creates it with "ipfs key ls"')
  // If several requests create `self` concurrently, only one succeeds. The others then read the key that it created.
  return (await names.create(SELF, { signal }).catch(fallbackOn('name-exists'))) ?? (await names.get(SELF, { signal }))
}
