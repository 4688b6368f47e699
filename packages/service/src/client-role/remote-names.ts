/**
 * The cluster's own names on a client, which asks a server for everything, and the server's answers. No call returns a key. One that is imported passes through
 * the memory of the client, and is not kept. A call may be repeated at another server, so each is safe to repeat.
 */

import type { AbortOptions } from '@quorate/base'
import { ApiError, type PeerIdString } from '@quorate/client/api'
import { checkKeyFileSize } from '../names/own/key-files.ts'
import { NETWORK_LOOKUP_MS } from '../names/own/network-record.ts'
import type { CreateNameOptions, ListedName, OwnName, OwnNames, PublishOptions, SavedName } from '../ports.ts'
import { rpcMethods } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'
import type { NameReceiver } from './followed-names.ts'
import type { ServerLink } from './server-link.ts'

const methods = rpcMethods.names

export interface RemoteNamesComponents {
  readonly rpc: PeerRpc
  readonly link: ServerLink
  readonly received: Pick<NameReceiver, 'arrival'>
}

type Call = { readonly signal: AbortSignal; readonly timeoutMs: number }

const codeOf = (error: unknown): unknown => (error as { code?: unknown }).code

const refuseKeys = (): Promise<never> =>
  Promise.reject(
    new ApiError(
      'forbidden',
      'this peer is a client, and keys of names are not sent to clients. Ask a server, with --host'
    )
  )

export class RemoteNames implements OwnNames {
  readonly #rpc: PeerRpc
  readonly #parts: RemoteNamesComponents
  readonly #timeoutMs: number

  constructor(components: RemoteNamesComponents, writeTimeoutMs: number) {
    this.#rpc = components.rpc
    this.#parts = components
    this.#timeoutMs = writeTimeoutMs + NETWORK_LOOKUP_MS
  }

  list(options: AbortOptions = {}): Promise<readonly ListedName[]> {
    return this.#ask('list the names', options, (server, call) =>
      Array.fromAsync(this.#rpc.stream(server, methods.list, null, call))
    )
  }

  get(which: string, options: AbortOptions = {}): Promise<OwnName> {
    return this.#ask('read a name', options, (server, call) => this.#rpc.call(server, methods.get, { which }, call))
  }

  async create(label: string, options: CreateNameOptions = {}): Promise<OwnName> {
    const { keyType, bits } = options
    const isFree = await this.get(label, options).then(
      () => false,
      (error: unknown) => (codeOf(error) === 'name-not-found' ? true : Promise.reject(error))
    )
    let attempts = 0
    return await this.#change('create a name', options, async (server, call) => {
      const isRepeated = attempts++ > 0
      try {
        return await this.#rpc.call(server, methods.create, { label, keyType, bits }, call)
      } catch (error) {
        // The earlier attempt has created it.
        if (!isFree || !isRepeated || codeOf(error) !== 'name-exists') throw error
        return await this.#rpc.call(server, methods.get, { which: label }, call)
      }
    })
  }

  publish(which: string, value: string, options: PublishOptions = {}): Promise<OwnName> {
    const { ttlMs, lifetimeMs, ifValue } = options
    return this.#change('publish a name', options, (server, call) =>
      this.#rpc.call(server, methods.publish, { which, value, ttlMs, lifetimeMs, ifValue }, call)
    )
  }

  async rename(which: string, label: string, options: AbortOptions = {}): Promise<OwnName> {
    const { id } = await this.get(which, options)
    return await this.#change('rename a name', options, (server, call) =>
      this.#rpc.call(server, methods.rename, { which: id, label }, call)
    )
  }

  async remove(which: string, options: AbortOptions = {}): Promise<OwnName> {
    // By its ID, so that a repeated call cannot remove a new name with the same label.
    const name = await this.get(which, options)
    await this.#ask('remove a name', options, (server, call) =>
      this.#rpc.call(server, methods.remove, { which: name.id }, call)
    ).catch((error: unknown) => {
      if (codeOf(error) !== 'name-not-found') throw error
    })
    await this.#parts.received.arrival(name.id, undefined)
    return name
  }

  async importKey(label: string, key: Uint8Array, options: AbortOptions = {}): Promise<OwnName> {
    checkKeyFileSize(key)
    return await this.#change('import a key', options, (server, call) =>
      this.#rpc.call(server, methods.importKey, { label, key }, call)
    )
  }

  exportKey(): Promise<Uint8Array> {
    return refuseKeys()
  }

  saved(): Promise<readonly SavedName[]> {
    return refuseKeys()
  }

  restore(saved: SavedName, options: AbortOptions = {}): Promise<'restored' | 'present'> {
    return this.#ask('restore a name', options, (server, call) => this.#rpc.call(server, methods.restore, saved, call))
  }

  #ask<T>(what: string, options: AbortOptions, ask: (server: PeerIdString, call: Call) => Promise<T>): Promise<T> {
    return this.#parts.link.ask(what, options, (server, signal) => ask(server, { signal, timeoutMs: this.#timeoutMs }))
  }

  async #change(
    what: string,
    options: AbortOptions,
    ask: (server: PeerIdString, call: Call) => Promise<OwnName>
  ): Promise<OwnName> {
    const name = await this.#ask(what, options, ask)
    await this.#parts.received.arrival(name.id, name.revision)
    return name
  }
}

/** @param notReady - why this server cannot answer yet */
export function answerNames(rpc: PeerRpc, local: OwnNames, notReady: () => string | undefined): void {
  const names = (): OwnNames => {
    const reason = notReady()
    if (reason !== undefined) throw new ApiError('not-ready', reason)
    return local
  }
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
