/**
 * The database of libp2p's peer store and DHT. libp2p fails a connection or a stream if it cannot store what it has learned about the peer. So a value
 * that cannot be written, for example to a full disk, stays in memory. The next start learns it again. Used by `network.ts`.
 */

import type { AbortOptions } from '@quorate/base'
import { openDatabase } from '@quorate/base/disk'
import { LevelDatastore } from 'datastore-level'
import type { Key } from 'interface-datastore'

/** More than a cluster has members. */
const MAX_UNWRITTEN = 8192

class AddressStore extends LevelDatastore {
  readonly #unwritten = new Map<string, Uint8Array>()

  override async put(key: Key, value: Uint8Array, options?: AbortOptions): Promise<Key> {
    try {
      await super.put(key, value, options)
      this.#unwritten.delete(key.toString())
    } catch (error) {
      const isFull = this.#unwritten.size >= MAX_UNWRITTEN && !this.#unwritten.has(key.toString())
      if (isFull || options?.signal?.aborted === true) throw error
      this.#unwritten.set(key.toString(), value)
    }
    return key
  }

  override async get(key: Key, options?: AbortOptions): Promise<Uint8Array> {
    return this.#unwritten.get(key.toString()) ?? (await super.get(key, options))
  }

  override async has(key: Key, options?: AbortOptions): Promise<boolean> {
    return this.#unwritten.has(key.toString()) || (await super.has(key, options))
  }

  override async delete(key: Key, options?: AbortOptions): Promise<void> {
    this.#unwritten.delete(key.toString())
    await super.delete(key, options).catch(() => options?.signal?.throwIfAborted())
  }
}

/** Opens the database and reads all of it, because LevelDB notices some damage only then. @throws {Error} as `openDatabase` */
export async function openAddressStore(folder: string): Promise<LevelDatastore> {
  // A start writes the log as a table, out of the reserve if the disk is full. So the log is kept short.
  const store = new AddressStore(folder, { compression: false, writeBufferSize: 256 * 1024 })
  await openDatabase(store, folder)
  try {
    await store.db.iterator().all()
    return store
  } catch (error) {
    await store.close()
    throw error
  }
}
