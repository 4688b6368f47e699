/** `sync` must give the CID of a fresh `add`, send only what has changed, and delete nothing by accident. */

import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { createRequire, syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import type { AddOptions } from '@quorate/client'
import { isSettled } from '../../packages/ctl/src/local-file.ts'
import { added, Destination, SMALL, seeded, synced } from './sync-destination.ts'

describe('sync', () => {
  const shapes: readonly Partial<AddOptions>[] = [
    {},
    { cidVersion: 1, rawLeaves: true, emptyDirs: false },
    { layout: 'trickle', inline: true, preserveMode: true, preserveMtime: true },
    { hash: 'sha2-512', cidVersion: 1, chunker: 'rabin-256-1024-2048' }
  ]
  for (const [seed, shape] of shapes.entries()) {
    it(`gives the CID of a fresh add after random changes, and sends little else (${JSON.stringify(shape)})`, async () => {
      const { bytes, below } = seeded(seed)
      const [peer, options] = [new Destination(), { ...SMALL, ...shape }]
      const pick = <T>(items: readonly T[]): T => items[below(items.length)]!
      const all = () => fs.readdirSync(peer.source, { recursive: true, withFileTypes: true })
      const pathOf = ({ parentPath, name }: fs.Dirent) => join(parentPath, name)
      const newPath = () => {
        const folder = pick([
          peer.source,
          peer.source,
          ...all()
            .filter((entry) => entry.isDirectory())
            .map(pathOf)
        ])
        return join(folder, `${pick(['a', '.b', 'ä', '😀', '\uff5e'])}${below(1e9)}`)
      }
      const create = () => fs.writeFileSync(newPath(), bytes(pick([0, 20, 1024, 9000, 30_000])))
      const changes = [
        create,
        create,
        () => fs.mkdirSync(newPath()),
        () => fs.symlinkSync(`target${below(9)}`, newPath()),
        () => fs.rmSync(pathOf(pick(all())), { recursive: true }),
        () => fs.appendFileSync(pathOf(pick(all().filter((entry) => entry.isFile()))), bytes(below(3000))),
        () => fs.writeFileSync(pathOf(pick(all().filter((entry) => entry.isFile()))), bytes(2), { flag: 'r+' }),
        () => {
          const [from, to] = [pathOf(pick(all())), newPath()]
          if (!to.startsWith(`${from}/`)) fs.renameSync(from, to)
        },
        () => {
          const entry = pick(all())
          fs.rmSync(pathOf(entry), { recursive: true })
          if (entry.isDirectory()) fs.writeFileSync(pathOf(entry), bytes(9))
          else fs.mkdirSync(pathOf(entry))
        }
      ]
      for (let count = 0; count < 30; count++) create()
      for (let round = 0; round < 25; round++) {
        for (let count = below(4); count > 0; count--) pick(changes)()
        if (round % 5 === 0) await peer.settle()
        const before = peer.blocks
        const had = new Set(before.keys())
        const { cid } = await peer.sync({ options, partBytes: pick([8192, 1e9]), maxDelete: 1000 })
        assert.equal(cid, await added(peer.source, options), `round ${round}`)
        assert.deepEqual([peer.root, peer.parts], [cid, []])
        // A small block that also exists in an unchanged folder, such as an empty file, may be sent again.
        const again = peer.sent.filter((sent) => had.has(sent) && before.get(sent)!.length > 200)
        assert.deepEqual(again, [], `round ${round}`)
      }
    })
  }

  it('reads only changed files, also if their size and mtime are as before, and opens only their paths', async () => {
    const peer = await synced()
    assert.partialDeepStrictEqual(await peer.sync(), { files: 61, readFiles: 0, sentBlocks: 0 })
    const path = join(peer.source, 'folder1/file1')
    for (const text of ['content A', 'content B']) {
      fs.writeFileSync(path, text)
      fs.utimesSync(path, 1e9, 1e9)
      await peer.settle()
      assert.partialDeepStrictEqual(await peer.sync(), { readFiles: 1, cid: await added(peer.source) })
      assert.ok(peer.sent.length <= 6 && new Set(peer.read).size <= 5, `${peer.sent} ${peer.read}`)
    }
    assert.equal((await peer.sync({ checksum: true })).readFiles, 61)
  })

  it('does not trust the times of a file that was read just after it was written', () => {
    const at = (ms: number) => ({ ctimeNs: BigInt(ms) * 1_000_000n, mtimeNs: BigInt(ms) * 1_000_000n })
    const settled = [
      isSettled(at(5001), 5010),
      isSettled(at(5001), 5100),
      isSettled(at(5000), 6900),
      isSettled(at(9001), 5000)
    ]
    assert.deepEqual(settled, [false, true, false, false])
  })

  it('sends cached files that the destination has lost, and survives a damaged cache', async () => {
    const peer = await synced()
    const { root } = peer
    Object.assign(peer, { root: undefined, blocks: new Map() })
    assert.partialDeepStrictEqual(await peer.sync(), { cid: root, readFiles: 61 })
    const folder = join(peer.folder, 'cache/quorate/sync')
    const caches = fs.readdirSync(folder).map((name) => join(folder, name))
    assert.deepEqual(
      caches.map((cache) => fs.statSync(cache).mode & 0o777),
      [0o600, 0o600, 0o600]
    )
    for (const cache of caches) fs.writeFileSync(cache, 'x', { flag: 'a' })
    assert.partialDeepStrictEqual(await peer.sync(), { cid: root, readFiles: 61, sentBlocks: 0 })
  })

  it('lists the changes in a dry run, and changes nothing', async () => {
    const peer = await synced()
    peer.write('folder0/file0', 'other')
    peer.write('new/.hidden', '')
    fs.rmSync(join(peer.source, 'large'))
    const { changes, cid } = await peer.sync({ dryRun: true })
    const expected = ['changed folder0/file0', 'deleted large', 'added new/', 'added new/.hidden']
    assert.deepEqual([changes?.map(({ change, path }) => `${change} ${path}`), peer.sent], [expected, []])
    assert.equal((await peer.sync()).cid, cid)
  })

  it('continues inside a file after an interruption', async () => {
    const peer = new Destination()
    peer.write('huge', seeded('huge').bytes(200_000))
    peer.beforeStoring = () => assert.ok(peer.parts.length < 6, 'interrupted')
    await assert.rejects(peer.sync({ partBytes: 16_384 }), /interrupted/)
    const first = new Set(peer.sent)
    peer.beforeStoring = () => {}
    assert.equal((await peer.sync({ partBytes: 16_384 })).cid, await added(peer.source))
    assert.deepEqual([first.size > 80, peer.sent.filter((cid) => first.has(cid)), peer.parts], [true, [], []])
  })

  it('sends a lost block again with --checksum', async () => {
    const peer = await synced()
    const [lost] = [...peer.blocks].findLast(([, bytes]) => bytes.length > 1000)!
    peer.blocks.delete(lost)
    await peer.sync({ checksum: true })
    assert.ok(peer.sent.includes(lost) && peer.sent.length < 10, String(peer.sent))
  })

  it('starts over if the destination changes meanwhile', async () => {
    const peer = await synced()
    peer.write('large', 'small')
    peer.beforeStoring = () => Object.assign(peer, { root: undefined, blocks: new Map(), beforeStoring: () => {} })
    assert.equal((await peer.sync()).cid, await added(peer.source))
  })

  it('reads a file again that is rewritten while it is sent', async () => {
    const peer = new Destination()
    peer.write('busy', seeded('busy').bytes(50_000))
    peer.write('large', seeded('large').bytes(1_200_000))
    await peer.settle()
    peer.beforeStoring = () => {
      if (peer.parts.length === 1) peer.write('large', seeded('new').bytes(1_200_000))
    }
    const options = { ...SMALL, chunker: 'size-65536' }
    assert.equal((await peer.sync({ options, partBytes: 16_384 })).cid, await added(peer.source, options))
  })

  it('keeps the old copy of a file that is rewritten during every reading, and syncs the others', async (t) => {
    const [peer, expected] = [await synced(), await synced()]
    for (const one of [peer, expected]) one.write('new', 'added')
    peer.write('large', seeded('changed').bytes(1_200_000))
    const { readSync } = fs
    let count = 0
    t.mock.method(createRequire(import.meta.url)('node:fs'), 'readSync', (...args: Parameters<typeof readSync>) => {
      const bytes = readSync(...args)
      // The first reading is for the hash. The others have sent blocks when they fail.
      if (bytes === 1 << 20 && args.length === 2 && ++count > 1) peer.write('large', seeded(count).bytes(1_200_000))
      return bytes
    })
    syncBuiltinESMExports()
    const { cid, scan } = await peer.sync().finally(() => {
      t.mock.restoreAll()
      syncBuiltinESMExports()
    })
    assert.deepEqual([cid, scan.skipped.get('large')?.why, count], [await added(expected.source), 'unreadable', 5])
  })

  it('keeps excluded files as they were, also in folders that are gone, until they are to be deleted', async () => {
    const [peer, expected] = [await synced(), await synced()]
    const excludes = (path: string) => /file\d*7$/.test(path)
    for (const one of [peer, expected]) {
      one.write('folder0/file0', 'changed')
      one.write('new', 'added')
      fs.rmSync(join(one.source, 'folder2'), { recursive: true })
    }
    peer.write('folder1/file7', 'excluded')
    peer.write('folder1/file777', 'excluded')
    fs.rmSync(join(peer.source, 'folder0/file27'))
    for (const at of [17, 47]) expected.write(`folder2/file${at}`, `content ${at}`)
    await peer.settle()
    const [previous, cid] = [peer.root, await added(expected.source)]
    assert.partialDeepStrictEqual(await peer.sync({ excludes }), { cid, previous, added: 1, changed: 1, deleted: 18 })
    assert.deepEqual((await peer.sync({ excludes, dryRun: true })).changes, [])
    assert.partialDeepStrictEqual(await peer.sync({ excludes, checksum: true }), { cid, sentBlocks: 0 })
    assert.equal((await peer.sync({ excludes, deleteExcluded: true })).deleted, 6)
    assert.equal((await peer.sync()).cid, await added(peer.source))
  })

  for (const failing of [1, 2, 3, 4])
    it(`keeps the stored version of a file if read number ${failing} fails`, async (t) => {
      const [peer, expected] = [await synced(), await synced()]
      // Each file is read twice: for its hash, and to be sent.
      const [old, fresh] = ['folder1/file1', 'new']
      for (const path of [old, fresh]) peer.write(path, seeded(path).bytes(9000))
      const [failed, stored] = [1, 3].includes(failing) ? [old, fresh] : [fresh, old]
      expected.write(stored, seeded(stored).bytes(9000))
      await peer.settle()
      const { readSync } = fs
      let count = 0
      t.mock.method(createRequire(import.meta.url)('node:fs'), 'readSync', (...args: Parameters<typeof readSync>) => {
        if (args.length === 2 && ++count === failing) throw Object.assign(new Error('I/O error'), { code: 'EIO' })
        return readSync(...args)
      })
      syncBuiltinESMExports()
      const outcome = await peer.sync().finally(() => {
        t.mock.restoreAll()
        syncBuiltinESMExports()
      })
      assert.deepEqual(
        [outcome.cid, outcome.scan.skipped.get(failed)?.why],
        [await added(expected.source), 'unreadable']
      )
      assert.deepEqual([outcome.added, outcome.changed], failed === old ? [1, 0] : [0, 1])
      assert.equal((await peer.sync()).cid, await added(peer.source))
    })

  it('gets through small requests with too many parts, and with folders that fit into none', async () => {
    const peer = new Destination()
    const options = { ...SMALL, chunker: 'size-131072', maxDirectoryLinks: 1000 }
    peer.maxRequestBytes = 140_000
    peer.write('huge', seeded('huge').bytes(400 * 131_072))
    for (let at = 0; at < 900; at++) peer.write(`many/${String(at).padEnd(200, 'x')}`, String(at))
    let requests = 0
    peer.beforeStoring = () => assert.ok(++requests !== 330, 'interrupted')
    await assert.rejects(peer.sync({ options }), /interrupted/)
    const { cid, sentBytes } = await peer.sync({ options })
    assert.deepEqual([cid, peer.parts, sentBytes < 20e6], [await added(peer.source, options), [], true])
    await assert.rejects(peer.sync({ options: { ...options, chunker: 'size-262144' } }), /cannot be split/)
  })

  for (const newer of ['newest', 'content 0'])
    it(`does not undo a newer run that stores "${newer}"`, async () => {
      const peer = await synced()
      peer.write('folder0/file0', 'older')
      peer.beforeStoring = async () => {
        peer.beforeStoring = () => {}
        peer.write('folder0/file0', newer)
        await peer.sync()
      }
      await peer.sync()
      assert.equal(peer.root, await added(peer.source))
    })

  it('deletes more than half only after a yes, or within an explicit limit', async () => {
    const peer = await synced()
    const { root } = peer
    for (const name of ['folder0', 'folder1']) fs.rmSync(join(peer.source, name), { recursive: true })
    const half = /delete 40 of 61 files .* Nothing was changed\. .*--max-delete 40$/
    for (const more of [{}, {}, { overwriteConflicts: true, allowEmpty: true }])
      await assert.rejects(peer.sync(more), half)
    assert.match(String((await peer.sync({ dryRun: true })).refusal), half)
    peer.ask = async (question) => (question.includes('40 of 61 files') ? 'no' : 'yes')
    await assert.rejects(peer.sync({ maxDelete: 39, force: true }), /would delete 40 files/)
    await assert.rejects(peer.sync(), /nothing was changed/)
    assert.equal(peer.root, root)
    assert.equal((await peer.sync({ maxDelete: 40 })).deleted, 40)
    fs.rmSync(join(peer.source, 'folder2'), { recursive: true })
    peer.ask = async () => 'y'
    assert.equal((await peer.sync()).deleted, 20)
  })

  it('refuses secrets in a public tree', async () => {
    const peer = new Destination()
    for (const path of ['.env', '.env.example', 'a/.git/config', 'id_rsa', 'id_rsa.pub', 'tls.key'])
      peer.write(path, 'x')
    await assert.rejects(peer.sync(), /nothing was stored.*: \.env, a\/\.git, id_rsa, tls\.key\. /)
    assert.equal((await peer.sync({ allowsSecrets: true })).added, 6)
  })

  it('deletes nothing because of a disk in /etc/fstab that is not mounted, even without a cache', async (t) => {
    const peer = await synced()
    const { readFileSync } = fs
    const table = `# /dev/sdb ${peer.source}/folder0 ext4\n/dev/sdc\t${fs.realpathSync(peer.source)}/folder\\061 ext4 nofail 0 2\n`
    t.mock.method(
      createRequire(import.meta.url)('node:fs'),
      'readFileSync',
      (...args: Parameters<typeof readFileSync>) => (args[0] === '/etc/fstab' ? table : readFileSync(...args))
    )
    syncBuiltinESMExports()
    t.after(() => {
      t.mock.restoreAll()
      syncBuiltinESMExports()
    })
    const empty = (name: string): void => {
      for (const path of [join(peer.source, name), join(peer.folder, 'cache')]) fs.rmSync(path, { recursive: true })
      fs.mkdirSync(join(peer.source, name))
    }
    empty('folder0')
    await assert.rejects(peer.sync(), /no record of the source's mounts/)
    assert.equal((await peer.sync({ allowEmpty: true })).deleted, 20)
    empty('folder1')
    await assert.rejects(peer.sync(), /a mount point in the source is empty.*: folder1\/\. .*--allow-empty/)
    assert.equal((await peer.sync({ allowEmpty: true })).deleted, 20)
  })

  it('takes a subfolder that has become empty for a missing disk, but only without a cache', async () => {
    const peer = await synced()
    const empty = (name: string): void => {
      fs.rmSync(join(peer.source, name), { recursive: true })
      fs.mkdirSync(join(peer.source, name))
    }
    const loseCache = () => fs.rmSync(join(peer.folder, 'cache'), { recursive: true })
    empty('folder0')
    assert.equal((await peer.sync()).deleted, 20)
    loseCache()
    fs.renameSync(join(peer.source, 'folder1'), join(peer.source, 'moved'))
    fs.mkdirSync(join(peer.source, 'folder1'))
    assert.equal((await peer.sync()).moved, 20)
    loseCache()
    empty('folder2')
    const { root } = peer
    for (const more of [{}, {}, { maxDelete: 100, overwriteConflicts: true }])
      await assert.rejects(peer.sync(more), /not mounted: folder2\/\. Nothing was changed\. .*--allow-empty$/)
    assert.equal(peer.root, root)
    peer.ask = async () => 'y'
    assert.equal((await peer.sync()).deleted, 20)
  })

  it('deletes nothing because of an empty source', async () => {
    const peer = await synced()
    const { root } = peer
    fs.rmSync(peer.source, { recursive: true })
    await assert.rejects(peer.sync(), /cannot read ".*source": ENOENT/)
    fs.mkdirSync(peer.source)
    await assert.rejects(peer.sync(), /is empty.*--allow-empty/)
    fs.mkdirSync(join(peer.source, 'lost+found'))
    await assert.rejects(peer.sync(), /is empty.*--allow-empty/)
    fs.rmdirSync(join(peer.source, 'lost+found'))
    await assert.rejects(peer.sync({ maxDelete: 61 }), /--allow-empty/)
    await assert.rejects(peer.sync({ allowEmpty: true }), /--max-delete 61/)
    assert.equal(peer.root, root)
    assert.equal(
      (await peer.sync({ allowEmpty: true, maxDelete: 61 })).cid,
      'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn'
    )
  })
})
