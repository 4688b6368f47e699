/**
 * Fills a store for the benchmarks in `test/bench/store/`, and prints the roots of the pins (except for `held`).
 *
 *   fill.ts store <folder of a node> <small files> <large files>
 *   fill.ts pins <folder of a node> <pins>            one block for each pin
 *   fill.ts held <folder of a node> <pins> <peer>     one peer's part of a cluster's pins (`holdersOf`), and some garbage
 *   fill.ts packs <folder of a node> <packs>          one block in each pack, and no pins
 *   fill.ts car <file> <small files>                  the same content as `store`, for Kubo
 */

import { mkdirSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { FEW_MAPPED_TABLES } from '@quorate/base/disk'
import { LevelDatastore } from 'datastore-level'
import type { Change } from '../../src/embedded/store/block-index.ts'
import { BlockStore, openIndex, PinStore } from '../../src/embedded/store/index.ts'
import { archive, section } from '../blocks.ts'
import { BulkWriter } from './bulk-writer.ts'
import { cidOf, type FileBlock, fileOf, holdersOf, isGarbage, leafOf, SHAPES, type Shape } from './numbered-files.ts'

/** @param fill - resolves to the roots to pin */
async function fillStore(folder: string, fill: (writer: BulkWriter) => Promise<readonly FileBlock[]>): Promise<void> {
  mkdirSync(folder, { recursive: true })
  // Sorted keys stay in tables of the write buffer's size. A node writes in random order, and gets the smaller tables.
  const options = { compression: false, ...FEW_MAPPED_TABLES, writeBufferSize: FEW_MAPPED_TABLES.maxFileSize }
  const database = new LevelDatastore(join(folder, 'index'), options)
  await openIndex(database, folder, console)
  const blocks = new BlockStore({ folder, database })
  blocks.open()
  const writer = new BulkWriter(blocks)
  const roots = await fill(writer)
  // The pins go through the writer too, which is several times as fast as the store's own writes.
  const commit = async (changes: readonly Change[]): Promise<void> => {
    for (const change of changes) writer.keep(change)
  }
  const pins = new PinStore({ database, blocks: { commit } as BlockStore })
  for (const root of roots.toSorted((a, b) => (a.key < b.key ? -1 : 1)))
    await pins.put(cidOf(root), 'recursive', blocks.mark, root.dagBytes)
  await writer.finish(database)
  await blocks.close()
  await database.close()
  // Millions of single writes to a pipe fail, and `console.log` would not say so.
  if (kind !== 'held') process.stdout.write(roots.map((root) => `${cidOf(root)}\n`).join(''))
}

async function addFiles(writer: BulkWriter, shape: Shape, count: number): Promise<FileBlock[]> {
  const roots: FileBlock[] = []
  for (let number = 0; number < count; number++) {
    const file = fileOf(shape, number)
    for (const block of file) writer.add(block)
    if (writer.isPackFull) await writer.endPack({ withTable: true })
    if (!isGarbage(number)) roots.push(file.at(-1)!)
  }
  return roots
}

async function addPins(writer: BulkWriter, count: number): Promise<FileBlock[]> {
  const roots: FileBlock[] = []
  for (let number = 0; number < count; number++) {
    const leaf = leafOf(SHAPES.small, number, 0)
    writer.add(leaf)
    if (writer.isPackFull) await writer.endPack({ withTable: true })
    if (!isGarbage(number)) roots.push(leaf)
  }
  return roots
}

async function addHeld(writer: BulkWriter, count: number, peer: number): Promise<FileBlock[]> {
  const roots: FileBlock[] = []
  for (let number = 0; number < count; number++) {
    if (isGarbage(number)) writer.add(leafOf(SHAPES.small, number, 1))
    if (!holdersOf(number).includes(peer)) continue
    roots.push(leafOf(SHAPES.small, number, 0))
    writer.add(roots.at(-1)!)
    if (writer.isPackFull) await writer.endPack({ withTable: true })
  }
  return roots
}

async function addPacks(writer: BulkWriter, count: number): Promise<[]> {
  for (let pack = 1; pack <= count; pack++) {
    writer.add(leafOf(SHAPES.small, pack, 0))
    await writer.endPack({ withTable: false })
  }
  return []
}

function* carOf(count: number): Generator<Buffer> {
  const numbers = Array.from({ length: count }, (_, number) => number)
  const rootOf = (number: number): string => cidOf(fileOf(SHAPES.small, number).at(-1)!).toString()
  yield archive(numbers.filter((number) => !isGarbage(number)).map(rootOf), [])
  for (const number of numbers)
    yield Buffer.concat(
      fileOf(SHAPES.small, number).map(({ key, bytes }) => section(Buffer.from(key, 'latin1'), bytes))
    )
}

const [kind, path, count, largeCount] = process.argv.slice(2)
if (path === undefined) throw new Error('usage: fill.ts store|pins|held|packs|car <path> <count>…')
if (kind === 'car') await writeFile(path, carOf(Number(count)))
else if (kind === 'pins') await fillStore(path, (writer) => addPins(writer, Number(count)))
else if (kind === 'held') await fillStore(path, (writer) => addHeld(writer, Number(count), Number(largeCount)))
else if (kind === 'packs') await fillStore(path, (writer) => addPacks(writer, Number(count)))
else {
  await fillStore(path, async (writer) => [
    ...(await addFiles(writer, SHAPES.small, Number(count))),
    ...(await addFiles(writer, SHAPES.large, Number(largeCount)))
  ])
}
