/** Tests the two rules of the store on a real node: deleting needs proof, and `pinned` means that the bytes are there. */

import assert from 'node:assert/strict'
import { cp, readdir, readFile, rename, rm, stat, truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it, mock } from 'node:test'
import { LevelDatastore } from 'datastore-level'
import type { EmbeddedNode, NodeEmbedder } from '../../../src/embedded/node.ts'
import { IpfsRequestError } from '../../../src/errors.ts'
import { collect, type Dag, randomDag, streamOf } from '../../blocks.ts'
import { quiet, temporaryFolder } from '../embedded-node.ts'
import { randomOf, startNode } from './churn.ts'

const never = new AbortController().signal

describe('an embedded node on a damaged disk', { timeout: 120_000 }, () => {
  let folder: string
  let ipfs: EmbeddedNode
  let dags: Dag[]
  let lostPins: PromiseWithResolvers<void>

  const embedder: Partial<NodeEmbedder> = {
    missingPins: async function* () {
      const pins = dags.map(({ root }) => ({ cid: root, mode: 'recursive' }) as const)
      const lacks = await ipfs.gate.lacks(pins)
      yield* pins.filter((_pin, at) => lacks[at])
    },
    onPinsLost: () => lostPins.resolve()
  }
  const add = async ({ root, blocks }: Dag) => {
    await ipfs.uploads.put(streamOf(blocks), 1, never)
    await ipfs.pinner.pin(root, { mode: 'recursive' }, never, () => undefined)
    ipfs.uploads.end(1)
  }
  const restart = async (damage: () => Promise<unknown>, other: Partial<NodeEmbedder> = {}) => {
    await ipfs.stop()
    await damage()
    ipfs = await startNode(folder, 0, { ...embedder, ...other })
  }
  const filesIn = async (name: string, ending: string) =>
    (await readdir(join(folder, name))).filter((file) => file.endsWith(ending)).map((file) => join(folder, name, file))
  const firstPack = () => join(folder, 'packs', '00000001.pack')
  const flip = async (file: string, where: (bytes: Buffer) => number) => {
    const bytes = await readFile(file)
    bytes[where(bytes)]! ^= 0x40
    await writeFile(file, bytes)
  }
  const assertReadable = async (which = dags) => {
    for (const { cid, bytes } of which.flatMap(({ blocks }) => blocks))
      assert.deepEqual(Buffer.from(await ipfs.loader.getBlock(cid, true, never)), Buffer.from(bytes))
  }
  const pinned = async () => (await ipfs.pins.getMany(dags.map(({ root }) => root))).map((mode) => mode !== undefined)
  const gc = () => collect(ipfs.collector.collect(never))

  beforeEach(async () => {
    folder = await temporaryFolder()
    lostPins = Promise.withResolvers()
    ipfs = await startNode(folder, 0, embedder)
    dags = Array.from({ length: 6 }, () => randomDag(3))
    for (const dag of dags) await add(dag)
  })

  afterEach(async () => {
    await ipfs.stop()
    await rm(folder, { recursive: true, force: true })
  })

  it('collects only garbage after it has lost its index', async () => {
    const garbage = dags.pop()!
    await restart(() => rm(join(folder, 'index'), { recursive: true }))
    assert.equal((await gc()).length, garbage.blocks.length)
    await assertReadable()
  })

  it('deletes nothing while the pins of the embedder are unknown, and says why, also to an upload', async () => {
    await ipfs.stop()
    await rm(join(folder, 'index'), { recursive: true })
    const { size } = await stat(firstPack())
    ipfs = await startNode(folder, size + 500, {
      missingPins: async function* () {
        yield await Promise.reject(new Error('there is no leader'))
      }
    })
    await assert.rejects(gc(), /not collected before all pins are known: there is no leader/)
    await assert.rejects(add(randomDag(3)), { code: 'no-space', message: /storage_max.*there is no leader/ })
    await assertReadable()
  })

  it('finds damage behind an open file when it verifies a pin, and takes the blocks again', async () => {
    const [dag] = dags as [Dag]
    const verify = () => ipfs.pinner.verify({ cid: dag.root, mode: 'recursive' }, never)
    const damage = async () => {
      await assertReadable()
      for (const pack of await filesIn('packs', '.pack')) {
        const bytes = await readFile(pack)
        for (const leaf of dag.blocks.filter(({ cid }) => cid !== dag.root)) {
          const at = bytes.indexOf(leaf.bytes)
          if (at >= 0) bytes[at]! ^= 1
        }
        await writeFile(`${pack}.new`, bytes)
        await rename(`${pack}.new`, pack)
      }
    }
    await damage()
    assert.equal((await verify()).isWhole, false)
    assert.deepEqual(await pinned(), [false, true, true, true, true, true])
    await lostPins.promise
    await add(dag)
    assert.equal((await verify()).isWhole, true)
    await restart(async () => undefined)
    await damage()
    await add(dag)
    await restart(async () => undefined)
    await assertReadable()
  })

  it('completes an index whose log has a flipped byte', async () => {
    await restart(async () => flip((await filesIn('index', '.log'))[0]!, ({ length }) => length >> 1))
    assert.deepEqual(await gc(), [])
    await assertReadable()
  })

  it('completes an index that lacks an entry in its middle', async () => {
    await restart(async () => {
      const { db } = new LevelDatastore(join(folder, 'index'))
      const [key] = await db.keys({ gt: Buffer.from('b'), limit: 1, keyEncoding: 'buffer' }).all()
      await db.del(key!, { keyEncoding: 'buffer' })
      await db.close()
    })
    await assertReadable()
  })

  it('finds the blocks behind any damaged byte of a pack without its index', async () => {
    const random = randomOf(1)
    await restart(() => cp(firstPack(), join(folder, 'intact')))
    for (let round = 0; round < 8; round++) {
      const { blocks } = dags[Math.floor(random() * dags.length)]!
      const victim = blocks[Math.floor(random() * blocks.length)]!
      await restart(async () => {
        await rm(join(folder, 'index'), { recursive: true })
        await cp(join(folder, 'intact'), firstPack())
        // The header has 43 bytes, of which the first 9 tell where the next record begins.
        await flip(firstPack(), (bytes) => bytes.indexOf(victim.bytes) - 43 + Math.floor(random() * 12))
      })
      await assertReadable(dags.map((dag) => ({ ...dag, blocks: dag.blocks.filter((block) => block !== victim) })))
    }
  })

  it('withdraws exactly the pins at the end of a truncated pack, also after a further restart', async () => {
    await restart(async () => truncate(firstPack(), (await readFile(firstPack())).indexOf(dags[4]!.blocks[1]!.bytes)))
    assert.deepEqual(await pinned(), [true, true, true, true, false, false])
    await restart(async () => undefined)
    assert.deepEqual(await pinned(), [true, true, true, true, false, false])
    await assert.rejects(gc(), /Nothing was deleted. Add the content of \w+ again, or unpin it/)
  })

  it('is repaired when the content of a deleted pack is added again', async () => {
    await restart(() => rm(firstPack()))
    assert.ok(!(await pinned()).includes(true))
    for (const dag of dags) await add(dag)
    await restart(async () => undefined)
    assert.ok(!(await pinned()).includes(false))
    await assertReadable()
  })

  it('is repaired when content with an unnoticed flipped byte is added again', async () => {
    await restart(() => flip(firstPack(), (bytes) => bytes.indexOf(dags[0]!.blocks[0]!.bytes)))
    await add(dags[0]!)
    await assertReadable()
  })

  it('keeps its index if only the text of a refused request looks like damage', async () => {
    await restart(async () => undefined, { onStuck: () => undefined })
    const messages = mock.method(quiet, 'error')
    ipfs.noteFailure(new IpfsRequestError('Corruption: x is not a path', 'bad-request'))
    assert.equal(messages.mock.callCount(), 0)
    messages.mock.restore()
  })

  it('uses a lost pack that is put back', async () => {
    await restart(async () => {
      await cp(firstPack(), join(folder, 'backup'))
      await rm(firstPack())
    })
    await add(randomDag(1))
    await restart(() => cp(join(folder, 'backup'), firstPack()))
    await gc()
    await assertReadable()
  })

  it('uses an emptied pack that is put back while it runs', async () => {
    const bytes = await readFile(firstPack())
    await restart(() => truncate(firstPack(), 0))
    const repaired = ipfs.pinner.pin(dags[0]!.root, { mode: 'recursive' }, never, () => undefined)
    await writeFile(firstPack(), bytes)
    await repaired
    await gc()
    await assertReadable()
  })

  it('withdraws a pin as soon as a read finds a damaged block', async () => {
    const [leaf] = dags[2]!.blocks
    await flip(firstPack(), (bytes) => bytes.indexOf(leaf!.bytes))
    await assert.rejects(ipfs.loader.getBlock(leaf!.cid, true, never), { code: 'not-found' })
    await lostPins.promise
    assert.deepEqual(await pinned(), [true, true, false, true, true, true])
  })

  it('notices a pack that is deleted while it runs, and stores new blocks elsewhere', async () => {
    await rm(firstPack())
    const later = randomDag(2)
    await add(later)
    await lostPins.promise
    assert.ok(!(await pinned()).includes(true))
    await restart(async () => undefined)
    await assertReadable([later])
  })
})
