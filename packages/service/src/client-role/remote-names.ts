/**
 * The cluster's own names on a client, which asks a server for everything, and the server's answers. No call returns a key. One that is imported passes through
 * the memory of the client, and is not kept. A call may be repeated at another server, so each is safe to repeat.
 */

import type { AbortOptions } from '@quorate/base'
import { errorCode } from '@quorate/base'
import { ApiError } from '@quorate/client/api'
import { checkKeyFileSize } from '../names/own/key-files.ts'
import { NETWORK_LOOKUP_MS } from '../names/own/network-record.ts'
import type { CreateNameOptions, ListedName, OwnName, OwnNames, PublishOptions, SavedName } from '../ports.ts'
import { type RpcRequest, type RpcResponse, rpcMethods, type UnaryMethod } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'
import type { NameReceiver } from './followed-names.ts'
import type { ServerLink, Terms } from './server-link.ts'

const methods = rpcMethods.names

export interface RemoteNamesComponents {
  readonly rpc: PeerRpc
  readonly link: ServerLink
  readonly received: Pick<NameReceiver, 'arrival'>
}

const refuseKeys = (): Promise<never> =>
  Promise.reject(
    new ApiError(
      'forbidden',
      'this peer is a client, and keys of names are not sent to clients. Ask a server, with --host'
    )
  )

export class RemoteNames implements OwnNames {
  readonly #parts: RemoteNamesComponents
  readonly #terms: Terms

  constructor(components: RemoteNamesComponents, writeTimeoutMs: number) {
    this.#parts = components
    this.#terms = { timeoutMs: writeTimeoutMs + NETWORK_LOOKUP_MS }
  }

  list(options: AbortOptions = {}): Promise<readonly ListedName[]> {
    return this.#parts.link.collect('list the names', methods.list, null, options, this.#terms)
  }

  get(which: string, options: AbortOptions = {}): Promise<OwnName> {
    return this.#call('read a name', methods.get, { which }, options)
  }

  async create(label: string, options: CreateNameOptions = {}): Promise<OwnName> {
    const { keyType, bits } = options
    const isFree = await this.get(label, options).then(
      () => false,
      (error: unknown) => (errorCode(error) === 'name-not-found' ? true : Promise.reject(error))
    )
    const { link, rpc } = this.#parts
    let attempts = 0
    const created = await link.ask('create a name', options, async (server, signal) => {
      const call = { ...this.#terms, signal }
      const isRepeated = attempts++ > 0
      try {
        return await rpc.call(server, methods.create, { label, keyType, bits }, call)
      } catch (error) {
        // The earlier attempt has created it.
        if (!isFree || !isRepeated || errorCode(error) !== 'name-exists') throw error
        return await rpc.call(server, methods.get, { which: label }, call)
      }
    })
    return await this.#arrived(created)
  }

  async publish(which: string, value: string, options: PublishOptions = {}): Promise<OwnName> {
    const { ttlMs, lifetimeMs, ifValue } = options
    return await this.#arrived(
      await this.#call('publish a name', methods.publish, { which, value, ttlMs, lifetimeMs, ifValue }, options)
    )
  }

  async rename(which: string, label: string, options: AbortOptions = {}): Promise<OwnName> {
    const { id } = await this.get(which, options)
    return await this.#arrived(await this.#call('rename a name', methods.rename, { which: id, label }, options))
  }

  async remove(which: string, options: AbortOptions = {}): Promise<OwnName> {
    // By its ID, so that a repeated call cannot remove a new name with the same label.
    const name = await this.get(which, options)
    await this.#call('remove a name', methods.remove, { which: name.id }, options).catch((error: unknown) => {
      if (errorCode(error) !== 'name-not-found') throw error
    })
    await this.#parts.received.arrival(name.id, undefined)
    return name
  }

  async importKey(label: string, key: Uint8Array, options: AbortOptions = {}): Promise<OwnName> {
    checkKeyFileSize(key)
    return await this.#arrived(await this.#call('import a key', methods.importKey, { label, key }, options))
  }

  exportKey(): Promise<Uint8Array> {
    return refuseKeys()
  }

  saved(): Promise<readonly SavedName[]> {
    return refuseKeys()
  }

  restore(saved: SavedName, options: AbortOptions = {}): Promise<'restored' | 'present'> {
    return this.#call('restore a name', methods.restore, saved, options)
  }

  #call<M extends UnaryMethod>(
    what: string,
    method: M,
    request: RpcRequest<M>,
    options: AbortOptions
  ): Promise<RpcResponse<M>> {
    return this.#parts.link.call(what, method, request, options, this.#terms)
  }

  /** Waits until this client has received the changed name. */
  async #arrived(name: OwnName): Promise<OwnName> {
    await this.#parts.received.arrival(name.id, name.revision)
    return name
  }
}

/** @param names - throws if this server cannot answer yet */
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
  rpc.handle(methods.restore, (saved, { signal }) => names().restore(saved, { signal }))
}
