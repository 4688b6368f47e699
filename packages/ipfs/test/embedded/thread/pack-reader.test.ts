import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { closeSync, existsSync, openSync, readdirSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs'
import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { after, describe, it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { crc32 } from 'node:zlib'
import type { IpfsBlock } from '../../../src/connector.ts'
import { parseCid } from '../../../src/dag/cids.ts'
import { contentOf, type OpenFile, openEntry } from '../../../src/dag/index.ts'
import { readableBlocks } from '../../../src/dag/readable-blocks.ts'
import { packPath } from '../../../src/embedded/store/pack-files.ts'
import { PackReader } from '../../../src/embedded/store/pack-reader.ts'
import { collect, randomBlock, streamOf } from '../../blocks.ts'
import { bytesOf, file, importAll } from '../../import/uploads.ts'
import { embeddedNode } from '../embedded-node.ts'

const { connector, folder, remove } = await embeddedNode()
after(remove)
const packs = join(folder, 'packs')
const store = async (blocks: readonly IpfsBlock[]) => (await connector.putBlocks(streamOf(blocks))).release()
const readStored = async (cid: string) => (await connector.embedded!.readStored([parseCid(cid)]))[0]
const hasStored = (cid: string) => connector.embedded!.hasStored!(parseCid(cid))

function hasDeletedPackOpen(): boolean {
  if (!existsSync('/proc/self/fd')) return false
  return readdirSync('/proc/self/fd').some((name) => {
    try {
      return readlinkSync(`/proc/self/fd/${name}`).endsWith('.pack (deleted)')
    } catch {
      return false
    }
  })
}

it('rewrites a pack with little garbage, unless the collection only has to make room', async (t) => {
  const node = await embeddedNode()
  t.after(node.remove)
  const [kept, garbage] = [randomBlock(100_000), randomBlock(1000)]
  ;(await node.connector.putBlocks(streamOf([kept, garbage]))).release()
  await node.connector.pin(kept.cid, { mode: 'recursive' })
  const folder = join(node.folder, 'packs')
  const hasRemains = () =>
    readdirSync(folder).some((name) => readFileSync(join(folder, name)).includes(Buffer.from(garbage.bytes)))
  assert.equal((await collect(node.connector.repoGc({ isForSpace: true }))).length, 1)
  assert.equal(hasRemains(), true)
  await collect(node.connector.repoGc())
  assert.equal(hasRemains(), false)
})

describe('reading packs on the main thread', () => {
  it('continues a file whose pack is compacted, finds no deleted block, and closes the old pack', async () => {
    const content = bytesOf(4_000_000, 'file')
    const { root, blocks } = await importAll([file('f', content)])
    const garbage = randomBlock(2_000_000)
    await store([...blocks, garbage])
    await connector.pin(root, { mode: 'recursive' })
    assert.deepEqual(await readStored(garbage.cid), garbage.bytes)
    assert.equal(await hasStored(garbage.cid), true)
    const entry = await openEntry(parseCid(root), readableBlocks(connector, new AbortController().signal))
    const reader = contentOf(entry as OpenFile)
    const first = (await reader.next()).value as Uint8Array
    const [oldPack] = readdirSync(packs)
    await collect(connector.repoGc())
    assert.ok(!readdirSync(packs).includes(oldPack!))
    assert.equal(await readStored(garbage.cid), undefined)
    assert.equal(await hasStored(garbage.cid), false)
    assert.ok(Buffer.concat([first, ...(await collect(reader))]).equals(content))
    const deadline = AbortSignal.timeout(10_000)
    while (hasDeletedPackOpen()) await delay(50, undefined, { signal: deadline })
  })

  it('gives no block with a flipped bit, and leaves it to the node to withdraw the pin', async () => {
    const block = randomBlock(1000)
    await store([block])
    await connector.pin(block.cid, { mode: 'recursive' })
    assert.deepEqual(await readStored(block.cid), block.bytes)
    const path = join(packs, readdirSync(packs).sort().at(-1)!)
    const bytes = readFileSync(path)
    bytes[bytes.indexOf(block.bytes) + 500]! ^= 1
    writeFileSync(path, bytes, { flag: 'r+' })
    assert.equal(await readStored(block.cid), undefined)
    const done = new AbortController()
    const reading = readableBlocks(connector, done.signal).read(parseCid(block.cid))
    const deadline = AbortSignal.timeout(10_000)
    while ((await connector.pinLsCid(block.cid)) !== undefined) await delay(10, undefined, { signal: deadline })
    done.abort()
    await assert.rejects(reading)
  })

  it('reads neighbours together, in any order, and loses only the damaged one among them', async () => {
    const bytes = bytesOf(100_000, 'run')
    writeFileSync(packPath(folder, 70), bytes)
    const places = [50_000, 0, 1000, 2100, 0].map((offset) => {
      return {
        pack: 70,
        offset,
        bytes: 1000,
        checksum: offset === 1000 ? 0 : crc32(bytes.subarray(offset, offset + 1000))
      }
    })
    const reader = new PackReader(folder)
    const found = await reader.readAll(places).finally(() => reader.close())
    const [far, first, damaged, third, again] = places.map((place) => found.get(place))
    assert.deepEqual(
      [far, first, third, again].map((block) => Buffer.from(block!)),
      [50_000, 0, 2100, 0].map((offset) => Buffer.from(bytes.subarray(offset, offset + 1000)))
    )
    assert.deepEqual(
      [damaged, first!.buffer === third!.buffer, first!.buffer === far!.buffer],
      [undefined, true, false]
    )
  })

  it('keeps no gaps between tiny neighbours in memory', async () => {
    writeFileSync(packPath(folder, 71), Buffer.alloc(100_000))
    const checksum = crc32(Buffer.alloc(10))
    const places = [0, 8000, 16_000].map((offset) => ({ pack: 71, offset, bytes: 10, checksum }))
    const reader = new PackReader(folder)
    const found = await reader.readAll(places).finally(() => reader.close())
    assert.deepEqual(
      Array.from(found.values(), (block) => block?.buffer.byteLength),
      [10, 10, 10]
    )
  })

  it('waits for no read of a disk that hangs, and leaves the thread pool to others', async () => {
    const fifo = packPath(folder, 7)
    execFileSync('mkfifo', [fifo])
    const place = { pack: 7, folder, offset: 0, bytes: 1, checksum: 0 }
    const reader = new PackReader(packs, async (cids) => cids.map(() => place))
    try {
      const reads = Array.from({ length: 100 }, (_, at) => reader.read([String(at)], AbortSignal.timeout(60_000)))
      const read = await Promise.race([Promise.all(reads), delay(30_000, 'blocked', { ref: false })])
      assert.deepEqual(read, Array(100).fill([undefined]))
      await stat(folder)
    } finally {
      closeSync(openSync(fifo, 'r+'))
      reader.close()
    }
  })

  it('locates blocks together, and gives none from a pack that is gone or too short', async () => {
    const bytes = Buffer.from('block')
    writeFileSync(packPath(folder, 1), bytes)
    const place = { pack: 1, offset: 0, bytes: bytes.length, checksum: crc32(bytes) }
    const places = [place, { ...place, pack: 2 }, { ...place, offset: 1 }, undefined]
    const reader = new PackReader(folder, async () => places)
    const read = (await Promise.all(places.map((_place, at) => reader.read([String(at)], undefined)))).flat()
    reader.close()
    assert.deepEqual(read, [bytes, undefined, undefined, undefined])
  })
})
