import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { defaultAddOptions, defaultPinOptions, type TreeEntry } from '@quorate/client/api'
import { DAG_PB, parseCid, RAW } from '@quorate/ipfs/dag'
import { importFiles } from '@quorate/ipfs/import'
import type { EraseOptions, ErasureLog, ReadBlocks } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import { MAX_CIDS } from '../../../src/cluster/rpc/schemas.ts'
import { LocalDenials } from '../../../src/features/takedown/deny/local-denials.ts'
import { BlockList } from '../../../src/features/takedown/erase/block-list.ts'
import { type EraseComponents, endClaims, erase, type Progress } from '../../../src/features/takedown/erase/erase.ts'
import { LocalErasures } from '../../../src/features/takedown/erase/local-erasures.ts'
import { MAX_FORMS } from '../../../src/features/takedown/search/stored-forms.ts'
import { hashOfCid } from '../../../src/state/takedown/stored-denial.ts'
import { EMPTY_ROOT } from '../../../src/state/trees/stored-tree.ts'
import { openServer } from '../../pins/single-server.ts'
import { testCid, testPin } from '../../state/fixtures.ts'
import { treeVersion } from '../../state/pins/write-fixtures.ts'
import { a as INLINE } from '../names/with-series.ts'

const [BAD, VARIANT, SITE, OTHER] = [1, 3, 5, 7].map(testCid) as [string, string, string, string]
const ERASED: Progress = { state: 'erased', why: '' }
const WORKING: Progress = { state: 'working', why: '' }

/** A server on the real state. The test decides what a search finds, and what the members answer. */
async function open(t: TestContext) {
  const server = await openServer(t)
  const denials = new LocalDenials({ ...server, answers: Promise.resolve() })
  const erasures = new LocalErasures({ ...server, connector: undefined as never })
  const world = {
    /** For each block, the roots of the pins that contain it. */
    roots: {} as Record<string, string[]>,
    files: [] as TreeEntry[],
    unasked: [] as object[],
    members: [{ id: 'a' }] as object[],
    variants: { cids: [] } as { cids: string[]; error?: string },
    progress: async (_peer: string, _cid: string, _index: number): Promise<Progress> => ERASED,
    rewrite: async (_owner: string): Promise<void> => {}
  }
  const readBlocks: ReadBlocks = async function* (cids) {
    for (const cid of cids) yield { cid, bytes: server.blocks.get(hashOfCid(String(cid))) }
  }
  const parts = {
    ...{ id: 'a', pins: server.pins, denials, erasures, readBlocks },
    members: { list: () => world.members },
    variantsOf: async () => world.variants,
    async *search(cid: string) {
      const found = await Promise.all((world.roots[cid] ?? []).map((root) => server.pins.claims(root)))
      yield { found, files: world.files.filter((file) => file.cid === cid), unasked: world.unasked }
    },
    trees: { rewrite: (owner: string) => world.rewrite(owner) },
    erasing: { progress: (cid: string, index: number) => world.progress('self', cid, index) },
    rpc: {
      call: (peer: string, _method: unknown, { cid, index }: { cid: string; index: number }) =>
        world.progress(peer, cid, index)
    }
  } as unknown as EraseComponents
  return {
    ...server,
    ...{ world, denials, erasures },
    erased: () => new Set(denials.blocks().flatMap(({ cid, erasedIndex }) => (erasedIndex > 0 ? cid : []))),
    run: (options: EraseOptions = {}, cid = BAD, reason = 'notice') =>
      Array.fromAsync(erase(parts, { cid, path: '', reason, by: 'admin' }, options))
  }
}

it('changes nothing for an invalid request, or without the confirmation', async (t) => {
  const { run, log, erased } = await open(t)
  const most = Array<string>(64 + MAX_FORMS).fill(VARIANT)
  for (const [options, cid] of [
    [{}, INLINE],
    [{}, EMPTY_ROOT],
    [{ variants: [...most, VARIANT] }, BAD],
    [{ variants: ['x'.repeat(9999)] }, BAD]
  ] as const)
    await assert.rejects(run(options, cid), { code: 'bad-request' })
  await assert.rejects(run({ confirm: () => Promise.reject(new Error('declined')) }), /declined/)
  assert.equal(log.length, 0)
  await run({ variants: most })
  assert.deepEqual(erased(), new Set([BAD, VARIANT]))
})

it('ends the pins that contain the block or a variant, and the pins of the block under other codecs', async (t) => {
  const { world, run, consensus, erasures, pinned, erased } = await open(t)
  const { multihash } = parseCid(BAD)
  const [asCbor, ...spellings] = [0x71, DAG_PB, RAW].map((codec) => String(CID.createV1(codec, multihash)))
  const ended = [BAD, asCbor!, ...spellings, SITE]
  for (const cid of [...ended, OTHER]) await consensus.logPin(testPin(0, { cid }))
  world.roots = { [VARIANT]: [SITE] }
  world.variants = { cids: [VARIANT, EMPTY_ROOT], error: 'a block is missing' }
  const { mock } = t.mock.method(erasures, 'end')
  const reports = await run({}, asCbor)
  assert.deepEqual(reports.flatMap(({ removed }) => removed.map(({ cid }) => cid)).sort(), ended.sort())
  assert.deepEqual([await pinned(), erased()], [[OTHER], new Set([asCbor, VARIANT])])
  const commands = mock.calls.map(({ arguments: [, roots, { isRepeat }] }) => [roots.includes(SITE), isRepeat])
  assert.deepEqual(commands, [
    [true, false],
    [false, false]
  ])
  const last = { removed: [], erasedAt: ['a'], outstanding: [], done: true }
  assert.deepEqual(reports.at(-1), { ...last, variants: [VARIANT], variantsError: 'a block is missing' })
})

it('erases the given and the listed variants instead of computed ones, and needs no new reason', async (t) => {
  const { world, run, erased } = await open(t)
  world.variants = { cids: [OTHER] }
  await run({ variants: [VARIANT] })
  assert.deepEqual((await run({ variants: [] }, BAD, '')).at(-1)?.variants, [VARIANT])
  assert.deepEqual(erased(), new Set([BAD, VARIANT]))
})

it('asks for no confirmation and changes nothing if a protected pin contains a variant', async (t) => {
  const { world, run, pins, log } = await open(t)
  await pins.pin(SITE, { ...defaultPinOptions, protected: true })
  world.roots = { [VARIANT]: [SITE] }
  const { length } = log
  await assert.rejects(run({ variants: [VARIANT], confirm: () => assert.fail() }), { code: 'pin-protected' })
  assert.equal(log.length, length)
})

it('refuses while a protected pin was not searched, unless that is allowed or the block is erased already', async (t) => {
  const { world, run, pins, erased, pinned } = await open(t)
  await pins.pin(SITE, { ...defaultPinOptions, protected: true })
  world.unasked = [{ peer: 'b', peername: '', why: 'it is down' }]
  await assert.rejects(run(), { code: 'pin-protected' })
  await run({ allowUnsearched: true })
  await run()
  assert.deepEqual([erased(), await pinned()], [new Set([BAD]), [SITE]])
})

it('lists the blocks of the content, and computes the blocks of a variant that no peer has', async (t) => {
  const { run, blocks, erasures } = await open(t)
  async function add(isStored: boolean, options: object): Promise<string> {
    const file = { path: 'file', type: 'file', content: ReadableStream.from([Buffer.alloc(300_000, 1)]) } as const
    const events = importFiles(ReadableStream.from([file]), { ...defaultAddOptions, ...options })
    let root = ''
    for await (const event of events) {
      if ('output' in event) root = event.output.cid!
      else if (isStored) blocks.set(hashOfCid(event.block.cid), event.block.bytes)
    }
    return root
  }
  const cids = [await add(true, {}), await add(false, { cidVersion: 1, rawLeaves: true })]
  await run({ variants: cids }, cids[0])
  const lists = await Promise.all(cids.map((cid) => BlockList.read(erasures, cid, {})))
  assert.deepEqual(
    lists.map(({ count, isComplete }) => [count, isComplete]),
    [
      [2, true],
      [2, false]
    ]
  )
})

it('removes an entry that has moved in a tree, and gives up on trees that fail or keep changing', async (t) => {
  const { world, run, erased } = await open(t)
  const entry = (owner: string, name: string) => ({
    owner,
    path: `/${name}`,
    place: `%2F${name}`,
    cid: BAD,
    removed: false
  })
  const counts: Record<string, number> = { moves: 0, fails: 0, endless: 0 }
  world.files = Object.keys(counts).map((owner) => entry(owner, 'a'))
  world.rewrite = async (owner) => {
    counts[owner]!++
    if (owner === 'fails') throw new Error('too few copies')
    if (owner === 'moves') world.files.splice(0, 1, ...(counts.moves === 1 ? [entry(owner, 'b')] : []))
  }
  const reported = (await run()).flatMap(({ files = [] }) => files).filter(({ owner }) => owner !== 'endless')
  assert.deepEqual(reported, [entry('moves', 'a'), entry('moves', 'b')])
  assert.deepEqual([counts, erased()], [{ moves: 2, fails: 1, endless: 32 }, new Set([BAD])])
})

it('does not report the claim of a tree as removed', async (t) => {
  const { world, run, consensus, pinned } = await open(t)
  for (const command of treeVersion({ tree: '', revision: 0 }, SITE)) await consensus.commit(command)
  world.roots = { [BAD]: [SITE] }
  assert.deepEqual([(await run()).flatMap(({ removed }) => removed), await pinned()], [[], [SITE]])
})

it('polls each member until it has erased every variant or has failed, and a storing member for ten seconds', async (t) => {
  const { world, run } = await open(t)
  let nowMs = 0
  t.mock.method(performance, 'now', () => nowMs)
  const failing = (code: string) => () => Promise.reject(Object.assign(new Error('lost'), { code }))
  const answers: Record<string, (cid: string) => Progress | Promise<Progress>> = {
    self: () => ERASED,
    slow(cid) {
      if (cid === VARIANT) nowMs += 4000
      return cid === VARIANT && nowMs < 20_000 ? WORKING : ERASED
    },
    storing: () => (nowMs < 16_000 ? WORKING : ERASED),
    failed: () => (nowMs < 8000 ? { state: 'failed', why: 'disk' } : ERASED),
    starting: failing('unknown-method'),
    refusing: failing('forbidden'),
    down: failing('timeout')
  }
  world.members.push(
    ...Object.keys(answers)
      .slice(1)
      .map((id) => ({ id, ...(id === 'storing' && { storing: {} }) }))
  )
  world.progress = async (peer, cid) => await answers[peer]!(cid)
  const reports = await run({ variants: [VARIANT] })
  assert.deepEqual(
    reports.map(({ done, erasedAt }) => [done, ...erasedAt]),
    [...Array(4).fill([false, 'a']), [true, 'a', 'slow']]
  )
  assert.deepEqual(
    reports.at(-1)!.outstanding.map(({ peer, why }) => `${peer} ${/erasing|disk|starting|lost/.exec(why)}`),
    ['storing erasing', 'failed disk', 'starting starting', 'refusing starting', 'down lost']
  )
})

it('asks a member again if another peer has committed the erasure again', async (t) => {
  const { world, run, erasures, denials } = await open(t)
  const indexes: number[] = []
  await denials.add({ cid: OTHER, path: '', reason: 'notice', by: '' })
  world.progress = async (_peer, cid, index) => {
    if (indexes.push(index) === 1)
      indexes.push(await erasures.end(cid, [], { isComplete: false, isRepeat: true, shards: [] }, {}))
    return ERASED
  }
  assert.deepEqual(
    (await run()).map(({ done, erasedAt }) => [done, ...erasedAt]),
    [[false], [true, 'a']]
  )
  assert.deepEqual(indexes, [indexes[0], indexes[0]! + 1, indexes[0]! + 1])
})

it('stops polling when the request is aborted', async (t) => {
  const { world, run } = await open(t)
  const controller = new AbortController()
  world.members = [{ id: 'b' }]
  world.progress = async () => {
    controller.abort()
    throw new Error('lost')
  }
  await assert.rejects(run({ signal: controller.signal }), { name: 'AbortError' })
})

it('ends the claims in as few commands as possible, and returns the index of the last', async () => {
  for (const expected of [[0], [MAX_CIDS], [MAX_CIDS, 1]]) {
    const sizes: number[] = []
    const end: ErasureLog['end'] = async (_cid, roots) => sizes.push(roots.length)
    const roots = expected.flatMap((size) => Array<string>(size).fill(SITE))
    const index = await endClaims({ end }, { cid: BAD } as BlockList, roots, false, {})
    assert.deepEqual([index, sizes], [expected.length, expected])
  }
})
