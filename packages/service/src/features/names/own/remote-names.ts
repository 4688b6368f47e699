/**
 * What a client adds to the relayed operations on the cluster's own names.
 * Each call may be retried at another server, so each must be safe to repeat.
 *
 * No call returns a private key. A key that is imported through a client passes through its memory, but is not stored
 * there.
 */

import { errorCode, fallbackOn } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import type { OwnName, OwnNames } from '@quorate/ports'
import { relay } from '../../../client-role/relay.ts'
import type { ServerCalls } from '../../feature.ts'
import { nameCalls as methods } from '../calls.ts'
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

export function remoteNames(client: ServerCalls, received: NameReceiver): OwnNames {
  const { rpc, link, writeTimeoutMs } = client
  const policy = { timeoutMs: writeTimeoutMs + NETWORK_LOOKUP_MS }
  const names = relay(methods, client, policy)
  /** Waits until the changed name has arrived at this client in the stream from its server. */
  const arrived = async (name: OwnName): Promise<OwnName> => {
    await received.arrival(name.id, name.revision)
    return name
  }
  return {
    ...names,
    async create(label, options = {}) {
      const { keyType, bits } = options
      const isFree = await names.get(label, options).then(() => false, fallbackOn('name-not-found', true))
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
    publish: (...args) => names.publish(...args).then(arrived),
    async rename(which, label, options) {
      return await arrived(await names.rename(ownedId(await names.get(which, options)), label, options))
    },
    async remove(which, options) {
      // Remove the name by its ID, so that a retry cannot remove a new name that has the same label.
      const name = await names.get(which, options)
      await names.remove(ownedId(name), options).catch(fallbackOn('name-not-found'))
      await received.arrival(name.id, undefined)
      return name
    },
    async importKey(label, key, options) {
      checkKeyFileSize(key)
      return await arrived(await names.importKey(label, key, options))
    },
    exportKey: refuseKeys,
    saved: refuseKeys
  }
}
