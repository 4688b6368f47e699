/**
 * The database behind libp2p's peer store and DHT. libp2p fails a connection or a stream if it cannot store what it has
 * learned about the peer. To prevent that, a value that cannot be written, for example because the disk is full, is
 * kept in memory. After a restart, libp2p learns the value again. Used by `network.ts`.
 */

import type { AbortOptions } from '@quorate/base'
import { openDatabase } from '@quorate/base/disk'
import { LevelDatastore } from 'datastore-level'
import type { Key } from 'interface-datastore'

/** Maximum number of unwritten values in memory. It is larger than the number of members in any cluster. */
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

/**
 * Opens the database and reads all its entries, because LevelDB detects some damage only on reading.
 *
 * @throws {Error} the same errors as `openDatabase`
 */
export async function openAddressStore(folder: string): Promise<LevelDatastore> {
  // When LevelDB opens, it converts its log into a table file. On a full disk that space comes out of the disk reserve,
  // so a small write buffer keeps the log short.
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
