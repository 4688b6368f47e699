/** The leader's queue with the real editor, on a log, a block store and holders that the tests control. */

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { describe, it, type TestContext } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { ApiError, NoLeaderError } from '@quorate/client/api'
import { EMPTY_FOLDER, type IpfsConnector, type TreeEdit } from '@quorate/ipfs'
import { DenyList, parseCid } from '@quorate/ipfs/dag'
import type { FileLock } from '@quorate/ports'
import { OutcomeUnknownError } from '@quorate/raft'
import { CID } from 'multiformats/cid'
import {
  type Change,
  type ChangeRequest,
  decodeChange,
  encodeChange,
  resultOf
} from '../../../src/features/files/change.ts'
import { MissingCopiesError } from '../../../src/features/files/copies.ts'
import { openDraft } from '../../../src/features/files/draft.ts'
import { Admission } from '../../../src/features/files/link.ts'
import { TreeQueue } from '../../../src/features/files/queue.ts'
import { RemovedFiles } from '../../../src/features/files/removed-files.ts'
import { openEditor, readFolders } from '../../../src/features/files/tree-reader.ts'
import { TreeSpace } from '../../../src/features/files/tree-space.ts'
import { Upkeep } from '../../../src/features/files/upkeep.ts'
import { digestOf } from '../../../src/state/trees/last-syncs.ts'
import { type StoredTree, treeIn, withEdits } from '../../../src/state/trees/stored-tree.ts'
import type { TreeOperation } from '../../../src/state/trees/tree-ops.ts'

type Step = 'barrier' | 'store' | 'stage' | 'copies' | 'measure' | 'switch' | 'switched'

const never = new AbortController().signal
const mkdir = (path: string): Change => ({ edits: [{ op: 'mkdir', path }] })
const requestOf = (change: Change, more: Partial<ChangeRequest> = {}): ChangeRequest => ({
  ...{ tree: 'alice', id: randomUUID(), since: 0, isRepeat: false, change: encodeChange(change) },
  ...more
})
const outcomes = async (changes: readonly Promise<unknown>[]): Promise<unknown[]> =>
  (await Promise.allSettled(changes)).map((one) => (one.status === 'fulfilled' ? 'ok' : one.reason.code))

class Cluster {
  readonly trees = new Map<string, StoredTree>()
  readonly blocks = new Map<string, Uint8Array>()
  readonly connector = { getBlock: async (cid: string) => this.blocks.get(cid)! } as IpfsConnector
  readonly log: string[] = []
  /** Each hook runs once, before its step. `switched` runs after the switch is applied. */
  readonly hooks: Partial<Record<Step, () => unknown>> = {}
  readonly denied = new Set<string>()
  /** The quota is a number of entries in the root. */
  quota = Infinity
  keepMs = 0
  hasLeases = false
  recordsJobs = true
  locks: FileLock[] = []
  readonly jobs: string[] = []
  fence = 0
  holds = 0
  peers = ['a', 'b']
  broken = ''
  queue: TreeQueue

  constructor(context: TestContext) {
    this.queue = this.newLeader()
    context.after(() => this.queue.stop())
  }

  get tree(): StoredTree {
    return treeIn(this.trees, 'alice')
  }

  async names(root = this.tree.current?.root ?? EMPTY_FOLDER): Promise<string[]> {
    return (await openEditor(this.connector, root, never).namesAt('/')).sort()
  }

  async send(change: Change, more: Partial<ChangeRequest> = {}, signal = never) {
    return resultOf(await this.queue.submit(requestOf(change, more), signal))
  }

  async untilTidy(): Promise<void> {
    while (this.tree.staged !== undefined || this.holds > 0) await turn()
  }

  async #step(step: Step): Promise<void> {
    const hook = this.hooks[step]
    delete this.hooks[step]
    await hook?.()
  }

  async #apply(operation: TreeOperation): Promise<boolean> {
    assert.ok(operation.kind === 'tree-stage' || operation.kind === 'tree-switch' || operation.kind === 'tree-commit')
    const kind = operation.kind !== 'tree-stage' ? 'switch' : operation.staged ? 'stage' : 'cancel'
    if (kind !== 'cancel') await this.#step(kind)
    const { staged: before, ...tree } = treeIn(this.trees, operation.tree)
    if (operation.revision !== tree.revision) return false
    this.log.push(operation.kind === 'tree-commit' ? 'commit' : kind)
    if (operation.kind === 'tree-stage') return Boolean(this.trees.set(tree.id, { ...tree, staged: operation.staged }))
    const staged = operation.kind === 'tree-commit' ? operation.staged : before
    if (operation.kind === 'tree-commit' ? operation.fence <= this.fence : staged?.root !== operation.root) return false
    const { bytes, expiresAtMs, isUnlimited, editIds } = operation
    if (bytes > this.quota && !isUnlimited) throw new ApiError('over-quota', 'too many entries')
    const revision = tree.revision + 1
    const edits = withEdits(tree.edits, editIds, revision)
    this.trees.set(tree.id, { id: tree.id, revision, current: staged, bytes, expiresAtMs, edits })
    this.jobs.push(...(operation.syncs ?? []).map(({ job }) => job))
    await this.#step('switched')
    return true
  }

  newLeader(): TreeQueue {
    const { connector } = this
    this.queue = new TreeQueue({
      trees: () => this.trees,
      isLeader: () => true,
      recordsPast: () => false,
      recordsJobs: () => this.recordsJobs,
      space: new TreeSpace({
        add() {},
        async whenSwept() {},
        quotaOf: () => 0,
        bytesBeside: () => 0,
        lastingBytesBeside: async () => 0,
        claimedBytes: async () => 0,
        refuseExcess() {}
      }),
      consensus: {
        readBarrier: () => this.#step('barrier'),
        logTree: (operation) => this.#apply(operation),
        logFence: async () => void this.fence++
      },
      holders: {
        copiesOf: () => ({ replicationFactorMin: 2, replicationFactorMax: 2 }),
        place: async (_tree, _copies, { failed }) => {
          const left = this.peers.filter((peer) => !failed?.has(peer))
          return { holders: (left.length >= 2 ? left : this.peers).slice(0, 2), minimum: 2, from: [] }
        },
        findLost: async () => [],
        measure: (cid) => this.#step('measure').then(async () => (await this.names(cid)).length)
      },
      draft: (tree, signal) =>
        openDraft(
          { connector, denyList: { get: () => DenyList.empty }, keepMs: this.keepMs, locks: () => this.locks },
          tree,
          signal
        ),
      refuseDenied: ({ edits = [] }) => {
        if (edits.some(({ path }) => this.denied.has(path))) throw new ApiError('content-denied', 'it is denied')
      },
      logPurged: async () => undefined,
      lease: async ({ blocks }, { holders }) => {
        if (!this.hasLeases) return undefined
        for (const { cid, bytes } of blocks) this.blocks.set(cid, bytes)
        return { fence: this.fence + 1, peers: holders, sizes: [1] }
      },
      store: async (blocks) => {
        await this.#step('store')
        for (const { cid, bytes } of blocks) this.blocks.set(cid, bytes)
        this.holds++
        return { release: () => this.holds-- }
      },
      awaitCopies: async (_cid, { holders }, { signal }) => {
        await this.#step('copies')
        signal?.throwIfAborted()
        if (holders.includes(this.broken)) throw new MissingCopiesError('too few copies', [this.broken])
      }
    })
    return this.queue
  }
}

describe('the locks of a tree', () => {
  const write = (path: string, text = 'new'): Change => ({
    small: { path, create: true, parents: true, truncate: true, base64: btoa(text) }
  })
  const edit = (one: TreeEdit): Change => ({ edits: [one] })
  const lock = (path: string, more = {}): FileLock => ({
    ...{ token: path, path, isDeep: false, isShared: false, owner: '<D:href>Ann &amp; Co</D:href>', seconds: 90 },
    ...more
  })

  it('refuse every change that alters a locked file, and no other', async (context) => {
    const cluster = new Cluster(context)
    for (const path of ['/d/a b', '/e/a b', '/a b']) await cluster.send(write(path, path))
    cluster.locks = [lock('/d/a%20b')]
    const { revision } = cluster.tree
    const refused = [
      write('/d/a b'),
      write('/e/..//d/a b'),
      { ...write('/d/a b'), lockTokens: ['other'] },
      edit({ op: 'rm', path: '/d', force: true }),
      edit({ op: 'mv', from: '/d/a b', path: '/moved' }),
      edit({ op: 'mv', from: '/d', path: '/moved' }),
      edit({ op: 'cp', from: '/a b', path: '/d/', overwrite: 'file' }),
      edit({ op: 'cp', from: '/e', path: '/d', overwrite: 'any' }),
      edit({ op: 'chmod', path: '/d/a b', mode: 0o600 })
    ]
    for (const change of refused)
      await assert.rejects(cluster.send(change), {
        code: 'file-locked',
        message: /^\/d\/a b is locked by the WebDAV client "Ann & Co" for another 1m30s.*--break-locks/
      })
    assert.equal(cluster.tree.revision, revision)
    const allowed = [
      write('/d/other'),
      edit({ op: 'cp', from: '/d', path: '/copy' }),
      write('/copy/more'),
      edit({ op: 'cp', from: '/copy', path: '/d', overwrite: 'any' }),
      { ...write('/d/a b', 'holder'), lockTokens: ['/d/a%20b'] },
      { ...write('/d/a b', 'forced'), breaksLocks: true },
      { ...edit({ op: 'rm', path: '/d/a b' }), isRewrite: true }
    ]
    for (const change of allowed) assert.equal((await cluster.send(change)).isCommitted, true)
  })

  it('protect all of a folder or only its names, also within a batch', async (context) => {
    const cluster = new Cluster(context)
    for (const path of ['/deep/f', '/flat/f']) await cluster.send(write(path, 'old'))
    const shared = { isDeep: true, isShared: true }
    cluster.locks = [lock('/deep', shared), lock('/deep', { ...shared, token: 'second' }), lock('/flat')]
    const sent = ['/flat/f', '/flat/new', '/deep/new', '/deep/f', '/free'].map((path) => cluster.send(write(path)))
    sent.push(cluster.send({ ...write('/deep/own'), lockTokens: ['second'] }))
    assert.deepEqual(await outcomes(sent), ['ok', 'file-locked', 'file-locked', 'file-locked', 'ok', 'ok'])
    const editor = openEditor(cluster.connector, cluster.tree.current!.root, never)
    assert.deepEqual([(await editor.namesAt('/deep')).sort(), await editor.namesAt('/flat')], [['f', 'own'], ['f']])
  })
})

describe('the queue of a tree', () => {
  it('records the job of a sync only with its change, and only at the feature level', async (context) => {
    const cluster = new Cluster(context)
    const by = (job: string, change: Change = {}) =>
      cluster.send({ ...change, lastSync: { destination: digestOf('/a'), result: digestOf('cid'), job } })
    cluster.recordsJobs = false
    await by('too early', mkdir('/a'))
    assert.equal((await by('too early')).isCommitted, false)
    cluster.recordsJobs = true
    const sent = [by('refused', mkdir('/a')), by('x'.repeat(129)), by('changing', mkdir('/b'))]
    assert.deepEqual(await outcomes(sent), ['exists', 'bad-request', 'ok'])
    await by('idle')
    assert.deepEqual(cluster.jobs, ['changing', 'idle'])
  })

  it('commits concurrent changes together, and refuses a wrong one alone and as a whole', async (context) => {
    const cluster = new Cluster(context)
    const half: Change = { edits: [...mkdir('/half').edits!, { op: 'rm', path: '/missing' }] }
    const sent = [mkdir('/a'), half, mkdir('/a'), mkdir('/a/b'), mkdir('/c')].map((change) => cluster.send(change))
    sent.push(cluster.send({}, { change: '{"edits":[{"op":"format"}]}' }), cluster.send({}, { change: '{' }))
    assert.deepEqual(await outcomes(sent), ['ok', 'not-found', 'exists', 'ok', 'ok', 'bad-request', 'bad-request'])
    assert.deepEqual(
      [await cluster.names(), cluster.log],
      [
        ['a', 'c'],
        ['stage', 'switch']
      ]
    )
  })

  it('commits a leased version with one command, and stages it if its fence has been passed', async (context) => {
    const cluster = new Cluster(context)
    cluster.hasLeases = true
    await cluster.send(mkdir('/a'))
    assert.deepEqual(cluster.log.splice(0), ['commit'])
    cluster.hooks.switch = () => cluster.fence++
    await cluster.send(mkdir('/b'))
    assert.deepEqual(cluster.log, ['commit', 'stage', 'switch'])
    assert.deepEqual(await cluster.names(), ['a', 'b'])
  })

  it('moves the fence before it judges a change that follows a commit with an unknown outcome', async (context) => {
    const cluster = new Cluster(context)
    cluster.hasLeases = true
    await cluster.send(mkdir('/a'))
    const { fence } = cluster
    cluster.hooks.switch = () => Promise.reject(new OutcomeUnknownError('no answer'))
    await assert.rejects(cluster.send(mkdir('/b')), OutcomeUnknownError)
    await assert.rejects(cluster.send({ edits: [{ op: 'rm', path: '/b' }] }), { code: 'not-found' })
    assert.equal(cluster.fence, fence + 1)
  })

  it('logs nothing for a change without an effect, but answers it only after a read barrier', async (context) => {
    const cluster = new Cluster(context)
    const nothing: Change = { edits: [{ op: 'rm', path: '/missing', force: true }] }
    cluster.hooks.barrier = () => Promise.reject(new NoLeaderError('no quorum'))
    await assert.rejects(cluster.send(nothing), { code: 'no-leader' })
    assert.deepEqual(await cluster.send(nothing), { root: EMPTY_FOLDER, revision: 0, isCommitted: false })
    assert.deepEqual(cluster.log, [])
  })

  it('commits without a read barrier later in its term, but refuses nothing without one', async (context) => {
    const cluster = new Cluster(context)
    const loseQuorum = () => (cluster.hooks.barrier = () => Promise.reject(new NoLeaderError('no quorum')))
    await cluster.send(mkdir('/a'))
    loseQuorum()
    assert.deepEqual(await outcomes(['/a', '/b'].map((path) => cluster.send(mkdir(path)))), ['exists', 'ok'])
    await assert.rejects(cluster.send(mkdir('/a'), { id: 'again' }), { code: 'no-leader' })
    await assert.rejects(cluster.send(mkdir('/a'), { id: 'again', isRepeat: true }), { code: 'exists' })
    cluster.queue.endTerm()
    loseQuorum()
    await assert.rejects(cluster.send(mkdir('/c')), { code: 'no-leader' })
  })

  it('gives a small write the format that its folder has in the batch, and stores no refused one', async (context) => {
    const cluster = new Cluster(context)
    const write = (path: string, text: string, more = {}): Change => ({
      small: { path, create: true, base64: btoa(text), ...more }
    })
    const changes: Change[] = [
      { edits: [{ op: 'mkdir', path: '/v1', cidVersion: 1 }] },
      write('/v1/a', 'hello'),
      write('/v1/a', 'refused', { ifCid: '' }),
      write('/missing/a', 'refused'),
      write('/large', 'refused'.repeat(10_000))
    ]
    const sent = changes.map((change) => cluster.send(change))
    assert.deepEqual(await outcomes(sent), ['ok', 'ok', 'changed', 'not-found', 'bad-request'])
    using editor = openEditor(cluster.connector, cluster.tree.current!.root, never)
    assert.equal(String(Buffer.from(cluster.blocks.get((await editor.linkAt('/v1/a'))!.cid)!)), 'hello')
    assert.ok(!Buffer.concat([...cluster.blocks.values()]).includes('refused'))
  })

  // For 0.26.0: delete this test with the step in `decodeChange`.
  it('accepts a small write that is sent as the first edit', () => {
    const small = { path: '/a', create: true, base64: btoa('hello') }
    assert.deepEqual(decodeChange(JSON.stringify({ edits: [{ ...small, op: 'small' }] })), { small, edits: [] })
  })

  it('gives new files among other changes the same results in one batch as one by one', async (context) => {
    const write = (path: string, text = path, more = {}): Change => ({
      small: { path, create: true, parents: true, truncate: true, base64: btoa(text), ...more }
    })
    const others: Change[] = [
      mkdir('/d'),
      write('/d/0'),
      write('/d/0', 'another text'),
      write('/refused/file', 'text', { ifCid: EMPTY_FOLDER }),
      { ...write('/half'), edits: [{ op: 'rm', path: '/missing' }] },
      { ...write('/undone'), edits: [{ op: 'rm', path: '/undone' }] },
      { edits: [{ op: 'mv', from: '/d', path: '/moved' }] }
    ]
    const changes = [...others.flatMap((other, at) => [write(`/d/${at}`), write(`/e/${at}`), other]), write('/last')]
    const [together, alone] = [new Cluster(context), new Cluster(context)]
    const sendTo = (cluster: Cluster) => (change: Change) =>
      cluster.send(change).then(
        ({ isCommitted }) => isCommitted,
        ({ code }) => code
      )
    assert.deepEqual(await Promise.all(changes.map(sendTo(together))), await Array.fromAsync(changes, sendTo(alone)))
    assert.deepEqual(together.log, ['stage', 'switch'])
    assert.equal(together.tree.current!.root, alone.tree.current!.root)
    assert.deepEqual(await together.names(), ['e', 'last', 'moved'])
  })

  for (const step of ['store', 'stage', 'copies', 'measure', 'switch'] as const)
    it(`changes nothing if the step "${step}" fails, and judges the dependent changes again`, async (context) => {
      const cluster = new Cluster(context)
      cluster.hooks[step] = () => Promise.reject(new ApiError('disk-full', 'no space'))
      // The second change is refused in the first batch only because of the first change.
      const both: Change = { edits: [...mkdir('/b').edits!, ...mkdir('/a').edits!] }
      assert.deepEqual(await outcomes([cluster.send(both), cluster.send(mkdir('/a'))]), ['disk-full', 'ok'])
      await cluster.untilTidy()
      assert.deepEqual(await cluster.names(), ['a'])
    })

  it('refuses only the changes that exceed the quota, and never a removal', async (context) => {
    const cluster = new Cluster(context)
    cluster.quota = 2
    const sent = ['/a', '/b', '/c', '/a/x'].map((path) => cluster.send(mkdir(path)))
    assert.deepEqual(await outcomes(sent), ['ok', 'ok', 'over-quota', 'ok'])
    cluster.quota = 0
    const removal = cluster.send({ edits: [{ op: 'rm', path: '/b', force: true }] })
    assert.deepEqual(await outcomes([removal, cluster.send(mkdir('/d'))]), ['ok', 'over-quota'])
    await cluster.untilTidy()
    assert.deepEqual(await cluster.names(), ['a'])
  })

  it('drops a change that is aborted or denied while its batch waits for copies', async (context) => {
    const cluster = new Cluster(context)
    const revoked = new AbortController()
    cluster.hooks.measure = () => {
      revoked.abort(new ApiError('unauthorized', 'revoked'))
      cluster.denied.add('/denied')
    }
    const sent = [cluster.send(mkdir('/revoked'), {}, revoked.signal), cluster.send(mkdir('/a'))]
    assert.deepEqual(await outcomes(sent), ['unauthorized', 'ok'])
    cluster.hooks.measure = () => cluster.denied.add('/late')
    assert.deepEqual(await outcomes(['/b', '/late'].map((path) => cluster.send(mkdir(path)))), ['ok', 'content-denied'])
    assert.deepEqual(await cluster.names(), ['a', 'b'])
  })

  it('replaces a holder that makes no copy, and fails without a change if there is no other peer', async (context) => {
    const cluster = new Cluster(context)
    cluster.broken = 'b'
    await assert.rejects(cluster.send(mkdir('/a')), { code: 'not-enough-allocations' })
    assert.deepEqual(cluster.log, ['stage', 'cancel'])
    cluster.peers.push('c')
    cluster.hooks.switch = () => assert.deepEqual(cluster.tree.staged?.allocations, ['a', 'c'])
    assert.equal((await cluster.send(mkdir('/a'))).revision, 1)
  })

  it('builds a version again whose staging was cancelled', async (context) => {
    const cluster = new Cluster(context)
    cluster.hooks.copies = () => cluster.trees.delete('alice')
    await cluster.send(mkdir('/a'))
    assert.deepEqual(await cluster.names(), ['a'])
  })

  for (const [step, error] of [
    ['copies', 'NotLeaderError'],
    ['switch', 'OutcomeUnknownError'],
    ['switched', 'OutcomeUnknownError']
  ] as const)
    it(`applies a change once if the leader changes at the step "${step}"`, async (context) => {
      const cluster = new Cluster(context)
      const old = cluster.queue
      cluster.hooks[step] = () => {
        void old.stop()
        throw new NoLeaderError('the leader has changed')
      }
      await assert.rejects(cluster.send(mkdir('/a'), { id: 'once' }), { name: error })
      cluster.newLeader()
      const repeats = [1, 2].map(() => cluster.send(mkdir('/a'), { id: 'once', isRepeat: true }))
      assert.deepEqual(await outcomes(repeats), ['ok', 'ok'])
      await cluster.untilTidy()
      assert.deepEqual([cluster.tree.revision, await cluster.names()], [1, ['a']])
    })

  it('keeps a delayed attempt from applying a change that it has refused', async (context) => {
    const cluster = new Cluster(context)
    await assert.rejects(cluster.send(mkdir('/a/b'), { id: 'late', isRepeat: true }), { code: 'not-found' })
    await cluster.send(mkdir('/a'))
    await assert.rejects(cluster.send(mkdir('/a/b'), { id: 'late' }), { code: 'not-found' })
  })

  it('says that a repeated change may have been applied if the recent IDs cannot tell', async (context) => {
    const cluster = new Cluster(context)
    await Promise.all(Array.from({ length: 520 }, (_, at) => cluster.send(mkdir(`/${at % 30}-${at}`))))
    await assert.rejects(cluster.send(mkdir('/x'), { isRepeat: true }), {
      code: 'consensus-unavailable',
      message: /may have been applied/
    })
    await cluster.send(mkdir('/x'), { isRepeat: true, since: cluster.tree.revision })
  })

  it('does not let one tree wait for the copies of another', async (context) => {
    const cluster = new Cluster(context)
    cluster.hooks.copies = () => cluster.send(mkdir('/other'), { tree: 'bob' })
    await cluster.send(mkdir('/a'))
    assert.equal(cluster.trees.get('bob')?.revision, 1)
  })
})

describe('removed files', () => {
  /** Inline CIDs need no block. */
  const file = (number: number): string => CID.decode(Uint8Array.of(1, 0x55, 0, 1, number)).toString()
  const put = (path: string, number: number): TreeEdit => ({ op: 'put', path, cid: file(number), overwrite: 'file' })
  const removedIn = (cluster: Cluster) =>
    new RemovedFiles(readFolders(cluster.connector, never), cluster.tree.current?.outer)

  it('keeps the first and the 15 newest versions of a path, whatever its bytes', async (context) => {
    const cluster = new Cluster(context)
    cluster.keepMs = 8e12
    const path = `/%2F\udcff${'é'.repeat(2000)}`
    await Promise.all(Array.from({ length: 21 }, (_, at) => cluster.send({ edits: [put(path, at)] })))
    const versions = await removedIn(cluster).above(path)
    const numbers = versions.map(({ cid }) => parseCid(cid).multihash.digest[0])
    assert.deepEqual(numbers, [19, 18, 17, 16, 15, 14, 13, 12, 11, 10, 9, 8, 7, 6, 5, 0])
    assert.deepEqual(
      [...new Set((await Array.fromAsync(removedIn(cluster).around('/'))).map((one) => one.path))],
      [path]
    )

    const taken: TreeEdit = { op: 'rm', path: `/${versions[0]!.untilMs}`, force: true }
    const sent = [
      cluster.send({ removed: [taken], edits: [{ op: 'rm', path: '/missing' }] }),
      cluster.send(mkdir('/a'))
    ]
    assert.deepEqual(await outcomes(sent), ['not-found', 'ok'])
    await cluster.send({ edits: [put(path, 99)], isRewrite: true })
    assert.deepEqual(await removedIn(cluster).above(path), versions)
  })

  it("are deleted when the servers' common time has passed their expiry", async (context) => {
    const cluster = new Cluster(context)
    cluster.keepMs = 1
    await cluster.send({ edits: [put('/a', 1), put('/a', 2)] })
    const { expiresAtMs = 0, current } = cluster.tree
    assert.ok(current?.outer)
    const times = [expiresAtMs - 1, expiresAtMs]
    const outers: unknown[] = []
    const done = Promise.withResolvers<void>()
    const upkeep = new Upkeep({
      trees: () => cluster.trees,
      isLeader: () => true,
      queue: cluster.queue,
      space: { excessOf: async () => 0 },
      connector: cluster.connector,
      commonTime: async () => times.shift()!,
      async send(_tree, change) {
        await cluster.send(change)
        if (outers.push(cluster.tree.current?.outer) === 2) done.resolve()
      }
    })
    // The worker's timer does not keep the process alive.
    const alive = setInterval(() => undefined, 1000)
    context.after(() => upkeep.stop().finally(() => clearInterval(alive)))
    upkeep.start()
    await done.promise
    assert.deepEqual([outers, cluster.tree.expiresAtMs], [[current.outer, undefined], undefined])
    assert.equal(cluster.tree.current?.root, current.root)
  })
})

it('limits the waiting changes of owners without refusing those of others', async () => {
  const admission = new Admission()
  const gate = Promise.withResolvers<void>()
  const send = (tree: string, length: number) =>
    admission.run(requestOf({}, { tree, change: ' '.repeat(length) }), () => gate.promise)
  const flood = Array.from({ length: 20 }, (_, at) => [1, 2, 3].map(() => send(`owner${at}`, 900_000)))
  const all = [flood[0]!, flood[19]!, [send('modest', 100), send('', 900_000)]].map(outcomes)
  const rest = outcomes(flood.flat())
  gate.resolve()
  const limited = 'rate-limited'
  assert.deepEqual(await Promise.all(all), [
    ['ok', 'ok', limited],
    [limited, limited, limited],
    ['ok', 'ok']
  ])
  await rest
  await send('owner19', 900_000)
})
