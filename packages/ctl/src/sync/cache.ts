/**
 * The files in which `sync` remembers the CIDs of a source, the parts that it has sent, and its last runs. A file
 * that is missing, damaged or somebody else's is treated as empty, and what it says is compared with the cluster.
 */

import { hash } from 'node:crypto'
import { closeSync, existsSync, fstatSync, mkdirSync, openSync, readFileSync, realpathSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { homedir } from 'node:os'
import { dirname, isAbsolute, join } from 'node:path'
import { deserialize, serialize } from 'node:v8'
import { orUndefined } from '@quorate/base'
import { replaceFile } from '@quorate/base/disk'
import type { Context } from '../context.ts'
import { errorMessage } from '../io.ts'

/** Increase this when the content of the files changes, or when the importer computes other CIDs. */
const FORMAT = 1
const CHECKSUM_BYTES = 32
/** The contexts of the commands that have reported a failure. */
const warned = new WeakSet<object>()

function folderOf({ env }: Context['io']): string | undefined {
  const { XDG_CACHE_HOME: given = '', HOME: home = orUndefined(homedir) } = env
  const folder = isAbsolute(given) ? given : home && join(home, '.cache')
  return folder ? join(folder, 'quorate', 'sync') : undefined
}

/** Returns the real path of the cache. It creates the folder, because doing so later would change its parents. */
export const openCacheFolder = (io: Context['io']): string | undefined =>
  orUndefined(() => {
    mkdirSync(folderOf(io) ?? '', { recursive: true, mode: 0o700 })
    return realpathSync(folderOf(io)!)
  })

export class CacheFile<T> {
  readonly #context: Pick<Context, 'warn'>
  readonly #path: string | undefined
  readonly #key: string

  /** @param key - everything on which the content depends. Different keys have different files */
  constructor(context: Pick<Context, 'warn' | 'io'>, key: readonly unknown[]) {
    const folder = folderOf(context.io)
    this.#context = context
    this.#key = hash('sha256', JSON.stringify([FORMAT, ...key]))
    this.#path = folder && join(folder, this.#key)
  }

  exists(): boolean {
    return existsSync(this.#path ?? '')
  }

  read(): T | undefined {
    return orUndefined(() => {
      const file = openSync(this.#path ?? '', 'r')
      try {
        const { uid, mode } = fstatSync(file)
        if (process.getuid !== undefined && (uid !== process.getuid() || (mode & 0o022) !== 0)) return undefined
        const bytes = readFileSync(file)
        const content = bytes.subarray(CHECKSUM_BYTES)
        if (!hash('sha256', content, 'buffer').equals(bytes.subarray(0, CHECKSUM_BYTES))) return undefined
        const { key, value } = deserialize(content) as { key: string; value: T }
        return key === this.#key ? value : undefined
      } finally {
        closeSync(file)
      }
    })
  }

  /** Replaces the file atomically, so that of two concurrent runs the later one wins. A failure is only a warning. */
  async write(value: T): Promise<void> {
    try {
      if (this.#path === undefined) throw new Error('there is no home folder. Set XDG_CACHE_HOME')
      const content = serialize({ key: this.#key, value })
      mkdirSync(dirname(this.#path), { recursive: true, mode: 0o700 })
      await replaceFile(this.#path, Buffer.concat([hash('sha256', content, 'buffer'), content]), { mode: 0o600 })
    } catch (error) {
      if (warned.has(this.#context)) return
      warned.add(this.#context)
      await this.#context.warn(
        `cannot write the cache, so the next sync takes longer, and asks about every folder that has become empty: ${errorMessage(error)}`
      )
    }
  }

  async remove(): Promise<void> {
    if (this.#path !== undefined) await rm(this.#path, { force: true }).catch(() => undefined)
  }
}
