/** When `lost-files.ts` regards a file as lost, and when its search ends a wait for copies. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { encode } from '@ipld/dag-pb'
import { IpfsRequestError } from '@quorate/ipfs'
import { UnixFS } from 'ipfs-unixfs'
import { CID } from 'multiformats/cid'
import { block } from '../../../../ipfs/test/blocks.ts'
import { treeMethods } from '../../../src/features/files/calls.ts'
import { MissingCopiesError } from '../../../src/features/files/copies.ts'
import {
  answerSearches,
  describeLoss,
  findLost,
  findLostEverywhere,
  type LostFile,
  LostFilesError,
  listIncomplete,
  unlessLost
} from '../../../src/features/files/lost-files.ts'
import { cidOf, MemoryFolders } from './memory-folders.ts'

const { signal } = new AbortController()
const FILES = { a: 'x', b: 'y' }
const pathsOf = (files: readonly LostFile[]) =>
  files.map(({ path, isRemoved }) => (isRemoved ? `removed ${path}` : path))
const lostFile = (path: string, isRemoved = false) => ({ path, isRemoved, cid: 'c', block: 'b', isPartial: false })

describe('the search of one copy', () => {
  it('lists each path of a damaged folder, and reads an intact folder once', async (t) => {
    const folders = new MemoryFolders()
    const [bad, good] = [{ a: 'x', z: 'y' }, { g: 'z' }]
    const files = { one: bad, two: bad, g1: good, g2: good }
    const version = { root: cidOf(files), outer: folders.add({ files, removed: { r: 'x' } }) }
    folders.lose('x')
    const { mock } = t.mock.method(folders.connector, 'getBlock')
    const found = await listIncomplete(folders.connector, version, { signal })
    assert.deepEqual(pathsOf(found), ['/one/a', '/two/a', 'removed /r'])
    assert.equal(mock.calls.filter((call) => call.arguments[0] === cidOf(good)).length, 1)
  })

  it('counts an erased block as missing, but not a block that cannot be read', async (t) => {
    const folders = new MemoryFolders()
    const root = folders.add(FILES)
    const isErased = (cid: CID) => cid.toString() === cidOf('y')
    assert.deepEqual(pathsOf(await listIncomplete(folders.connector, { root }, { signal, isErased })), ['/b'])
    for (const error of [new IpfsRequestError('failed'), Object.assign(new Error(), { code: 'not-found' })]) {
      t.mock.method(folders.connector, 'getBlock', () => Promise.reject(error))
      await assert.rejects(listIncomplete(folders.connector, { root }, { signal }), error)
    }
  })

  it('reads the inner nodes of a file but not its chunks, and names only the first lost block', async (t) => {
    const { blocks, connector } = new MemoryFolders()
    const node = (data: string, children: { cid: string; dagBytes: number; fileBytes: number }[] = []) => {
      const file = new UnixFS({
        type: 'file',
        data: Buffer.from(data),
        blockSizes: children.map((one) => BigInt(one.fileBytes))
      })
      const Links = children.map(({ cid, dagBytes }) => ({ Hash: CID.parse(cid), Tsize: dagBytes }))
      const { cid, bytes } = block(encode({ Data: file.marshal(), Links }), 0x70)
      blocks.set(cid, bytes)
      return {
        cid,
        dagBytes: Links.reduce((sum, { Tsize }) => sum + Tsize, bytes.length),
        fileBytes: Number(file.fileSize())
      }
    }
    const [kept, first, second] = [node('1'), node('2'), node('3')]
    const inner = node('', [first])
    const root = node('', [kept, inner, second]).cid
    for (const { cid } of [first, second]) blocks.delete(cid)
    Object.assign(connector, { embedded: { hasStored: async (cid: CID) => blocks.has(cid.toString()) } })
    const { mock } = t.mock.method(connector, 'getBlock')
    assert.deepEqual(await listIncomplete(connector, { root }, { signal }), [
      { ...lostFile('/'), cid: root, block: first.cid }
    ])
    assert.deepEqual(
      mock.calls.map((call) => call.arguments[0]),
      [root, inner.cid, first.cid]
    )
  })
})

interface Peer {
  readonly lacks?: string[]
  readonly isDown?: boolean
  readonly isPinned?: boolean
  readonly storing?: string
  readonly holdsPins?: boolean
  readonly embedded?: object
}

/** The peer `a` asks. Each peer answers from its own blocks, and lacks the file `/a` by default. */
function cluster(peers: Record<string, Peer>, holders: string[]) {
  const nodes = new Map(
    Object.entries(peers).map(([id, { lacks = ['x'], embedded }]) => {
      const [folders, handlers] = [new MemoryFolders(), new Map()]
      folders.add(FILES)
      folders.lose(...lacks)
      const connector = Object.assign(folders.connector, { embedded })
      answerSearches({ connector, rpc: { handle: handlers.set.bind(handlers) } } as never)
      return [id, { connector, handlers }]
    })
  )
  const statusAt = async (peer: string) => ({ status: peers[peer]!.isPinned ? 'pinned' : 'pinning' })
  const call = async (peer: string, method: unknown, request: unknown) => {
    assert.ok(peer !== 'a' && !peers[peer]!.isDown)
    const isSearch = method === treeMethods.incomplete || method === treeMethods.lacking
    return await (isSearch ? nodes.get(peer)!.handlers.get(method)(request, { signal }) : statusAt(peer))
  }
  const parts = {
    id: 'a',
    connector: nodes.get('a')!.connector,
    members: { list: () => Object.entries(peers).map(([id, peer]) => ({ id, holdsPins: true, ...peer })) },
    tracker: { status: () => statusAt('a') },
    isAlive: (peer: string) => !peers[peer]!.isDown,
    rpc: { call }
  } as never
  const version = { root: cidOf(FILES) }
  return [parts, { current: version, version, holders }] as const
}

describe('a file', () => {
  const storing = 'counted'
  const cases: Record<string, [peers: Record<string, Peer>, holders: string[], lost: string[] | 'unknown']> = {
    'is lost if all holders lack it': [{ a: {}, b: { lacks: ['x', 'y'] } }, ['b', 'a'], ['/a']],
    'is not lost while a holder reports the whole tree': [{ a: {}, b: { isPinned: true } }, ['a', 'b'], []],
    'is not lost while a former holder has it': [{ a: {}, b: { lacks: [] } }, ['a'], []],
    'is not searched for by a storing member': [{ a: {}, b: { storing } }, ['b'], []],
    'is not searched for while the holders are down': [{ a: {}, b: { isDown: true } }, ['b'], []],
    'is searched for by the full member among the holders': [
      { a: {}, b: { storing }, c: { isDown: true, storing } },
      ['b', 'a'],
      ['/a']
    ],
    'is lost although a member that holds no pins is down': [
      { a: {}, b: { isDown: true, holdsPins: false } },
      ['a'],
      ['/a']
    ],
    'may be on a full member that is down': [{ a: {}, b: { isDown: true } }, ['a'], 'unknown'],
    'that a holder has does not depend on a peer that is down': [{ a: { lacks: [] }, b: { isDown: true } }, ['a'], []]
  }
  for (const [name, [peers, holders, lost]] of Object.entries(cases))
    it(name, async () => {
      const search = findLostEverywhere(...cluster(peers, holders), new Set(), signal)
      if (lost === 'unknown') await assert.rejects(search, MissingCopiesError)
      else assert.deepEqual(pathsOf(await search), lost)
    })

  it('is not lost while its block is arriving, or if only a storing member says so', async () => {
    assert.deepEqual(await findLostEverywhere(...cluster({ a: {} }, ['a']), new Set([cidOf('x')]), signal), [])
    assert.deepEqual(await findLost(...cluster({ a: {}, b: { storing } }, ['b']), signal), [])
  })

  it('is not lost while a holder lacks a disk or rebuilds its index', async () => {
    const search = (embedded: object) => findLost(...cluster({ a: {}, b: { embedded } }, ['a', 'b']), signal)
    const disks = (state: string) => ({ disks: async () => [{ state: 'active' }, { state }] })
    const index = (worker: object) => ({
      hasLostIndex: async () => true,
      workers: async () => [
        { name: 'other', state: 'idle', finishedAtMs: 1 },
        { name: 'index', ...worker }
      ]
    })
    await assert.rejects(search(disks('missing')), /disk/)
    for (const worker of [{ state: 'idle' }, { state: 'working', finishedAtMs: 1 }])
      await assert.rejects(search(index(worker)), /index/)
    for (const embedded of [disks('active'), index({ state: 'idle', finishedAtMs: 1 })])
      assert.deepEqual(pathsOf(await search(embedded)), ['/a'])
  })
})

it('names five lost files, and removed files only if no other file is lost', () => {
  const named = (...files: LostFile[]) => new LostFilesError(files).message.match(/(?<=")\/\w*|\d+ more/g)
  const files = [...'abcdefg'].map((name) => lostFile(`/${name}`))
  assert.deepEqual(named(lostFile('/r', true), files[0]!), ['/a'])
  assert.deepEqual(named(lostFile('/r', true)), ['/r'])
  assert.deepEqual(named(...files), ['/a', '/b', '/c', '/d', '/e', '2 more'])
  assert.equal(named(...files.slice(2))!.length, 5)
  assert.deepEqual(
    [false, true].map((isRemoved) => describeLoss(lostFile('/', isRemoved)).includes('"/"')),
    [true, false]
  )
})

describe('a wait for copies', () => {
  function start(t: TestContext) {
    t.mock.timers.enable({ apis: ['setTimeout'] })
    const wait = Promise.withResolvers<string>()
    const searches: PromiseWithResolvers<LostFile[]>[] = []
    const signals: AbortSignal[] = []
    const find = () => searches[searches.push(Promise.withResolvers()) - 1]!.promise
    const run = (own: AbortSignal) => {
      signals.push(own)
      return wait.promise
    }
    const outcome = unlessLost(run, find, signal).catch((error: unknown) => error)
    const pass = async (ms: number) => {
      await turn()
      t.mock.timers.tick(ms)
      await turn()
      return searches.length
    }
    return { wait, searches, signals, outcome, pass }
  }
  const missing = new MissingCopiesError('too few copies', [])

  it('doubles the pause after a search that fails or finds nothing, and stops searching when it succeeds', async (t) => {
    const { wait, searches, outcome, pass } = start(t)
    assert.deepEqual([await pass(1999), await pass(1)], [0, 1])
    searches[0]!.reject(new Error('no answer'))
    assert.deepEqual([await pass(3999), await pass(1)], [1, 2])
    searches[1]!.resolve([])
    await pass(1)
    wait.resolve('done')
    assert.deepEqual([await outcome, await pass(60_000)], ['done', 2])
  })

  it('is aborted if a file is lost', async (t) => {
    const { searches, signals, outcome, pass } = start(t)
    await pass(2000)
    searches[0]!.resolve([lostFile('/a')])
    assert.deepEqual([((await outcome) as LostFilesError).files, signals[0]!.aborted], [[lostFile('/a')], true])
  })

  it('fails if only a peer that is down may have a file', async (t) => {
    const { wait, searches, outcome, pass } = start(t)
    await pass(2000)
    searches[0]!.reject(missing)
    await pass(1)
    wait.resolve('done')
    assert.equal(await outcome, missing)
  })

  for (const error of [missing, new Error('another error')])
    it(`that fails with ${error.message} ${error === missing ? 'awaits' : 'ignores'} a running search`, async (t) => {
      const { wait, searches, outcome, pass } = start(t)
      await pass(2000)
      wait.reject(error)
      await pass(1)
      searches[0]!.resolve([lostFile('/a')])
      assert.equal((await outcome) instanceof LostFilesError, error === missing)
    })
})
