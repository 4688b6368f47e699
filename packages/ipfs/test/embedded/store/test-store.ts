/** A block store in a temporary folder, whose packs a test chooses. */

import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { LevelDatastore } from 'datastore-level'
import { CID } from 'multiformats/cid'
import type { IpfsBlock } from '../../../src/connector.ts'
import { BlockStore } from '../../../src/embedded/store/block-store.ts'
import type { DeletionPermit } from '../../../src/embedded/store/deletion-permit.ts'
import { PackSealer } from '../../../src/embedded/store/pack-sealer.ts'
import { temporaryFolder } from '../embedded-node.ts'

export async function until(condition: () => boolean): Promise<void> {
  for (const endMs = performance.now() + 50_000; !condition(); await delay(5))
    if (performance.now() > endMs) throw new Error(`timed out: ${condition}`)
}

/** For tests of the store alone, which has no gate. */
export const permitExcept = (isNeeded: (multihash: Uint8Array) => boolean): DeletionPermit =>
  ({
    allows: (multihash: Uint8Array) => !isNeeded(multihash),
    assertValid: () => undefined
  }) as unknown as DeletionPermit

export class TestStore {
  folder!: string
  blocks!: BlockStore
  database!: LevelDatastore

  static async open(): Promise<TestStore> {
    const test = new TestStore()
    test.folder = await temporaryFolder()
    await test.#open()
    return test
  }

  readonly has = ({ cid }: IpfsBlock): boolean => this.blocks.has(CID.parse(cid))

  /** Stores the blocks in a pack of their own. */
  async addPack(blocks: readonly IpfsBlock[]): Promise<void> {
    for (const { cid, bytes } of blocks) await this.blocks.put(CID.parse(cid), bytes)
    await this.restart()
  }

  /** Appends the missing tables. */
  async seal(): Promise<void> {
    const sealer = new PackSealer({
      blocks: this.blocks,
      repoStat: () => ({ repoSizeBytes: 0, storageMaxBytes: 1e12 })
    })
    sealer.start()
    await stopAfter(
      sealer,
      until(() => sealer.status().finishedAtMs !== undefined)
    )
  }

  /** Changes the byte at this distance from the start of a block. Its header begins at -43. */
  async flip(pack: number, block: IpfsBlock, distance = 0): Promise<void> {
    const path = this.blocks.packs.path(pack)
    const bytes = await readFile(path)
    bytes[bytes.indexOf(block.bytes) + distance]! ^= 0x40
    await writeFile(path, bytes, { flag: 'r+' })
  }

  /** @param lost - files of the node that are deleted meanwhile */
  async restart(...lost: string[]): Promise<void> {
    await this.#close()
    for (const name of lost) await rm(join(this.folder, name), { recursive: true })
    await this.#open()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#close()
    await rm(this.folder, { recursive: true, force: true })
  }

  async #open(): Promise<void> {
    this.database = new LevelDatastore(join(this.folder, 'index'))
    await this.database.open()
    this.blocks = new BlockStore({ folder: this.folder, database: this.database })
    this.blocks.open()
  }

  async #close(): Promise<void> {
    await this.blocks.close()
    await this.database.close()
  }
}

export async function stopAfter(running: { stop(): Promise<void> }, work: Promise<unknown>): Promise<void> {
  try {
    await work
  } finally {
    await running.stop()
  }
}
