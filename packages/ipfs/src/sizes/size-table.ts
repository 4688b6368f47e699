/**
 * Stores the sizes of pins in a LevelDB. That is the index of the embedded node, or a separate database if the peer
 * uses a Kubo daemon.
 *
 * The key is `/size/` followed by the *size ID*, which is a letter for the pin's mode followed by its CID in base32. A
 * size depends only on the mode and the CID. An entry therefore stays correct even if it outlives its pin, for example
 * after an older release that does not store sizes has used the folder.
 */

import { crc32 } from 'node:zlib'
import { Lock } from '@quorate/base'
import type { LevelDatastore } from 'datastore-level'
import { base32 } from 'multiformats/bases/base32'
import { CID } from 'multiformats/cid'
import type { MeasuredPin } from '../connector.ts'
import { parseCid } from '../dag/cids.ts'
import { IpfsRequestError } from '../errors.ts'
import type { PinMode, PinRoot } from '../types.ts'

const PREFIX = '/size/'
const PREFIX_END = '/size0'
const VERSION = 1
const TEXT = { valueEncoding: 'utf8' } as const
const PAGE_ENTRIES = 1024
/**
 * Maximum number of scans that may be running or waiting. Scans run one at a time, because each reads the whole table.
 */
const MAX_SCANS = 16

export type SizeChange =
  | { readonly type: 'put'; readonly key: string; readonly value: Uint8Array }
  | { readonly type: 'del'; readonly key: string }

/**
 * Returns the size ID of a pin.
 *
 * @param name - the bytes of the pin's CID in base32
 */
export const sizeId = (name: string, mode: PinMode): string => mode[0] + name

/** Returns the size ID of a pin. A CID that starts with `b` is already in base32, and is not parsed. */
export const sizeIdOf = ({ cid, mode }: PinRoot): string =>
  sizeId(cid.startsWith('b') ? cid : base32.encode(parseCid(cid).bytes), mode)

export const pinOfSizeId = (id: string): { readonly cid: CID; readonly mode: PinMode } => ({
  cid: CID.decode(base32.decode(id.slice(1))),
  mode: id.startsWith('r') ? 'recursive' : 'direct'
})

export const putSize = (id: string, bytes: number): SizeChange => ({
  type: 'put',
  key: PREFIX + id,
  value: Buffer.from(encode(PREFIX + id, bytes))
})

export const deleteSize = (id: string): SizeChange => ({ type: 'del', key: PREFIX + id })

/**
 * Encodes a value as the size, the format version and a checksum. The value is text, because LevelDB iterates over
 * strings faster than over buffers.
 */
const encode = (key: string, bytes: number): string => `${bytes} ${VERSION} ${crc32(`${key} ${bytes}`)}`

const uncheckedSize = (value: string): number => Number.parseInt(value, 10)

/** Whether an entry matches its checksum. A damaged entry is treated as missing, so the pin is measured again. */
const isIntact = (key: string, value: string): boolean => value === encode(key, uncheckedSize(value))

export class SizeTable {
  readonly #database: LevelDatastore['db']
  readonly #scanning = new Lock()
  #scans = 0

  constructor(database: LevelDatastore) {
    this.#database = database.db
  }

  async get(ids: readonly string[]): Promise<(number | undefined)[]> {
    const keys = ids.map((id) => PREFIX + id)
    const values = await this.#database.getMany<string, string>(keys, TEXT)
    return values.map((value, at) => (value && isIntact(keys[at]!, value) ? uncheckedSize(value) : undefined))
  }

  /** Returns the largest pins (see `PinSizes.largest`). It keeps at most `2 * limit` entries in memory. */
  async largest(limit: number, after: MeasuredPin | undefined, signal?: AbortSignal): Promise<MeasuredPin[]> {
    if (this.#scans >= MAX_SCANS)
      throw new IpfsRequestError(`${MAX_SCANS} searches for the largest pins are waiting already`)
    this.#scans++
    return await this.#scanning.run(() => this.#scan(limit, after, signal)).finally(() => this.#scans--)
  }

  async #scan(limit: number, after: MeasuredPin | undefined, signal?: AbortSignal): Promise<MeasuredPin[]> {
    const maxBytes = after?.bytes ?? Number.POSITIVE_INFINITY
    const afterKey = after === undefined ? '' : PREFIX + sizeIdOf(after)
    const found: { key: string; bytes: number }[] = []
    let tooSmall = -1
    // The sort is stable, so equal sizes stay in the order of their keys.
    const trim = (): void => {
      found.sort((a, b) => b.bytes - a.bytes).splice(limit)
      tooSmall = found[limit - 1]?.bytes ?? -1
    }
    const range = { gt: PREFIX, lt: PREFIX_END, highWaterMarkBytes: 128 * PAGE_ENTRIES }
    await using iterator = this.#database.iterator<string, string>({ ...range, ...TEXT })
    for (;;) {
      signal?.throwIfAborted()
      const page = await iterator.nextv(PAGE_ENTRIES)
      if (page.length === 0) break
      for (const [key, value] of page) {
        const bytes = uncheckedSize(value)
        if (bytes <= tooSmall || bytes > maxBytes || (bytes === maxBytes && key <= afterKey)) continue
        if (isIntact(key, value) && found.push({ key, bytes }) >= 2 * limit) trim()
      }
    }
    trim()
    return found.map(({ key, bytes }) => {
      const { cid, mode } = pinOfSizeId(key.slice(PREFIX.length))
      return { cid: cid.toString(), mode, bytes }
    })
  }
}
