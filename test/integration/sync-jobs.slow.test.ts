/** `sync` with several jobs, overlapping runs, and folders that were restored or rearranged. */

import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { ApiError } from '@quorate/client'
import { linksOf, parseCid } from '@quorate/ipfs/dag'
import { isRestoredTime, setAttributes } from '../../packages/ctl/src/content/attributes.ts'
import { jobOf } from '../../packages/ctl/src/sync/job.ts'
import { added, Destination, SMALL, seeded } from './sync-destination.ts'

describe('sync from several machines and folders', () => {
  const strict = { failOnConflict: true }
  const timed = { options: { ...SMALL, preserveMode: true, preserveMtime: true } }

  /** Returns a destination, and another machine with an equal folder. Both have synced. */
  async function laptops() {
    const [peer, other] = [new Destination(), new Destination()]
    for (const one of [peer, other]) for (const name of ['a', 'b', 'c', 'sub/d']) one.write(name, name)
    const theirs = (request = {}) => peer.sync({ source: other.source, ...request }, join(other.folder, 'cache'))
    await peer.sync(strict)
    await theirs(strict)
    return { peer, other, theirs }
  }

  it('names exactly the changes of others that a run would undo, and refuses or asks', async () => {
    const { peer, other, theirs } = await laptops()
    for (const name of ['a', 'both', 'excluded', 'sub/new']) other.write(name, 'theirs')
    fs.rmSync(join(other.source, 'b'))
    await theirs(strict)
    for (const name of ['c', 'mine']) peer.write(name, 'mine')
    peer.write('both', 'theirs')
    fs.rmSync(join(peer.source, 'sub/d'))
    const [{ root }, excludes] = [peer, (path: string) => path === 'excluded']
    const named = /somebody else has changed \/mirror.* 3 files: a, b, sub\/new/
    for (const force of [false, true, false]) await assert.rejects(peer.sync({ ...strict, excludes, force }), named)
    for (const more of [{}, {}, { maxDelete: 9 }]) await assert.rejects(peer.sync({ excludes, ...more }), named)
    const dry = await peer.sync({ excludes, dryRun: true })
    assert.deepEqual([dry.conflicts, named.test(String(dry.refusal))], [['a', 'b', 'sub/new'], true])
    peer.ask = async () => 'n'
    await assert.rejects(peer.sync({ excludes }), /nothing was changed/)
    assert.equal(peer.root, root)
    Object.assign(peer, { ask: undefined, warnings: [] })
    await peer.sync({ excludes, overwriteConflicts: true })
    assert.match(peer.warnings.join(), named)
    peer.write('a', 'again')
    await peer.sync(strict)
  })

  it('keeps the locked files that differ, and syncs the rest', async () => {
    const { peer, other } = await laptops()
    peer.locked = ['a', 'b', 'missing', 'sub/d']
    for (const name of ['a', 'missing', 'c']) peer.write(name, 'new')
    fs.renameSync(join(peer.source, 'sub'), join(peer.source, 'moved'))
    assert.deepEqual((await peer.sync()).locked, ['a', 'missing', 'sub/d'])
    other.write('c', 'new')
    other.write('moved/d', 'sub/d')
    assert.equal(peer.root, (await other.sync()).cid)
    peer.write('sub', 'a file in place of the folder')
    assert.deepEqual((await peer.sync()).locked, ['a', 'missing', 'sub'])
    assert.equal((await peer.sync({ breakLocks: true })).locked, undefined)
    assert.equal(peer.root, (await new Destination().sync({ source: peer.source })).cid)
  })

  it('keeps a file that is locked during the run, and gives up if the destination itself is locked', async () => {
    const { peer } = await laptops()
    const refuse = () => Promise.reject(new ApiError('file-locked', 'it is locked'))
    peer.beforeSwitch = () => {
      Object.assign(peer, { locked: ['a'], beforeSwitch() {} })
      return refuse()
    }
    peer.write('a', 'new')
    assert.deepEqual((await peer.sync()).locked, ['a'])
    peer.beforeSwitch = refuse
    await assert.rejects(peer.sync(), { code: 'file-locked' })
  })

  it('still asks before it overwrites what was saved under a lock that has ended', async () => {
    const { peer, other, theirs } = await laptops()
    other.write('a', 'saved')
    await theirs()
    peer.locked = ['a']
    for (const text of ['first', 'second']) {
      peer.write('b', text)
      assert.deepEqual((await peer.sync(strict)).locked, ['a'])
    }
    peer.locked = undefined
    await assert.rejects(peer.sync(), /undo that for 1 file: a\./)
  })

  it('notices that somebody has put the version before back', async () => {
    const { peer, theirs } = await laptops()
    peer.write('a', 'mine')
    await peer.sync(strict)
    await theirs({ force: true })
    await assert.rejects(peer.sync(), /1 file: a/)
  })

  it('neither blocks a job nor frees another if their caches are lost', async () => {
    const { peer, other, theirs } = await laptops()
    const loseCaches = () => {
      for (const one of [peer, other]) fs.rmSync(join(one.folder, 'cache'), { recursive: true })
    }
    loseCaches()
    peer.write('a', 'mine')
    await peer.sync()
    for (const _ of [1, 2])
      await assert.rejects(theirs(), /last sync came from host .* 1 file: a.*--overwrite-conflicts/)
    loseCaches()
    // Somebody changes the destination without a sync.
    peer.recordsJobs = false
    await theirs({ force: true })
    for (const _ of [1, 2]) await assert.rejects(peer.sync(), /since this job's last sync.* 1 file: a/)
  })

  it('lets the cache decide without a record, and names both risks of a first sync into other content', async () => {
    const [peer, photos] = [new Destination(), new Destination()]
    peer.recordsJobs = false
    for (const text of ['one', 'two']) {
      peer.write('a', text)
      await peer.sync()
    }
    photos.write('photo', 'photo')
    const first = (more = {}) => peer.sync({ source: photos.source, ...more }, join(photos.folder, 'cache'))
    for (const _ of [1, 2])
      await assert.rejects(first(), /no record .* 1 file: a.*--overwrite-conflicts.*--max-delete 1/)
    await assert.rejects(first({ maxDelete: 1 }), /--overwrite-conflicts$/)
    await assert.rejects(first({ overwriteConflicts: true }), /--max-delete 1$/)
    assert.deepEqual((await first({ overwriteConflicts: true, maxDelete: 1 })).conflicts, ['a'])
  })

  it('tells named jobs apart that share a cache, and follows a job that gets another token or a name', async () => {
    const peer = new Destination()
    const token = (id: string) => `quorate_${id.repeat(12)}_secret`
    const jobs = [
      jobOf(undefined, 'a.jwt', 'pi'),
      jobOf(undefined, token('a')),
      jobOf(undefined, token('b')),
      jobOf('one', token('b'))
    ]
    assert.deepEqual(jobs, ['host pi', 'token aaaaaaaaaaaa', 'token bbbbbbbbbbbb', 'job one'])
    for (const job of jobs) {
      peer.write('a', job)
      await peer.sync({ job })
    }
    peer.write('a', 'other')
    await assert.rejects(peer.sync({ job: 'job two' }), /came from job one, and this is job two/)
    for (const name of ['', 'a\nb', 'é'.repeat(63)]) assert.throws(() => jobOf(name, ''), /--job needs 1 to 124 bytes/)
  })

  it('recognizes its own version after a lost answer', async () => {
    const { peer } = await laptops()
    peer.recordsJobs = false
    peer.afterSwitch = () => assert.fail('killed')
    for (const text of ['one', 'two', 'three']) {
      peer.write('a', text)
      await assert.rejects(peer.sync(strict), /killed/)
      assert.equal(peer.root, await added(peer.source))
    }
  })

  for (const trees of [['one', 'two'], []])
    it(`keeps a record for each tree, at any address (IDs: ${trees})`, async () => {
      const [peer, second] = [new Destination(), new Destination()]
      for (const [round, text] of ['a', 'b', 'c'].entries())
        for (const [at, one] of [peer, second].entries()) {
          Object.assign(one, { tree: trees[at], recordsJobs: false })
          one.write('file', text + at)
          const [address, path] = [`${at} ${round % 2}`, round === 1 ? '//mirror/' : '/mirror']
          await one.sync({ ...strict, address, path }, join(peer.folder, 'cache'))
        }
    })

  for (const newest of ['newest', 'a'])
    it(`stops if a newer run has stored "${newest}" from another snapshot`, async () => {
      const { peer, other } = await laptops()
      peer.write('a', 'older')
      other.write('a', newest)
      peer.beforeStoring = async () => {
        peer.beforeStoring = () => {}
        await peer.settle()
        await peer.sync({ ...strict, source: other.source })
      }
      await assert.rejects(peer.sync(), /a newer sync from .* has overtaken this one/)
      assert.equal(peer.root, await added(other.source))
      await peer.sync(strict)
    })

  for (const isSame of [true, false])
    it(`notices a newer run that changed nothing while its request was on the way (same source: ${isSame})`, async () => {
      const { peer, other } = await laptops()
      const source = isSame ? peer.source : other.source
      peer.write('a', 'older')
      peer.beforeSwitch = async () => {
        peer.beforeSwitch = () => {}
        const { blocks } = peer
        peer.write('a', 'a')
        await peer.settle()
        await peer.sync({ source })
        peer.blocks = blocks
      }
      await (isSame ? peer.sync() : assert.rejects(peer.sync(), /Run that sync again/))
      if (!isSame) await peer.sync({ ...strict, source })
      assert.equal(peer.root, await added(source))
    })

  it('lets a newer run finish after an older one from another snapshot', async () => {
    const { peer, other } = await laptops()
    peer.write('a', 'older')
    other.write('a', 'newer')
    const hasBegun = Promise.withResolvers<void>()
    let newer: Promise<unknown> | undefined
    peer.beforeStoring = async () => {
      peer.beforeStoring = () => {
        hasBegun.resolve()
        return older
      }
      await peer.settle()
      newer = peer.sync({ ...strict, source: other.source })
      await hasBegun.promise
    }
    const older = peer.sync(strict)
    await older
    await newer
    assert.equal(peer.root, await added(other.source))
  })

  /** Returns a destination whose source has the times that `get` would restore, instead of the stored ones. */
  async function restored(): Promise<Destination> {
    const peer = new Destination()
    for (let at = 0; at < 12; at++) peer.write(`sub/file${at}`, String(at % 9))
    peer.write('large', seeded('large').bytes(9000))
    peer.write('empty', '')
    fs.symlinkSync('large', join(peer.source, 'link'))
    await peer.sync(timed)
    for (const name of ['', ...fs.readdirSync(peer.source, { recursive: true, encoding: 'utf8' })]) {
      const path = Buffer.from(join(peer.source, name))
      setAttributes(path, { mtimeSeconds: Number(fs.lstatSync(path, { bigint: true }).mtimeNs) / 1e9 })
    }
    await peer.settle()
    return peer
  }

  it('sends nothing of a restored folder, and says if only times differ', async () => {
    const peer = await restored()
    const same = { cid: peer.root, sentBlocks: 0, changed: 0 }
    assert.deepEqual((await peer.sync({ ...timed, dryRun: true }, join(peer.folder, 'new'))).changes, [])
    assert.partialDeepStrictEqual(await peer.sync(timed), same)
    assert.partialDeepStrictEqual(await peer.sync(timed), { ...same, readFiles: 0 })
    assert.partialDeepStrictEqual(await peer.sync({ ...timed, checksum: true }), same)
    for (const name of ['large', 'sub/file1']) fs.utimesSync(join(peer.source, name), 1e9, 1e9)
    fs.chmodSync(join(peer.source, 'sub/file2'), 0o700)
    const edited = join(peer.source, 'sub/file3')
    const { mtimeMs } = fs.statSync(edited)
    fs.writeFileSync(edited, 'x')
    fs.utimesSync(edited, mtimeMs / 1000, mtimeMs / 1000)
    assert.partialDeepStrictEqual(await peer.sync(timed), { changed: 4, touched: 2 })
  })

  it('accepts only the errors that Node and a coarse file system make in a time', () => {
    const second = 1_800_000_001_000_000_000n
    const is = (late: bigint, ctimeNs = 7n) => isRestoredTime(second - late, { mtimeNs: second, ctimeNs })
    const results = [is(740n), is(-990n), is(5000n), is(-5000n), is(-900_000_000n, second), is(5000n, second)]
    assert.deepEqual(results, [true, true, false, false, true, false])
  })

  it('matches moved files one to one, and does not count them for the limit', async () => {
    const peer = await restored()
    const move = (from: string, to: string) => fs.renameSync(join(peer.source, from), join(peer.source, to))
    const limited = { ...timed, maxDelete: 0 }
    peer.ask = () => assert.fail('asked')
    move('sub', 'renamed')
    move('large', 'renamed/big')
    const { changes } = await peer.sync({ ...limited, dryRun: true })
    assert.equal(changes?.find(({ path }) => path === 'renamed/file9')?.from, 'sub/file9')
    assert.partialDeepStrictEqual(await peer.sync(limited), { added: 13, deleted: 13, moved: 13 })
    assert.ok(peer.sent.every((cid) => linksOf(parseCid(cid), peer.blocks.get(cid)!).length > 0))
    move('renamed', 'again')
    assert.partialDeepStrictEqual(await peer.sync(limited), { deleted: 13, moved: 13, changed: 0 })

    fs.cpSync(join(peer.source, 'again'), join(peer.source, 'copy'), { recursive: true })
    await peer.sync({ force: true })
    fs.rmSync(join(peer.source, 'copy'), { recursive: true })
    move('again', 'last')
    await assert.rejects(peer.sync({ maxDelete: 12 }), /would delete 13 files/)
  })

  it('refuses to replace a folder that has excluded files with a file', async () => {
    const { peer } = await laptops()
    fs.rmSync(join(peer.source, 'sub'), { recursive: true })
    peer.write('sub', 'a file')
    for (const excludes of [(path: string) => path === 'sub/d', (_: string, isFolder: boolean) => isFolder])
      await assert.rejects(peer.sync({ excludes, force: true }), /cannot stay in the destination: sub/)
    await peer.sync({ excludes: (path) => path === 'sub/d', deleteExcluded: true })
    assert.equal(peer.root, await added(peer.source))
  })

  it('does not store its own cache', async () => {
    const peer = new Destination()
    peer.write('file', 'content')
    fs.symlinkSync(peer.source, join(peer.folder, 'home'))
    const sync = () => peer.sync(timed, join(peer.folder, 'home/.cache'))
    const { cid } = await sync()
    assert.partialDeepStrictEqual(await sync(), { cid, files: 1, sentBlocks: 0 })
  })
})
