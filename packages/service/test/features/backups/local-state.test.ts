import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import type { Pin } from '@quorate/client/api'
import type { Claimant, StoredToken } from '@quorate/ports'
import { lineOf, readLine } from '../../../src/features/backups/saved-pins.ts'
import { OwnerLog } from '../../../src/features/owners/owner-log.ts'
import { LINEAGE, MIRRORED_FROM, SHARD_OF, TREE_RETENTION } from '../../../src/state/pins/marks.ts'
import { decodePin, encodePin } from '../../../src/state/pins/pin-codec.ts'
import { EMPTY_ROOT } from '../../../src/state/trees/stored-tree.ts'
import { fileOf, openServer, PEERS } from '../../pins/single-server.ts'
import { testCid, testPin } from '../../state/fixtures.ts'
import { NO_LIMITS } from '../../state/owner-fixtures.ts'

const DIRECT = { mode: 'direct', maxDepth: 0 } as const
const EXPIRED = { expireAtMs: 1000 }
const COPY = { metadata: { [MIRRORED_FROM]: 'dc' } }
const copies = (min: number, max: number) => ({ replicationFactorMin: min, replicationFactorMax: max })

async function open(t: TestContext) {
  const server = await openServer(t)
  const call = { signal: t.signal }
  return {
    ...server,
    call,
    claim: (pin: Pin, claimant: Claimant = 'operators') => server.consensus.logPins([encodePin(pin)], { claimant }),
    /** Returns for each pin whether it is new, or its error. */
    restore: async (...pins: Pin[]) =>
      (await server.backups.restorePins(pins, call)).map((one) => (one instanceof Error ? one : one.isNew)),
    async saved() {
      await using pinset = await server.backups.pinset(call)
      return { count: pinset.count, version: pinset.version, pages: await Array.fromAsync(pinset.records()) }
    }
  }
}

it('skips a saved pin only if a lasting claim keeps as much, or any claim if the pin was a copy', async (t) => {
  const { backups, call, claim, restore } = await open(t)
  const cases: [claimant: Claimant, present: Partial<Pin>, saved: Partial<Pin>, isListed: boolean, isNew: boolean][] = [
    ['operators', {}, {}, true, false],
    ['operators', {}, DIRECT, true, false],
    ['operators', DIRECT, DIRECT, false, false],
    ['operators', DIRECT, {}, false, true],
    ['operators', EXPIRED, {}, false, true],
    [`root:${testCid(99)}`, { type: 'shard-pin', ...DIRECT }, {}, true, false],
    ['mirror:dc', COPY, {}, false, true],
    ['mirror:dc', COPY, COPY, false, false],
    ['mirror:dc', { ...COPY, ...EXPIRED }, COPY, false, true],
    ['mirror:dc', { ...COPY, ...DIRECT }, COPY, false, true]
  ]
  for (const [at, [claimant, present, saved, isListed, isNew]] of cases.entries()) {
    await claim(testPin(at, present), claimant)
    const [found] = await backups.pins([testCid(at)], call)
    assert.deepEqual([found !== undefined, await restore(testPin(at, saved))], [isListed, [isNew]], `case ${at}`)
  }
})

it('replaces an expired claim, and adds saved metadata to a direct pin only for sharded content', async (t) => {
  const { claim, restore, state } = await open(t)
  const [own, saved] = [
    { name: 'own', metadata: { own: '1' } },
    { name: 'saved', metadata: { saved: '1' } }
  ]
  for (const [at, more] of [EXPIRED, DIRECT, DIRECT].entries()) await claim(testPin(at, { ...own, ...more }))
  await restore(testPin(0, saved), testPin(1, saved), testPin(2, { ...saved, type: 'shard-pin' }))
  const pins = await Promise.all([0, 1, 2].map((at) => state.get(testCid(at))))
  assert.deepEqual(
    pins.map((pin) => ({ name: pin?.name, metadata: pin?.metadata })),
    [saved, own, { ...own, metadata: { own: '1', saved: '1' } }]
  )
})

it('refuses invalid and expired pins one by one', async (t) => {
  const { restore, pinned } = await open(t)
  const refused = [{ name: 'x'.repeat(100_000) }, copies(3, 2), EXPIRED]
  const outcomes = await restore(...refused.map((more, at) => testPin(at, more)), testPin(9))
  assert.deepEqual(
    [outcomes.map((one) => one instanceof Error), await pinned()],
    [[true, true, true, false], [testCid(9)]]
  )
  assert.deepEqual(await restore(testPin(1, { protected: true })), [true])
})

it('prefers the former holders, and allocates neither a sharded root nor a pin for all peers', async (t) => {
  const { restore, state, world } = await open(t)
  const held = { ...copies(2, 2), allocations: [PEERS[3]!] }
  await restore(testPin(1, held))
  assert.partialDeepStrictEqual(await state.get(testCid(1)), { ...held, allocations: [PEERS[3], PEERS[0]] })
  world.hasRoom = false
  const root = { ...held, type: 'meta-pin', reference: testCid(9) } as const
  assert.deepEqual(await restore(testPin(2), testPin(3, root), testPin(4, held)), [
    true,
    true,
    new Error('no peer has room')
  ])
})

it('gives the current time only to a shard whose root is neither pinned nor restored with it', async (t) => {
  const { claim, restore, state } = await open(t)
  const shard = (number: number, root: number) =>
    testPin(number, { type: 'shard-pin', metadata: { [SHARD_OF]: testCid(root) } })
  await claim(testPin(10))
  const pins = [shard(1, 10), shard(2, 11), shard(3, 12), { ...shard(4, 12), type: 'pin' } as const, testPin(11)]
  await restore(...pins)
  const isRenewed = async ({ cid, timestampMs }: Pin) => (await state.get(cid))!.timestampMs > timestampMs
  assert.deepEqual(await Promise.all(pins.map(isRenewed)), [false, false, true, false, false])
})

it('points a sharded root at the saved shards only if its own are incomplete', async (t) => {
  const { addSharded, claim, restore, state } = await open(t)
  const whole = (await state.get(await addSharded(fileOf(5))))!
  const broken = testPin(1, { type: 'meta-pin', reference: testCid(8), name: 'own' })
  await claim(broken)
  assert.deepEqual(await restore(broken), [false])
  const others = { reference: testCid(9), name: 'saved' }
  assert.deepEqual(await restore({ ...whole, ...others }, { ...broken, ...others }), [false, true])
  assert.deepEqual(
    [await state.get(whole.cid), await state.get(broken.cid)],
    [whole, { ...broken, reference: testCid(9) }]
  )
})

it('does not overwrite a pin that is made during the restore, and reports one that is removed', async (t) => {
  const { consensus, restore, state } = await open(t)
  await consensus.logPin(testPin(2))
  const logPins = consensus.logPins.bind(consensus)
  t.mock.method(consensus, 'logPins').mock.mockImplementationOnce(async (...given) => {
    await consensus.logPin(testPin(1, { name: 'meanwhile' }))
    await consensus.logUnpin(testCid(2))
    await logPins(...given)
  })
  const [, removed] = await restore(testPin(1), testPin(2))
  assert.deepEqual([(await state.get(testCid(1)))?.name, removed instanceof Error], ['meanwhile', true])
})

it('renews for a staged import neither an expired claim nor the claim of a mirror', async (t) => {
  const { backups, call, claim, list, world } = await open(t)
  await claim(testPin(1, EXPIRED))
  await claim(testPin(2, COPY), 'mirror:dc')
  const before = await list()
  world.mayImport = true
  await backups.pins([1, 2, 3].map(testCid), call)
  assert.deepEqual(await list(), before)
})

it('saves pins, the claims of owners and trees that are not empty, and marks only the trees', async (t) => {
  const server = await open(t)
  const { consensus, claim, saved } = server
  assert.partialDeepStrictEqual(await saved(), { count: 0 })
  const owners = new OwnerLog(server)
  const metadata = { [LINEAGE]: 'files', own: '1' }
  for (const owner of ['ann', 'bea', 'cy']) await owners.create(owner, NO_LIMITS, 1)
  await claim(testPin(1, { metadata }))
  await owners.claim('ann', [{ pin: testPin(2, { metadata }), bytes: 5 }])
  for (const [tree, root, outer] of [
    ['', testCid(3), undefined],
    ['ann', testCid(4), testCid(5)],
    ['bea', EMPTY_ROOT, undefined],
    ['cy', testCid(6), undefined]
  ] as const) {
    const head = { tree, revision: 0 }
    await consensus.commit({
      kind: 'tree-stage',
      ...head,
      staged: { root, outer, ...copies(-1, -1), timestampMs: 1000, allocations: [], from: [] }
    })
    const rest = { bytes: 7, freedBytes: 0, expiresAtMs: undefined, isUnlimited: false, editIds: [], releases: [] }
    if (tree !== 'cy') await consensus.commit({ kind: 'tree-switch', ...head, root, outer, ...rest })
  }
  await consensus.commit({ kind: 'tree-keep', tree: 'ann', revision: 0, keepMs: 0 })
  const { count, pages } = await saved()
  const rows = pages.flat().map((one) => {
    const { pin, owner, bytes } = one instanceof Uint8Array ? { ...decodePin(one), owner: '', bytes: 0 } : one
    return [pin.cid, owner, bytes, pin.name, Object.keys(pin.metadata).sort()]
  })
  assert.deepEqual(rows, [
    [testCid(1), '', 0, '', [`escaped:${LINEAGE}`, 'own']],
    [testCid(2), 'ann', 5, '', [`escaped:${LINEAGE}`, 'own']],
    [testCid(3), '', 0, 'files', [LINEAGE]],
    [testCid(5), 'ann', 7, 'files of ann', [LINEAGE, TREE_RETENTION]]
  ])
  assert.equal(count, 4)
})

it('reads a user’s pin back with its metadata and never as a tree, even if it looks like one', async (t) => {
  const server = await open(t)
  const owners = new OwnerLog(server)
  await owners.create('ann', NO_LIMITS, 1)
  const metadata = { [LINEAGE]: 'files', [`escaped:${LINEAGE}`]: 'x' }
  await server.claim(testPin(1, { name: 'files', metadata }))
  await server.claim(testPin(2, { name: 'upload', metadata: { [LINEAGE]: 'upload' }, expireAtMs: 4e12 }), 'upload')
  await owners.claim('ann', [{ pin: testPin(3, { name: 'files of ann', metadata }), bytes: 5 }])
  const lines = (await server.saved()).pages.flat().map(lineOf)
  // Earlier releases restore every line that has this key as a tree.
  assert.ok(lines.every((line) => !line.includes(`"${LINEAGE}"`)))
  const read = lines.map(readLine)
  assert.deepEqual(new Set(read.map(({ isTree }) => isTree)), new Set([undefined]))
  const metadataOf = (at: number) => read.find(({ pin }) => pin.cid === testCid(at))?.pin.metadata
  assert.deepEqual([1, 2, 3].map(metadataOf), [metadata, {}, metadata])
})

it('takes an unescaped mark for a tree only together with the name of a saved tree', () => {
  const read = (name: string, mark: string) =>
    readLine(lineOf(encodePin(testPin(1, { name, metadata: { [LINEAGE]: mark } }))))
  assert.equal(read('files', 'outer').isTree, true)
  assert.equal(read('files of ann', `files:${'a'.repeat(24)}`).isTree, true)
  assert.equal(read('files', 'oak').isTree, undefined)
  const { isTree, pin } = read('photos', 'files')
  assert.deepEqual([isTree, pin.metadata], [undefined, { [LINEAGE]: 'files' }])
})

it('changes the version of the pinset only with its content, and yields no empty page', async (t) => {
  const server = await open(t)
  const owners = new OwnerLog(server)
  const empty = await server.saved()
  await owners.create('ann', NO_LIMITS, 1)
  await owners.claim('ann', [{ pin: testPin(1, { expireAtMs: 4e12 }), bytes: 5, isUnpinned: true }])
  await server.consensus.commit({ kind: 'tree-keep', tree: '', revision: 0, keepMs: 1 })
  assert.deepEqual(await server.saved(), { ...empty, pages: [] })
  const versions = new Set([empty.version])
  for (const [name, bytes] of [
    ['a', 5],
    ['b', 5],
    ['b', 6]
  ] as const) {
    await owners.claim('ann', [{ pin: testPin(1, { name }), bytes }])
    versions.add((await server.saved()).version)
  }
  assert.equal(versions.size, 4)
})

it('saves access tokens but no upload URLs', async (t) => {
  const { backups, call, state } = await open(t)
  const tokens = [{ id: 'token' }, { id: 'url', upload: { maxBytes: 1 } }] as StoredToken[]
  t.mock.method(state, 'tokens', () => new Map(tokens.map((token) => [token.id, token])))
  assert.deepEqual(await backups.tokens(call), [tokens[0]])
})

it('reads nothing before it has caught up with the leader', async (t) => {
  const { backups, call, pins } = await open(t)
  t.mock.method(pins, 'refresh', (consistency: string) => Promise.reject(new Error(consistency)))
  for (const read of [
    () => backups.pinset(call),
    () => backups.pins([], call),
    () => backups.restorePins([], call),
    () => backups.claimed([], call),
    () => backups.restoreClaims([], call),
    () => backups.owners(call).next(),
    () => backups.restoreOwners('[]', call),
    () => backups.tokens(call),
    () => backups.series(call).next()
  ])
    await assert.rejects(read, { message: 'linearizable' }, String(read))
})
