/**
 * The cluster's own names on a client, which sends every operation to a server, and the server's handlers for these
 * calls. Each call may be retried at another server, so each must be safe to repeat.
 *
 * No call returns a private key. A key that is imported through a client passes through its memory, but is not stored
 * there.
 */

import { errorCode } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import type { OwnName, OwnNames } from '@quorate/ports'
import type { CallPolicy } from '../../../client-role/server-link.ts'
import type { PeerRpc } from '../../../cluster/rpc/peer-rpc.ts'
import type { ClientParts } from '../../feature.ts'
import { nameMethods as methods } from '../calls.ts'
import type { NameReceiver } from './followed-names.ts'
import { checkKeyFileSize } from './key-files.ts'
import { ownedId } from './labels.ts'
import { NETWORK_LOOKUP_MS } from './network-record.ts'

const refuseKeys = (): Promise<never> =>
  Promise.reject(
    new ApiError(
      'forbidden',
      'this peer is a client, and keys of names are not sent to clients. Ask a server, with --host'
    )
  )

export function remoteNames({ rpc, link, writeTimeoutMs }: ClientParts, received: NameReceiver): OwnNames {
  const policy: CallPolicy = { timeoutMs: writeTimeoutMs + NETWORK_LOOKUP_MS }
  const get: OwnNames['get'] = (which, options = {}) =>
    link.call('read a name', methods.get, { which }, options, policy)
  /** Waits until the changed name has arrived at this client in the stream from its server. */
  const arrived = async (name: OwnName): Promise<OwnName> => {
    await received.arrival(name.id, name.revision)
    return name
  }
  return {
    list: (options = {}) => link.collect('list the names', methods.list, null, options, policy),
    get,
    async create(label, options = {}) {
      const { keyType, bits } = options
      const isFree = await get(label, options).then(
        () => false,
        (error: unknown) => (errorCode(error) === 'name-not-found' ? true : Promise.reject(error))
      )
      let attempts = 0
      const created = await link.ask('create a name', options, async (server, signal) => {
        const call = { ...policy, signal }
        const isRepeated = attempts++ > 0
        try {
          return await rpc.call(server, methods.create, { label, keyType, bits }, call)
        } catch (error) {
          // If the label was free before and this is a retry, an earlier attempt has created the name.
          if (!isFree || !isRepeated || errorCode(error) !== 'name-exists') throw error
          return await rpc.call(server, methods.get, { which: label }, call)
        }
      })
      return await arrived(created)
    },
    async publish(which, value, options = {}) {
      const { ttlMs, lifetimeMs, ifValue, isLimited } = options
      const request = { which, value, ttlMs, lifetimeMs, ifValue, isLimited }
      return await arrived(await link.call('publish a name', methods.publish, request, options, policy))
    },
    async rename(which, label, options = {}) {
      const id = ownedId(await get(which, options))
      return await arrived(await link.call('rename a name', methods.rename, { which: id, label }, options, policy))
    },
    async remove(which, options = {}) {
      // Remove the name by its ID, so that a retry cannot remove a new name that has the same label.
      const name = await get(which, options)
      await link
        .call('remove a name', methods.remove, { which: ownedId(name) }, options, policy)
        .catch((error: unknown) => {
          if (errorCode(error) !== 'name-not-found') throw error
        })
      await received.arrival(name.id, undefined)
      return name
    },
    async importKey(label, key, options = {}) {
      checkKeyFileSize(key)
      return await arrived(await link.call('import a key', methods.importKey, { label, key }, options, policy))
    },
    sign: (which, message, options = {}) =>
      link.call('sign a message', methods.sign, { which, message }, options, policy),
    publicKey: (which, options = {}) => link.call('read a public key', methods.publicKey, { which }, options, policy),
    exportKey: refuseKeys,
    saved: refuseKeys,
    restore: (saved, options = {}) => link.call('restore a name', methods.restore, saved, options, policy)
  }
}

/**
 * Registers the server's handlers.
 *
 * @param names - returns the server's names, or throws if this server cannot answer yet
 */
export function answerNames(rpc: PeerRpc, names: () => OwnNames): void {
  rpc.handleStream(methods.list, async function* (_request, { signal }) {
    yield* await names().list({ signal })
  })
  rpc.handle(methods.get, ({ which }, { signal }) => names().get(which, { signal }))
  rpc.handle(methods.create, ({ label, ...options }, { signal }) => names().create(label, { ...options, signal }))
  rpc.handle(methods.publish, ({ which, value, ...options }, { signal }) =>
    names().publish(which, value, { ...options, signal })
  )
  rpc.handle(methods.rename, ({ which, label }, { signal }) => names().rename(which, label, { signal }))
  rpc.handle(methods.remove, ({ which }, { signal }) => names().remove(which, { signal }))
  rpc.handle(methods.importKey, ({ label, key }, { signal }) => names().importKey(label, key, { signal }))
  rpc.handle(methods.sign, ({ which, message }, { signal }) => names().sign(which, message, { signal }))
  rpc.handle(methods.publicKey, ({ which }, { signal }) => names().publicKey(which, { signal }))
  rpc.handle(methods.restore, (saved, { signal }) => names().restore(saved, { signal }))
}
