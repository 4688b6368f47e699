/** Rollbacks among several peers. `test/history` checks which files a rollback leaves out. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ApiError } from '@quorate/client/api'
import { DenyList } from '@quorate/ipfs/dag'
import type { RollbackOptions } from '@quorate/ports'
import { treeMethods } from '../../../src/features/files/calls.ts'
import type { Change } from '../../../src/features/files/change.ts'
import { pack } from '../../../src/features/files/folders.ts'
import type { LeftOut } from '../../../src/features/files/left-out.ts'
import { keys, marksOf, withPurged } from '../../../src/features/files/purged-files.ts'
import { Rollbacks } from '../../../src/features/files/rollback.ts'
import { cidOf, MemoryFolders } from './memory-folders.ts'

const { signal } = new AbortController()
const OLD_FILES = { changed: 'old', same: 'same' }
const [CURRENT, OLDER, OLDEST, OUTER] = [cidOf('current'), cidOf(OLD_FILES), cidOf('oldest'), cidOf('outer')]
const version = (cid: string, timestampMs = 5, lineage = 'files') => ({ lineage, cid, timestampMs })

interface Peer {
  readonly status?: string
  readonly storing?: string
  readonly holdsPins?: boolean
  /** The status of its copy of the current version. With `silent`, it does not answer. */
  readonly copy?: string
  readonly versions?: readonly ReturnType<typeof version>[]
  readonly hasBlocks?: boolean
}

/** By default, the current version is lost, and the peer `b` has an older one. */
function open(more: Record<string, Peer> = {}) {
  const folders = new MemoryFolders()
  folders.add(OLD_FILES)
  const peers: Record<string, Peer> = { a: {}, b: { versions: [version(OLDER), version(OUTER, 5, 'outer')] }, ...more }
  const world = {
    pins: { [CURRENT]: { allocations: ['b'] } } as Record<string, object>,
    purged: undefined as Uint8Array | undefined,
    leftOut: [] as LeftOut[],
    isUnrecorded: false,
    searchers: [] as string[],
    sent: [] as Change[],
    failingStep: 0
  }
  const statusAt = async (peer: string) => {
    const { copy = 'pinning' } = peers[peer]!
    return copy === 'silent' ? Promise.reject(new Error('no answer')) : { status: copy }
  }
  const handlers = new Map<unknown, (request: object, call: object) => Promise<{ isUnrecorded: boolean }>>()
  const record = { tree: '', root: CURRENT, revision: 7 }
  const rollbacks = new Rollbacks({
    id: 'a',
    connector: folders.connector,
    denyList: { get: () => DenyList.empty },
    members: {
      list: () => Object.entries(peers).map(([id, peer]) => ({ id, status: 'alive', holdsPins: true, ...peer }))
    },
    pins: { get: async (cid: string) => world.pins[cid] },
    tracker: { status: () => statusAt('a'), versions: { complete: () => peers.a!.versions ?? [] } },
    link: { list: async () => [record], read: async () => record, purged: async () => world.purged },
    rpc: {
      handle: handlers.set.bind(handlers),
      handleStream: () => undefined,
      async *stream(peer: string) {
        await statusAt(peer)
        yield* peers[peer]!.versions ?? []
      },
      async call(peer: string, method: unknown, { blocks }: { blocks: string[] }) {
        if (method === treeMethods.lacking) return { blocks: peers[peer]!.hasBlocks ? [] : blocks }
        if (method === treeMethods.leftOut) return { ...world, files: JSON.stringify(world.leftOut) }
        if (method !== treeMethods.incomplete) return await statusAt(peer)
        world.searchers.push(peer)
        return { files: JSON.stringify([{ path: '/', block: CURRENT }]) }
      }
    }
  } as never)
  const rollBack = (options: RollbackOptions = { to: OLDER }) =>
    rollbacks.rollBack('', { ...options, signal }, async (change) => {
      if (world.sent.push(change) === world.failingStep) throw new ApiError('disk-full', 'no room')
      return { root: 'new', revision: 7 + world.sent.length, isCommitted: true }
    })
  return { world, folders, rollbacks, handlers, rollBack, lost: () => Array.fromAsync(rollbacks.lost(signal)) }
}

const file = (path: string, reason: LeftOut['reason']): LeftOut => ({ path, reason, isRemoved: false })
const removed = (path: string, reason: LeftOut['reason']): LeftOut => ({ path, reason, isRemoved: true })
const cuts = (...paths: string[]) => paths.map((path) => ({ op: 'rm', path, force: true }))

describe('a tree', () => {
  const newer = [version(OLDEST, 9)]
  const cases: Record<string, [peers: Record<string, Peer>, older: string | undefined, silent?: string[]]> = {
    'is lost if every peer lacks a block': [{}, OLDER],
    'is not lost without an older version': [{ b: { versions: [version(CURRENT)] } }, undefined],
    'is not lost while a storing member has it': [{ c: { copy: 'pinned', storing: 'counted' } }, undefined],
    'is not lost while a full member has the missing blocks': [{ c: { hasBlocks: true } }, undefined],
    'is lost although a storing member claims to have the blocks': [
      { c: { hasBlocks: true, storing: 'counted' } },
      OLDER
    ],
    'is offered the newest of the older versions': [{ c: { versions: newer } }, OLDEST],
    'is offered an older version although a peer names the current one': [
      { a: { versions: [version(CURRENT, 9)] } },
      OLDER
    ],
    'is offered no version of a storing member': [{ c: { versions: newer, storing: 'counted' } }, OLDER],
    'is offered no version of a failed peer': [
      { c: { versions: newer, status: 'failed', copy: 'pinned' } },
      OLDER,
      ['c']
    ],
    'names the silent peers that hold pins': [
      { c: { copy: 'silent' }, d: { copy: 'silent', holdsPins: false } },
      OLDER,
      ['c']
    ]
  }
  for (const [name, [peers, older, silent = []]] of Object.entries(cases))
    it(name, async () => {
      const found = (await open(peers).lost()).map((loss) => [loss.older.root, loss.silent])
      assert.deepEqual(found, older === undefined ? [] : [[older, silent]])
    })

  it('is searched by a holder, and not at all without a pin', async () => {
    const { world, lost } = open({ c: {} })
    await lost()
    world.pins = {}
    assert.deepEqual([await lost(), world.searchers], [[], ['b']])
  })
})

it('refuses to give up a lost file only if an unpinned older version may have another form of it', async () => {
  const { world, folders, rollbacks } = open()
  const lost = (path: string, isRemoved = false) => ({
    path,
    isRemoved,
    cid: cidOf('same'),
    block: '',
    isPartial: false
  })
  const giveUp = (files: ReturnType<typeof lost>[], root = CURRENT) =>
    rollbacks.refuseToGiveUp({ tree: '', root }, files, signal).catch((error: ApiError) => error.code)
  assert.equal(await giveUp([lost('/same'), lost('/new'), lost('/changed', true)]), undefined)
  assert.equal(await giveUp([lost('/changed'), lost('/same')]), 'bad-request')
  assert.equal(await giveUp([lost('/changed')], OLDER), undefined)
  folders.lose(OLD_FILES)
  world.pins[OLDER] = { mode: 'direct' }
  assert.equal(await giveUp([lost('/same')]), 'bad-request')
  world.pins[OLDER] = { mode: 'recursive' }
  assert.equal(await giveUp([lost('/changed')]), undefined)
})

describe('a rollback', () => {
  const refusals: Record<string, [world: object, options: RollbackOptions, code?: string]> = {
    'of a tree that is not lost': [{ pins: {} }, {}],
    'to another version than the newest': [{}, { to: OLDEST }, 'file-changed'],
    'that would leave out everything': [{ leftOut: [file('/', 'purged')] }, {}],
    'with an undecided file': [{ leftOut: [file('/a', 'doubtful')] }, { to: OLDER }],
    'with undecided purges that were not recorded': [{ isUnrecorded: true }, { to: OLDER }]
  }
  for (const [name, [changes, options, code = 'bad-request']] of Object.entries(refusals))
    it(`is refused ${name}`, async () => {
      const { world, rollBack } = open()
      Object.assign(world, changes)
      await assert.rejects(rollBack(options), { code })
      assert.deepEqual(world.sent, [])
    })

  it('only returns its plan without a confirmation, and names each doubtful file once', async () => {
    const { world, rollBack } = open()
    const places = ['/9/%2Fd/1/a', '/9/%2Fd/2/a', '/'].map((place) => removed(place, 'doubtful'))
    world.leftOut = [file('/p', 'purged'), file('/d/a', 'doubtful'), removed('/9/%2Fp/1', 'purged'), ...places]
    assert.deepEqual(await rollBack({}), {
      owner: '',
      root: CURRENT,
      revision: 7,
      older: { root: OLDER, timestampMs: 5, peer: 'b' },
      silent: [],
      leftOut: [{ path: '/p', reason: 'purged' }],
      doubtful: [
        { path: '/d/a', isRemoved: false },
        { path: '/d/a', isRemoved: true },
        { path: '/', isRemoved: true }
      ],
      isUnrecorded: false,
      isDone: false
    })
    assert.deepEqual(world.sent, [])
  })

  it('takes the outer root of the same peer, unless that is damaged or is the root itself', async () => {
    const cases: [Record<string, Peer>, LeftOut[], string | undefined][] = [
      [{ c: { versions: [version(OLDEST, 9, 'outer')] } }, [], OUTER],
      [{}, [removed('/', 'damaged'), removed('/9/%2Fa/1', 'purged')], undefined],
      [{ b: { versions: [version(OLDER), version(OLDER, 5, 'outer')] } }, [], undefined]
    ]
    for (const [peers, leftOut, outer] of cases) {
      const { world, rollBack } = open(peers)
      Object.assign(world, { leftOut })
      const { root, revision, isDone } = await rollBack()
      assert.deepEqual([root, revision, isDone], ['new', 8, true])
      const from = { root: OLDER, outer, replaces: CURRENT }
      assert.deepEqual(world.sent, [{ from, edits: [], removed: [], placed: ['b'], isRewrite: true }])
    }
  })

  const purged = Array.from({ length: 17 }, (_, at) => `/9/%2Fd/${at}/a`)
  const leftOut = [
    ...purged.map((place) => removed(place, 'purged')),
    ...[removed('/9/%2Fe/1', 'erased'), removed('/9/%2Ff/1', 'damaged'), file('/a', 'damaged')]
  ]

  it('cuts the places with missing blocks in its first change, and the others in steps', async () => {
    const { world, rollBack } = open()
    world.leftOut = leftOut
    assert.equal((await rollBack()).revision, 9)
    const [first, ...later] = world.sent
    assert.deepEqual(
      [first!.edits, first!.removed],
      [cuts('/a'), cuts('/9/%2Fe/1', '/9/%2Ff/1', ...purged.slice(0, 16))]
    )
    assert.deepEqual(later, [{ removed: cuts(purged[16]!), isRewrite: true }])
  })

  it('says that it has happened only if a later step fails', async () => {
    for (const failingStep of [1, 2]) {
      const { world, rollBack } = open()
      Object.assign(world, { leftOut, failingStep })
      await assert.rejects(rollBack(), {
        code: 'disk-full',
        message: failingStep === 1 ? /^no room/ : /was rolled back/
      })
    }
  })
})

it('tells another peer what a rollback must leave out, and whether purges are unrecorded', async () => {
  const { folders, rollbacks, handlers } = open()
  rollbacks.answer()
  const ask = (purged: Uint8Array | undefined) =>
    handlers.get(treeMethods.leftOut)!({ root: OLDER, timestampMs: 5, purged }, { signal })
  const doubtful = withPurged(undefined, [[keys.removal('/moved'), marksOf(pack(cidOf('old'))).last, 9]])
  const unrecorded = withPurged(undefined, [[keys.unlisted, 0, 9]])
  folders.lose('same')
  for (const purged of [doubtful, unrecorded]) assert.equal((await ask(purged)).isUnrecorded, purged === unrecorded)
  assert.deepEqual(await ask(undefined), {
    files: JSON.stringify([{ path: '/same', isRemoved: false, reason: 'damaged' }]),
    isUnrecorded: false
  })
})
