/**
 * `sync` of `quorate-ctl` against the peer's check of a difference, in one process. The CID must be that of a fresh
 * `add`, only what has changed may be sent, and a hostile difference must be refused.
 */

import assert from 'node:assert/strict'
import { createCipheriv, hash } from 'node:crypto'
import * as fs from 'node:fs'
import { createRequire, syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, describe, it } from 'node:test'
import {
  type AddOptions,
  ApiError,
  type BlockFrame,
  type DifferenceTarget,
  decodeFrames,
  defaultAddOptions,
  encodeFrames,
  textFrame
} from '@quorate/client'
import type { AddEntry } from '@quorate/ipfs'
import { linksOf, parseCid } from '@quorate/ipfs/dag'
import { importFiles } from '@quorate/ipfs/import'
import type { BlockReader } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import { isRestoredTime, setAttributes } from '../../packages/ctl/src/content/attributes.ts'
import type { Io } from '../../packages/ctl/src/io.ts'
import { isSettled } from '../../packages/ctl/src/local-file.ts'
import { jobOf } from '../../packages/ctl/src/sync/job.ts'
import { type SyncRequest, syncFolder } from '../../packages/ctl/src/sync/sync-folder.ts'
import { Difference } from '../../packages/service/src/content/upload/difference.ts'
import { until } from '../e2e/support/daemon.ts'

/** Groups of several sizes, so that their borders fall between all kinds of frames. */
async function* groupsOf(frames: Frames) {
  const all = (await Array.fromAsync(decodeFrames(ReadableStream.from(await bodyOf(frames))))).flat()
  for (let size = 1; all.length > 0; size = (size % 7) + 1) yield all.splice(0, size)
}

type Frames = Parameters<typeof encodeFrames>[0]
const bodyOf = (frames: Frames) => Array.fromAsync(encodeFrames(frames), (chunk) => Uint8Array.from(chunk))

const scratch = fs.mkdtempSync(join(tmpdir(), 'quorate-sync-'))
after(() => fs.rmSync(scratch, { recursive: true }))
const { signal } = new AbortController()
const SMALL = {
  ...defaultAddOptions,
  hidden: true,
  chunker: 'size-1024',
  maxFileLinks: 4,
  maxDirectoryLinks: 5,
  maxHamtFanout: 8
}

function seeded(seed: unknown) {
  const cipher = createCipheriv('aes-256-ctr', hash('sha256', String(seed), 'buffer'), Buffer.alloc(16))
  const bytes = (count: number): Buffer => cipher.update(Buffer.alloc(count))
  return { bytes, below: (limit: number): number => bytes(4).readUInt32BE() % limit }
}

/** One destination, which keeps only the blocks that it or a part reaches. */
class Destination {
  root: string | undefined
  parts: string[] = []
  blocks = new Map<string, Uint8Array>()
  sent: string[] = []
  read: string[] = []
  warnings: string[] = []
  beforeStoring: () => unknown = () => {}
  beforeSwitch: () => unknown = () => {}
  afterSwitch: () => unknown = () => {}
  maxRequestBytes = Infinity
  /** A new cluster has no ID for its tree at first. */
  tree: string | undefined = 'tree'
  /** False below the feature level for that. */
  recordsJobs = true
  lastSync: { readonly job: string; readonly cid: string } | undefined
  ask: Io['ask']
  readonly folder = fs.mkdtempSync(join(scratch, 'case-'))
  readonly source = join(this.folder, 'source')

  constructor() {
    fs.mkdirSync(this.source)
  }

  write(path: string, content: string | Uint8Array): void {
    fs.mkdirSync(dirname(join(this.source, path)), { recursive: true })
    fs.writeFileSync(join(this.source, path), content)
  }

  /** Waits until the files are old enough for their CIDs to be cached. */
  async settle(): Promise<void> {
    this.write('../clock', '')
    const stats = fs.statSync(join(this.folder, 'clock'), { bigint: true })
    await until('the times have settled', () => isSettled(stats, Date.now()), 10_000, 5)
  }

  /** @throws if a block is missing */
  reachable(roots: readonly string[]): Map<string, Uint8Array> {
    const found = new Map<string, Uint8Array>()
    const cids = new Set(roots)
    for (const cid of cids) {
      found.set(cid, this.blocks.get(cid) ?? assert.fail(`the destination lacks ${cid}`))
      for (const link of linksOf(parseCid(cid), found.get(cid)!)) cids.add(link.toString())
    }
    return found
  }

  differenceOf(base: string | undefined, frames: Frames): Difference {
    const read: BlockReader['read'] = (_purpose, cids) => {
      this.read.push(...cids.map(String))
      return ReadableStream.from(cids.toReversed().map((cid) => ({ cid, bytes: this.blocks.get(cid.toString()) })))
    }
    const checkParts = async (parts: readonly string[]) => assert.ok(parts.every((part) => this.parts.includes(part)))
    return new Difference({ frames: ReadableStream.from(groupsOf(frames)), base, checkParts, blocks: { read }, signal })
  }

  async store(base: string | undefined, frames: Frames): Promise<Difference> {
    const all = await bodyOf(frames)
    if (Buffer.concat(all).length > this.maxRequestBytes) throw new ApiError('too-large', 'the proxy refuses it')
    const difference = this.differenceOf(base, all)
    for (const { cid, bytes } of (await Array.fromAsync(difference.read())).flat()) {
      // The command frees its buffers once they are sent, so keep a copy, as a real peer does.
      this.blocks.set(cid, Uint8Array.from(bytes))
      this.sent.push(cid)
    }
    return difference
  }

  /** @param cache - another folder stands for another machine */
  sync(request: Partial<SyncRequest> = {}, cache = join(this.folder, 'cache')) {
    const checked = ({ base }: DifferenceTarget): string | undefined => {
      if (base !== this.root) throw new ApiError('file-changed', 'the destination has changed')
      return base
    }
    const differences = {
      status: async () => ({ isPublic: true, isWorking: true }),
      base: async (_path: string, parts: readonly string[]) => ({
        ...(this.root && { cid: this.root }),
        ...(this.tree && { tree: this.tree }),
        ...(this.lastSync && { lastSync: { job: this.lastSync.job, isUnchanged: this.lastSync.cid === this.root } }),
        keepMs: 0,
        parts: this.parts.filter((part) => parts.includes(part))
      }),
      open: async (target: DifferenceTarget, frames: Frames) => await this.differenceOf(checked(target), frames).open(),
      part: async (frames: Frames) => {
        await this.beforeStoring()
        const { root, parts } = await this.store(undefined, frames)
        this.parts = [...this.parts.filter((part) => !parts.includes(part)), root]
        return { cid: root, problems: [] }
      },
      send: async (target: DifferenceTarget, frames: Frames) => {
        await this.beforeStoring()
        const { root, parts } = await this.store(checked(target), frames)
        await this.beforeSwitch()
        const job = this.recordsJobs && 'job' in target && target.job
        if (job && (root !== this.root || root !== this.lastSync?.cid)) this.lastSync = { job, cid: root }
        this.root = root
        this.parts = this.parts.filter((part) => !parts.includes(part))
        this.blocks = this.reachable([root, ...this.parts])
        await this.afterSwitch()
        return { cid: root, problems: [] }
      }
    }
    this.sent = []
    this.read = []
    const io = { ask: this.ask, env: { XDG_CACHE_HOME: cache } } as unknown as Io
    const context = { client: { differences }, io, signal, warn: async (text: string) => void this.warnings.push(text) }
    const job = `host ${cache}`
    return syncFolder(context, { source: this.source, path: '/mirror', options: SMALL, tree: [], job, ...request })
  }
}

/** Imports a folder as a peer does for `add -r --hidden`. */
async function added(folder: string, options: AddOptions = SMALL): Promise<string> {
  async function* entries(): AsyncGenerator<AddEntry> {
    for (const name of ['', ...fs.readdirSync(folder, { recursive: true, encoding: 'utf8' })]) {
      const path = join(folder, name)
      const stats = fs.lstatSync(path, { bigint: true })
      const type = stats.isDirectory() ? 'directory' : stats.isFile() ? 'file' : 'symlink'
      const content =
        type === 'directory' ? [] : [type === 'file' ? fs.readFileSync(path) : fs.readlinkSync(path, 'buffer')]
      const [mtime, mtimeNsecs] = [Number(stats.mtimeNs / 1_000_000_000n), Number(stats.mtimeNs % 1_000_000_000n)]
      const stat = { mode: Number(stats.mode) & 0o777, mtime, mtimeNsecs }
      yield { path: join('top', name), type, content: ReadableStream.from(content), stat }
    }
  }
  const events = await Array.fromAsync(importFiles(entries(), options))
  return events.flatMap((event) => ('output' in event ? event.output.cid! : [])).at(-1)!
}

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

  async function synced(): Promise<Destination> {
    const peer = new Destination()
    for (let at = 0; at < 60; at++) peer.write(`folder${at % 3}/file${at}`, `content ${at}`)
    peer.write('large', seeded('large').bytes(100_000))
    await peer.settle()
    await peer.sync()
    return peer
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
    assert.equal((await peer.sync()).deleted, 20)
    empty('folder1')
    await assert.rejects(peer.sync(), /a mount point in the source is empty.*: folder1\/\. .*--allow-empty/)
    assert.equal((await peer.sync({ allowEmpty: true })).deleted, 20)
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

describe('the check of a difference', () => {
  const note = (json: object) => textFrame(JSON.stringify(json))
  const open = (cid: string): BlockFrame => ({ cid: parseCid(cid).bytes, bytes: undefined })

  async function framesOf(files: Record<string, string>) {
    const sender = new Destination()
    for (const [path, content] of Object.entries(files)) sender.write(path, content)
    const { cid: root } = await sender.sync()
    const frames = sender.sent.map((cid) => ({ cid: parseCid(cid).bytes, bytes: sender.blocks.get(cid)! }))
    return { sender, root, frames, end: note({ root }) }
  }

  it('refuses a link to other content in the same way whether or not it is stored, and reads nothing', async () => {
    const { sender, root, frames, end } = await framesOf({ secret: 'of somebody else' })
    const [leaf, folder] = frames as [BlockFrame, BlockFrame]
    const asRaw = { ...folder, cid: CID.createV1(0x55, parseCid(root).multihash).bytes }
    const hostile = [[folder, end], [end], [open(root), folder, end], [leaf, open(sender.sent[0]!)], [asRaw, end]]
    for (const body of hostile) {
      const answers = await Array.fromAsync([sender, new Destination()], async (peer) => {
        peer.read = []
        const error = await peer.store(undefined, body).catch((error: unknown) => error)
        assert.ok(error instanceof ApiError)
        return [error.code, error.message, peer.read]
      })
      assert.deepEqual(answers[0], answers[1])
      assert.deepEqual([answers[0]![0], answers[0]![2]], ['forbidden', []])
    }
    await assert.rejects(sender.differenceOf(undefined, [{ ...leaf, bytes: new Uint8Array() }]).open(), {
      code: 'forbidden'
    })
  })

  it('refuses false, repeated and unreachable blocks, and a body without an end', async () => {
    const { frames, end } = await framesOf({ a: 'one' })
    const [leaf, folder] = frames as [BlockFrame, BlockFrame]
    const [stray] = (await framesOf({ b: 'two' })).frames as [BlockFrame]
    const cases = new Map<RegExp, BlockFrame[]>([
      [/do not hash/, [{ ...leaf, bytes: stray.bytes }, folder, end]],
      [/sent twice/, [leaf, leaf, folder, end]],
      [/does not reach 1 /, [stray, leaf, folder, end]],
      [/ends without/, [leaf, folder]],
      [/follows the text frame/, [leaf, folder, end, stray]],
      [/first frame/, [leaf, note({ parts: [] }), folder, end]],
      [/not a CID/, [{ ...leaf, cid: Uint8Array.of(9) }]],
      [/text frame/, [textFrame('{')]]
    ])
    for (const [message, body] of cases)
      await assert.rejects(new Destination().store(undefined, body), { code: 'bad-request', message })
  })

  it('accepts a damaged list of frames only if its root is complete', async () => {
    const { frames, end } = await framesOf({ 'a/b': 'x'.repeat(5000), 'a/c': 'y', d: 'z' })
    const { below } = seeded('damage')
    const peer = new Destination()
    let refused = 0
    for (let round = 0; round < 200; round++) {
      const body = [...frames, end]
      const taken = body.splice(below(body.length), 1)[0]!
      if (below(3) > 0) body.splice(below(body.length), 0, below(4) > 0 ? taken : { ...taken, bytes: undefined })
      peer.blocks.clear()
      const outcome = await peer.store(undefined, body).catch((error: unknown) => error)
      if (outcome instanceof Difference) assert.equal(peer.reachable([outcome.root]).size, peer.blocks.size)
      else if (outcome instanceof ApiError) refused++
      else throw outcome
    }
    assert.ok(refused > 0 && refused < 200)
  })

  it('reads each spooled block once, and only those of the sender', async () => {
    const { sender, root, frames } = await framesOf({ a: 'no frames' })
    const [spooled, leaf] = [note({ spooled: true }), { ...frames[0]!, bytes: undefined }]
    await assert.rejects(sender.store(undefined, [spooled, leaf]), { code: 'forbidden' })
    await assert.rejects(sender.store(root, [open(root), spooled, leaf]), /is not the spooled block number 0/)
  })

  it('does not return the content of a file', async () => {
    const { sender, root, frames } = await framesOf({ a: 'private' })
    const answers = await sender
      .differenceOf(root, [open(root), { cid: frames[0]!.cid, bytes: new Uint8Array() }])
      .open()
    assert.deepEqual(
      answers.map(({ bytes }) => bytes?.length),
      [0]
    )
  })
})
