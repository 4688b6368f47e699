/**
 * Migrates the embedded IPFS node's repository from format 1 (`old-repository.ts`) to the current format, by moving its
 * blocks into packs and its pins into the index. Called by `prepare.ts` before the IPFS node starts.
 *
 * The migration does not record its progress. Whatever is still in an old folder has to be moved, and moving it twice
 * does no harm, so the process may be killed at any point. Pins are moved last, because a pin must not be stored
 * without its blocks.
 */

import { existsSync } from 'node:fs'
import { rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { errorMessage, type Logger, orUndefined } from '@quorate/base'
import { isDamage, syncFolder } from '@quorate/base/disk'
import { StartError } from '@quorate/config/errors'
import { BlockStore, noteLostPins, openIndex, PinStore, type StoredPin } from '@quorate/ipfs/store'
import { LevelDatastore } from 'datastore-level'
import { CID } from 'multiformats/cid'
import { scanPages } from '../../state/store/level-store.ts'
import { openRepaired, repair } from '../../state/store/renewable-store.ts'
import { moveBlocks } from './move-blocks.ts'
import { OLD_FOLDERS } from './old-repository.ts'

export interface MigrationInit {
  /** Path of the folder `ipfs/`. */
  readonly folder: string
  /**
   * The storage limit, or 0 for none. It only determines the pack size. All blocks are moved even if they exceed it.
   */
  readonly storageMaxBytes: number
  readonly logger: Logger
  /** Stops the migration after the current batch. */
  readonly signal: AbortSignal
}

/** Runs the migration, or continues an interrupted one. @throws {StartError} if the disk is full or fails */
export async function migrateRepository(init: MigrationInit): Promise<void> {
  try {
    await migrate(init)
  } catch (error) {
    init.signal.throwIfAborted()
    throw new StartError(
      `cannot migrate ${init.folder} to the current format: ${errorMessage(error)}. ` +
        'Nothing is lost. Remove the cause and start the peer again, which continues the migration',
      { cause: error }
    )
  }
}

async function migrate(init: MigrationInit): Promise<void> {
  const { folder, logger, signal } = init
  await rm(join(folder, OLD_FOLDERS.incomplete), { recursive: true, force: true })
  await rm(join(folder, OLD_FOLDERS.copiedPins), { recursive: true, force: true })
  await using parts = new AsyncDisposableStack()
  const database = new LevelDatastore(join(folder, 'index'), { compression: false })
  parts.defer(() => database.close())
  await openIndex(database, folder, logger)
  const blocks = new BlockStore({ folder, database, maxBytes: init.storageMaxBytes || Number.POSITIVE_INFINITY })
  blocks.open()
  parts.defer(() => blocks.close())
  // The new folders must be durable before the first old file is deleted, in case the power fails.
  await syncFolder(folder)
  const oldBlocks = join(folder, OLD_FOLDERS.blocks)
  if (existsSync(oldBlocks)) await moveBlocks({ from: oldBlocks, into: blocks, logger, signal })
  if (existsSync(join(folder, OLD_FOLDERS.pins))) await movePins(init, blocks, new PinStore({ database, blocks }))
}

async function movePins({ folder, logger, signal }: MigrationInit, blocks: BlockStore, pins: PinStore): Promise<void> {
  const from = join(folder, OLD_FOLDERS.pins)
  const old = new LevelDatastore(from)
  let isDamaged = false
  const noteDamage = (): void => {
    isDamaged = true
  }
  // A format 1 repository may have lost blocks of its pins. Recording a loss makes the IPFS node check for such pins.
  await blocks.noteLoss()
  let count = 0
  const copyAll = async (): Promise<void> => {
    count = 0
    await openRepaired(old, from, logger, noteDamage)
    for await (const page of scanPages(old, '/pin/', { signal })) {
      const readable = page.flatMap(([, value]) => decodePin(value) ?? [])
      if (readable.length < page.length) noteDamage()
      // If the index already has a pin for the CID, that pin is newer and must not be overwritten.
      const missing = readable.filter(({ cid }) => pins.get(cid) === undefined)
      await Promise.all(missing.map(({ cid, mode }) => pins.put(cid, mode, blocks.mark)))
      const lost = missing.find(({ cid, mode }) => pins.get(cid) !== mode)
      if (lost !== undefined) throw new Error(`the pin of ${lost.cid} cannot be read back from the index`)
      count += readable.length
    }
  }
  try {
    await copyAll().catch(async (error: unknown) => {
      // LevelDB notices some damage only when it reads a record.
      if (!isDamage(error)) throw error
      noteDamage()
      await repair(old, from)
      await copyAll()
    })
  } finally {
    await old.close()
  }
  const to = join(folder, isDamaged ? `pins.damaged-${Date.now()}` : OLD_FOLDERS.copiedPins)
  if (isDamaged) await noteLostPins(folder)
  await rename(from, to)
  await syncFolder(folder)
  if (isDamaged)
    logger.warn({ backup: to }, 'the old list of pins is damaged: the missing pins are taken from the pinset')
  else await rm(to, { recursive: true })
  logger.info({ pins: count }, 'moved the pins of format 1 into the index')
}

/** Decodes a pin record of format 1. Returns undefined if the record is damaged. */
function decodePin(value: Uint8Array): StoredPin | undefined {
  const mode = ({ r: 'recursive', d: 'direct' } as const)[String.fromCharCode(value[0] ?? 0)]
  return mode && orUndefined(() => ({ mode, cid: CID.decode(value.slice(1)) }))
}
