/** A real node with several disks. A disk is "unmounted" by putting an empty folder in its place. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import fs, { mkdirSync, readdirSync, renameSync, rmdirSync } from 'node:fs'
import { copyFile, cp, mkdir, readFile, rename, rm, symlink, writeFile } from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it, mock } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import type { DiskInit } from '../../../src/connector.ts'
import { parseCid } from '../../../src/dag/cids.ts'
import { EmbeddedNode } from '../../../src/embedded/node.ts'
import { BlockStore } from '../../../src/embedded/store/block-store.ts'
import { DiskIo, diskTiming } from '../../../src/embedded/store/disk-io.ts'
import { FileThread } from '../../../src/embedded/store/file-thread.ts'
import { noteCluster } from '../../../src/embedded/store/folder-notes.ts'
import { packPath } from '../../../src/embedded/store/pack-files.ts'
import { collect, type Dag, randomBlock, randomDag, streamOf } from '../../blocks.ts'
import { quiet, temporaryFolder } from '../embedded-node.ts'

const never = new AbortController().signal

describe('an embedded node with several disks', { timeout: 120_000 }, () => {
  let root: string
  let ipfs: EmbeddedNode
  let dags: Dag[]
  /** Ends the calls that hang. */
  let answer: (() => void) | undefined

  const disk = (name: string, more: Partial<DiskInit> = {}): DiskInit => ({
    folder: join(root, name),
    capacityBytes: 0,
    ...more
  })
  const start = async (...disks: DiskInit[]) => {
    const listenMultiaddrs = ['/ip4/127.0.0.1/tcp/0']
    const init = {
      folder: join(root, 'node'),
      network: 'private',
      listenMultiaddrs,
      storageMaxBytes: 0,
      disks
    } as const
    ipfs = new EmbeddedNode(init, quiet, {
      missingPins: async function* () {
        const pins = dags.map(({ root: cid }) => ({ cid, mode: 'recursive' }) as const)
        const lacks = await ipfs.gate.lacks(pins)
        yield* pins.filter((_pin, at) => lacks[at])
      },
      onPinsLost: () => undefined,
      onStuck: assert.ifError
    })
    await ipfs.start()
  }
  const pin = (dag: Dag) => ipfs.pinner.pin(dag.root, { mode: 'recursive' }, never, () => undefined)
  const add = async (): Promise<Dag> => {
    const dag = randomDag(3)
    await ipfs.uploads.put(streamOf(dag.blocks), 1, never)
    await pin(dag)
    ipfs.uploads.end(1)
    dags.push(dag)
    return dag
  }
  const until = async (condition: () => boolean | Promise<boolean>) => {
    for (const endMs = performance.now() + 60_000; !(await condition()); await delay(20))
      assert.ok(performance.now() < endMs, `waited in vain: ${JSON.stringify(ipfs.disks.statuses())}`)
  }
  const isReadable = async () => {
    for (const { cid, bytes } of dags.flatMap(({ blocks }) => blocks)) {
      const found = await ipfs.loader.getBlock(cid, true, never).catch(() => undefined)
      if (found === undefined || Buffer.compare(found, bytes) !== 0) return false
    }
    return true
  }
  const packsIn = (name: string) => readdirSync(join(root, name)).filter((file) => file.endsWith('.pack'))
  const states = () => ipfs.disks.statuses().map(({ state }) => state)
  const gc = (collectsUnknown = false) => collect(ipfs.collector.collect(never, collectsUnknown))
  /** @param lost - paths that are deleted meanwhile */
  const restart = async (lost: string[], ...disks: DiskInit[]) => {
    await ipfs.stop()
    for (const path of lost) await rm(join(root, path), { recursive: true })
    await start(...disks)
  }
  /** Puts the root on the disk `a`, and the leaves on `b`. */
  const addSplit = async (): Promise<Dag> => {
    await start(disk('b'))
    const dag = randomDag(3)
    await ipfs.uploads.put(streamOf(dag.blocks.filter(({ cid }) => cid !== dag.root)), 1, never)
    await ipfs.disks.set([disk('a'), disk('b', { capacityBytes: 1 })])
    await ipfs.uploads.put(streamOf(dag.blocks), 2, never)
    await pin(dag)
    dags.push(dag)
    for (const upload of [1, 2]) ipfs.uploads.end(upload)
    return dag
  }
  const UNKNOWN = /unknown origin.*ipfs gc --local --collect-unknown/
  const unmount = (name: string) => {
    renameSync(join(root, name), join(root, `${name}.away`))
    mkdirSync(join(root, name))
  }
  /** Fails if anything was written into the mount point. */
  const mount = (name: string) => {
    rmdirSync(join(root, name))
    renameSync(join(root, `${name}.away`), join(root, name))
  }

  /** Makes these calls fail for all paths on a disk. */
  const refuse = (name: string, error: object, ...calls: string[]) => {
    for (const call of calls) {
      const original = Reflect.get(fs.promises, call)
      mock.method(fs.promises as object as Record<string, () => unknown>, call, (...args: unknown[]) => {
        if (!String(args[0]).startsWith(join(root, name))) return original(...args)
        return Promise.reject(Object.assign(new Error(`${call} is refused`), error))
      })
    }
    syncBuiltinESMExports()
  }
  /** The same for synchronous calls, which another thread makes. */
  const refuseInThread = (name: string, error: object, ...calls: string[]) => {
    const original = FileThread.prototype.call
    mock.method(FileThread.prototype, 'call', function (this: FileThread, ...args: Parameters<typeof original>) {
      const isRefused = calls.includes(args[0]) && String(args[1][0]).startsWith(join(root, name))
      return isRefused ? { error: { message: `${args[0]} is refused`, ...error } } : original.apply(this, args)
    })
  }
  const makeReadOnly = (name: string) => {
    refuseInThread(name, { code: 'EROFS' }, 'unlinkSync', 'truncateSync')
    refuse(name, { code: 'EROFS' }, 'access', 'unlink', 'rename')
  }

  beforeEach(async () => {
    root = await temporaryFolder()
    dags = []
    for (const name of ['a', 'b']) {
      await mkdir(join(root, name))
      await writeFile(join(root, name, 'quorate-disk'), '')
    }
  })

  afterEach(async () => {
    answer?.()
    answer = undefined
    mock.restoreAll()
    syncBuiltinESMExports()
    await ipfs.stop()
    await rm(root, { recursive: true, force: true })
  })

  it('uses no folder without its marker, of another node, or under a second name', async () => {
    await mkdir(join(root, 'empty'))
    await writeFile(join(root, 'b', 'quorate-disk'), 'another node')
    await symlink(join(root, 'a'), join(root, 'link'))
    await start(disk('empty'), disk('b'), disk('absent'))
    await assert.rejects(add(), { code: 'no-space' })
    await ipfs.disks.set([disk('a')])
    await add()
    await ipfs.disks.set([disk('a'), disk('empty'), disk('b'), disk('link')])
    const details = ipfs.disks.statuses().map(({ detail }) => detail)
    assert.match(details.join('\n'), /^\nit is not mounted.*\nit belongs to another.*\nit is the same folder/)
    assert.deepEqual([readdirSync(join(root, 'empty')), packsIn('b'), packsIn('node/packs')], [[], [], []])
    assert.equal(await readFile(join(root, 'b', 'quorate-disk'), 'utf8'), 'another node')
    assert.ok(await isReadable())
  })

  it('drains its own folder and then a disk, which it refuses to forget before', async () => {
    await start()
    await add()
    await ipfs.disks.set([disk('node/packs', { drain: true }), disk('a')])
    await until(() => states()[0] === 'drained')
    await add()
    await assert.rejects(ipfs.disks.set([disk('b')]), /still has content/)
    await ipfs.disks.set([disk('a', { drain: true }), disk('b', { capacityBytes: 1 })])
    await until(() => /no room/.test(ipfs.disks.statuses()[0]!.detail))
    await ipfs.disks.set([disk('a', { drain: true }), disk('b')])
    await until(() => states()[0] === 'drained')
    await ipfs.stop()
    await start(disk('b'))
    assert.deepEqual([packsIn('node/packs'), packsIn('a'), await isReadable()], [[], [], true])
  })

  it('keeps the blocks below those of a missing disk, and uses the disk when it is back', async () => {
    const dag = await addSplit()
    await ipfs.disks.set([disk('a'), disk('b')])
    unmount('a')
    await add()
    await until(() => ipfs.pins.get(parseCid(dag.root)) === undefined)
    await assert.rejects(gc(), /the disk .* may have parts of pins/)
    await ipfs.stop()
    await start(disk('a'), disk('b'))
    assert.deepEqual(states(), ['missing', 'active'])
    await assert.rejects(gc(), /the disk .* may have parts of pins/)
    mount('a')
    await until(isReadable)
    assert.deepEqual([await gc(), await isReadable()], [[], true])
  })

  it('finds a block of the newest pack again whose read has shown that its disk is missing', async () => {
    await start(disk('a'))
    await add()
    unmount('a')
    assert.equal(await isReadable(), false)
    mount('a')
    await until(isReadable)
    assert.deepEqual([await gc(), await isReadable()], [[], true])
  })

  it('keeps the leaves of a pin whose root is away when the index is lost', async () => {
    await addSplit()
    await ipfs.stop()
    unmount('a')
    await restart(['node/index'], disk('a'), disk('b'))
    await assert.rejects(gc(), /the disk .* may have parts of pins/)
    // Neither a list without the disk, nor a restart, nor the operator's word gives up a wanted pin.
    await restart([], disk('b'))
    await assert.rejects(gc(true), /is missing here.*Nothing was deleted. Add the content of .* again, or unpin it/)
    mount('a')
    await restart([], disk('a'), disk('b'))
    assert.deepEqual([await gc(), await isReadable()], [[], true])
  })

  it('is not held up by a pin that it never had, once its lost pins are back', async () => {
    const dag = await addSplit()
    await restart(['node/index'], disk('a'), disk('b'))
    await pin(dag)
    await gc()
    dags.push(randomDag(1))
    assert.deepEqual(await gc(), [])
  })

  it('collects the disk of a lost node only after the word of an operator, also when it is full', async () => {
    await start(disk('a'))
    const [wanted, unwanted] = [await add(), await add()]
    const full = disk('a', { capacityBytes: Math.ceil(ipfs.writer.repoStat().repoSizeBytes * 1.05) })
    await writeFile(join(root, 'a', 'quorate-disk'), '')
    dags = []
    await restart(['node'], full)
    await ipfs.uploads.put(streamOf([randomBlock(6)]), 1, never)
    const row = () => ipfs.workers().find(({ name }) => name === 'collection')!
    await until(() => row().state === 'failing')
    assert.match(row().detail, /because the disk .*a had packs/)
    await restart(['node/index'], disk('a', { drain: true }), disk('b'))
    await until(() => states()[0] === 'drained')
    await restart([], disk('b'))
    await assert.rejects(gc(), UNKNOWN)
    dags = [wanted, unwanted]
    assert.ok(await isReadable())
    dags = [wanted]
    assert.equal((await gc(true)).length, unwanted.blocks.length + 1)
    await restart(['node/index'], disk('b'))
    await gc()
    assert.ok(await isReadable())
  })

  it('does not take the packs of a foreign disk for those of the disk that it replaces', async () => {
    await start(disk('a'))
    await add()
    await writeFile(join(root, 'a', 'quorate-disk'), '')
    await restart(['node'], disk('b'))
    const own = await add()
    dags.pop()
    await restart([], disk('a'))
    await assert.rejects(gc(), UNKNOWN)
    assert.deepEqual([await isReadable(), ipfs.pins.get(parseCid(own.root))], [true, undefined])
  })

  it('asks for the word if packs are copied in, or if its folder is older than its disk', async () => {
    await start(disk('a'))
    await add()
    await ipfs.stop()
    await cp(join(root, 'node'), join(root, 'older'), { recursive: true })
    await start(disk('a'))
    await add()
    await ipfs.stop()
    await cp(join(root, 'older'), join(root, 'node'), { recursive: true })
    await restart(['node/index'], disk('a'))
    await assert.rejects(gc(), /because .*a has packs that this node has not written/)
    await ipfs.stop()
    await rm(join(root, 'node'), { recursive: true })
    await cp(join(root, 'a'), join(root, 'node/packs'), { recursive: true })
    await start()
    await assert.rejects(gc(), UNKNOWN)
  })

  it('needs no word after the loss of its index if the number of a pack was saved only at a later write', async () => {
    await start()
    const file = join(root, 'node/packs.last')
    await rename(file, `${file}.aside`)
    await mkdir(file)
    await add()
    await rm(file, { recursive: true })
    await rename(`${file}.aside`, file)
    await add()
    await restart(['node/index'])
    assert.deepEqual(await gc(), [])
  })

  it('needs no word for the folder of an earlier release, also without its index', async () => {
    await addSplit()
    for (const lost of [['node/packs.last'], ['node/packs.last', 'node/index'], ['node/index']]) {
      await restart(lost, disk('a'), disk('b'))
      assert.deepEqual(await gc(), [])
    }
  })

  it('asks for the word if it has lost its pins and has served another cluster', async () => {
    await start()
    await add()
    for (const cluster of ['first', 'second']) await noteCluster(join(root, 'node'), cluster)
    const { blocks } = dags.pop()!
    assert.deepEqual(await gc(), [])
    await restart(['node/index'])
    await assert.rejects(gc(), /another cluster \(first, second\).*--collect-unknown/)
    assert.equal((await gc(true)).length, blocks.length)
    await restart(['node/index'])
    await gc()
  })

  it('writes to another disk if the name of a new pack cannot be synced', async () => {
    await start(disk('a'), disk('b', { capacityBytes: 50_000_000 }))
    refuse('a', { code: 'EIO' }, 'open')
    await add()
    assert.deepEqual(
      ipfs.disks.statuses().map(({ usedBytes }) => usedBytes > 0),
      [false, true]
    )
    assert.ok(await isReadable())
  })

  /** Puts a FIFO in the place of a file, so that opening it hangs. @returns puts the file back, and ends the calls */
  const makeHang = (path: string): (() => void) => {
    renameSync(path, `${path}.away`)
    execFileSync('mkfifo', [path])
    // A FIFO has no size, unlike a pack on a disk that hangs.
    mock.method(BlockStore.prototype, 'lookAt', () => undefined)
    for (const [name, value] of Object.entries({ tickMs: 200, slowTicks: 2, hangTicks: 1e6 }))
      mock.property(diskTiming, name as keyof typeof diskTiming, value)
    answer = () => {
      answer = undefined
      const fifo = fs.openSync(path, 'r+')
      renameSync(`${path}.away`, path)
      fs.closeSync(fifo)
    }
    return answer
  }

  it('serves the other disks while one hangs, gives it up without a deletion, and takes it back', async () => {
    const dag = await addSplit()
    await restart([], disk('a'), disk('b'))
    const putBack = makeHang(join(root, 'a', packsIn('a')[0]!))
    const reads = Array.from({ length: 20 }, () =>
      ipfs.loader.getBlock(dag.root, true, never).catch(({ code }) => code)
    )
    const collected = gc().catch(({ message }) => message)
    await ipfs.loader.getBlock(dag.blocks.find(({ cid }) => cid !== dag.root)!.cid, true, never)
    await add()
    await until(() => ipfs.disks.statuses()[0]!.detail === 'it does not answer')
    assert.deepEqual(
      [states()[0], ipfs.pins.get(parseCid(dag.root))],
      ['active', 'recursive'],
      'a slow disk is no loss'
    )
    diskTiming.hangTicks = 3
    assert.deepEqual(new Set(await Promise.all(reads)), new Set(['not-found']))
    diskTiming.hangTicks = 1e6
    assert.match(await collected, /Nothing was deleted/)
    await assert.rejects(gc(), /the disk .* may have parts of pins/)
    assert.equal(states()[0], 'missing')
    const repaired = pin(dag)
    putBack()
    await repaired
    assert.deepEqual([await gc(), await isReadable(), states()[0]], [[], true, 'active'])
  })

  it('completes a read when a slow disk answers, and counts no loss', async () => {
    const dag = await addSplit()
    await restart([], disk('a'), disk('b'))
    const putBack = makeHang(join(root, 'a', packsIn('a')[0]!))
    const checked = ipfs.pinner.verify({ cid: dag.root, mode: 'recursive' }, never)
    await assert.rejects(ipfs.loader.getBlock(dag.root, true, AbortSignal.timeout(1)), { name: 'TimeoutError' })
    putBack()
    assert.deepEqual(await checked, { isWhole: true, detail: '' })
  })

  it('writes to another disk if a write hangs', async () => {
    await start(disk('a'), disk('b', { capacityBytes: 50_000_000 }))
    await add()
    mock.property(diskTiming, 'slowTicks', 1)
    const answered = Promise.withResolvers<void>()
    const { run } = DiskIo.prototype
    mock.method(
      DiskIo.prototype,
      'run',
      function (this: DiskIo, work: () => Promise<unknown>, mayLeave?: () => boolean) {
        const isFirstWrite = mayLeave !== undefined && answer === undefined
        if (isFirstWrite) answer = answered.resolve
        return run.call(this, isFirstWrite ? () => answered.promise.then(work) : work, mayLeave)
      }
    )
    await add()
    assert.deepEqual([packsIn('b').length, ipfs.disks.statuses()[0]!.detail], [1, 'it does not answer'])
    answered.resolve()
    await restart(['node/index'], disk('a'), disk('b'))
    await until(isReadable)
  })

  it('reports a read-only disk, and frees the space of the others', async () => {
    await start(disk('a'))
    await add()
    await ipfs.disks.set([disk('a', { capacityBytes: 1 }), disk('b')])
    await add()
    makeReadOnly('a')
    await until(() => /access is refused/.test(ipfs.disks.statuses()[0]!.detail))
    for (const dag of dags.splice(0)) await ipfs.pinner.unpin(dag.root)
    await assert.rejects(gc(), /not wiped everywhere: cannot rewrite .*a\/00000001\.pack/)
    assert.deepEqual([packsIn('a').length, packsIn('b').length], [1, 0])
  })

  it('drains a read-only disk, and keeps the new copies after a restart', async () => {
    await start(disk('a'))
    await add()
    makeReadOnly('a')
    await ipfs.disks.set([disk('a', { drain: true }), disk('b')])
    await until(() => states()[0] === 'drained')
    const disks = [disk('a', { drain: true }), disk('b')]
    for (const list of [disks, disks.toReversed()]) {
      await ipfs.stop()
      await start(...list)
      assert.deepEqual([await collect(ipfs.collector.collect(never, false, false)), packsIn('b').length], [[], 1])
    }
    await ipfs.disks.set([disk('b')])
    assert.ok(await isReadable())
  })

  it('takes a pin for incomplete if the file system reports damage in its pack', async () => {
    await start(disk('a'))
    const dag = await add()
    await ipfs.stop()
    await start(disk('a'))
    const error = { message: 'structure needs cleaning', code: 'Unknown system error -117', errno: -117 }
    refuseInThread('a', error, 'openSync')
    assert.equal(await isReadable(), false)
    await until(() => ipfs.pins.get(parseCid(dag.root)) === undefined)
    assert.match(ipfs.disks.statuses()[0]!.detail, /needs cleaning/)
  })

  for (const isCopy of [true, false]) {
    it(`loses nothing if two disks have ${isCopy ? 'equal' : 'different'} packs with one number`, async () => {
      await start(disk('a'), disk('b', { capacityBytes: 1 }))
      await add()
      await ipfs.stop()
      await start(disk('a'))
      await add()
      await ipfs.stop()
      await (isCopy ? copyFile : rename)(packPath(join(root, 'a'), isCopy ? 1 : 2), packPath(join(root, 'b'), 1))
      await start(disk('b'), disk('a'))
      assert.deepEqual(await gc(), [])
      assert.ok(await isReadable())
      assert.equal(new Set([...packsIn('a'), ...packsIn('b')]).size, packsIn('a').length + packsIn('b').length)
    })
  }

  it('knows the size of more packs than it looks at during the start', async () => {
    await start(disk('a'))
    await ipfs.stop()
    for (let pack = 1; pack <= 300; pack++) await writeFile(packPath(join(root, 'a'), pack * 7), 'x')
    await start(disk('a'))
    await until(() => ipfs.writer.repoStat().repoSizeBytes >= 300)
    assert.equal(ipfs.disks.statuses()[0]!.packs, 300)
  })
})
