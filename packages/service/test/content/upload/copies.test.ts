/** How long `add` waits for copies of the added content. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { type AddOptions, defaultAddOptions, type Shortfall, type TrackerStatus } from '@quorate/client/api'
import type { CopyStatus } from '@quorate/ports'
import { withEnoughCopies } from '../../../src/api/rest/routes/add.ts'
import { Copies, type CopiesComponents, worse } from '../../../src/content/upload/copies.ts'
import { awaitCopies } from '../../../src/pins/copies/await-copies.ts'
import { silent } from '../../cluster/consensus/fakes.ts'
import { testPin } from '../../state/fixtures.ts'

const turns = async (count: number): Promise<void> => {
  for (let i = 0; i < count; i++) await new Promise((resolve) => setImmediate(resolve))
}

async function pass(context: TestContext, ms: number): Promise<void> {
  for (let at = 0; at < ms; at += 250) {
    await turns(5)
    context.mock.timers.tick(250)
  }
  await turns(5)
}

/** Waits for two copies on three peers. `pass` advances the time. */
function start(context: TestContext, statuses: Record<string, TrackerStatus | 'away'>, signal?: AbortSignal) {
  context.mock.timers.enable({ apis: ['setTimeout'] })
  let copies: number | undefined
  const blocks: Record<string, number> = {}
  const blockers: Record<string, string> = {}
  const causes: Record<string, string | undefined> = {}
  const done = awaitCopies({
    blockerTo: async (peer) => blockers[peer],
    onStatus: (peer, cause) => {
      causes[peer] = cause?.()
    },
    holders: Object.keys(statuses),
    count: 2,
    statusOf: async (peer) => {
      const status = statuses[peer]!
      if (status === 'away') throw new Error('it is away')
      return { status, error: '', next: '', blockCount: blocks[peer] } as CopyStatus
    },
    signal: signal ?? new AbortController().signal
  }).then((count) => {
    copies = count
  })
  return { done, pass: (ms: number) => pass(context, ms), blocks, blockers, causes, copies: () => copies }
}

describe('waiting for copies', () => {
  it('fails if no peer has one, because the blocks here may be deleted', async (context) => {
    context.mock.timers.enable({ apis: ['setTimeout'] })
    const copies = new Copies(
      {
        members: { list: () => ['a', 'b'].map((id) => ({ id, holdsPins: true })) },
        rpc: { call: () => Promise.reject(new Error('it is away')) },
        logger: silent
      } as unknown as CopiesComponents,
      'a'
    )
    const pin = testPin(1, { allocations: ['b'], replicationFactorMin: 1, replicationFactorMax: 1 })
    const waiting = assert.rejects(copies.wait(pin, {}), { code: 'not-enough-allocations' })
    await turns(5)
    context.mock.timers.tick(5000)
    await waiting
  })

  it('fails POST /add for a minimum that somebody has set, or for holders that are up', async (context) => {
    context.mock.timers.enable({ apis: ['setTimeout'] })
    const call = (peer: string) =>
      peer === 'b' ? Promise.resolve({ status: 'pinned', error: '' }) : Promise.reject(new Error('it is away'))
    async function fails(status: string, factor: number, asked: Partial<AddOptions> = {}): Promise<boolean> {
      const list = () => ['b', 'c'].map((id) => ({ id, holdsPins: true, status: id === 'c' ? status : 'alive' }))
      const copies = new Copies(
        { members: { list }, rpc: { call }, logger: silent } as unknown as CopiesComponents,
        'a'
      )
      const allocations = factor === -1 ? [] : ['b', 'c']
      const pin = testPin(1, { allocations, replicationFactorMin: factor, replicationFactorMax: factor })
      const root = { name: '', cid: pin.cid, bytes: 0, size: 0, allocations, shortfall: (await copies.wait(pin, {}))! }
      return await Array.fromAsync(
        withEnoughCopies(ReadableStream.from([root]), { ...defaultAddOptions, ...asked })
      ).then(
        () => false,
        (error: Error) => error.message.startsWith(`${pin.cid} has fewer copies than the minimum of 2`)
      )
    }
    const outcomes = Promise.all([
      fails('failed', -1),
      fails('failed', -1, { replicationFactorMin: -1 }),
      fails('failed', 2),
      fails('alive', -1),
      fails('alive', 2, { allowFewerCopies: true })
    ])
    await pass(context, 6000)
    assert.deepEqual(await outcomes, [false, true, true, true, false])
  })

  it('names the minimum only if it is not reached', async (context) => {
    context.mock.timers.enable({ apis: ['setTimeout'] })
    const call = (peer: string) =>
      peer === 'b' ? Promise.resolve({ status: 'pinned', error: '' }) : Promise.reject(new Error('it is away'))
    const list = () => ['a', 'b', 'c'].map((id) => ({ id, holdsPins: true, status: id === 'c' ? 'failed' : 'alive' }))
    const copies = new Copies({ members: { list }, rpc: { call }, logger: silent } as unknown as CopiesComponents, 'a')
    const waiting = [1, 2].map((replicationFactorMin) =>
      copies.wait(testPin(1, { allocations: ['b', 'c'], replicationFactorMin, replicationFactorMax: 2 }), {})
    )
    await turns(5)
    context.mock.timers.tick(5000)
    const [enough, tooFew] = await Promise.all(waiting)
    assert.deepEqual([enough?.copies, enough?.minimum], [1, undefined])
    assert.deepEqual([tooFew?.copies, tooFew?.minimum], [1, 2])
  })

  it('lasts for a fetched pin while it is pinned or in the trash, and ends when it is gone', async (context) => {
    context.mock.timers.enable({ apis: ['setTimeout'] })
    const pin = testPin(1, { allocations: ['b'], replicationFactorMin: 1, replicationFactorMax: 1 })
    let found: object = { pin }
    let questions = 0
    const call = async () => {
      questions++
      return { status: 'unpinned', error: '' }
    }
    const list = () => ['a', 'b'].map((id) => ({ id, holdsPins: true }))
    const parts = { members: { list }, rpc: { call }, lookUp: async () => found, logger: silent }
    let hasEnded = false
    const waiting = new Copies(parts as unknown as CopiesComponents, 'a').waitWhileKept(pin, {}).then(() => {
      hasEnded = true
    })
    for (found of [{ pin }, { kept: {} }]) {
      await pass(context, 2000)
      assert.equal(hasEnded, false)
    }
    found = {}
    await pass(context, 1250)
    assert.equal(hasEnded, true)
    await waiting
    const asked = questions
    await pass(context, 2000)
    assert.equal(questions, asked)
  })

  it('ends when enough peers have pinned the content', async (context) => {
    const { done, copies } = start(context, { a: 'pinned', b: 'pinned', c: 'pinning' })
    await done
    assert.equal(copies(), 2)
  })

  it('ends after a minute if a peer that is fetching the content reports no number of blocks', async (context) => {
    const { pass, copies } = start(context, { a: 'pinned', b: 'pinning', c: 'away' })
    await pass(50_000)
    assert.equal(copies(), undefined)
    await pass(20_000)
    assert.equal(copies(), 1)
  })

  it('continues while a slow peer gets blocks, and ends a minute after its last one', async (context) => {
    const { pass, blocks, copies } = start(context, { a: 'pinned', b: 'pinning', c: 'away' })
    for (blocks.b = 0; blocks.b < 4; blocks.b++) await pass(50_000)
    assert.equal(copies(), undefined)
    await pass(70_000)
    assert.equal(copies(), 1)
  })

  it('ends if the attempts of the peers only find the same blocks again', async (context) => {
    const { pass, blocks, copies } = start(context, { a: 'pin_queued', b: 'pinning', c: 'pinning' })
    for (let attempt = 0; attempt < 8; attempt++) {
      blocks.b = blocks.c = attempt % 2 === 0 ? 3 : 0
      await pass(10_000)
    }
    assert.equal(copies(), 0)
  })

  it('ends after five seconds if too few peers are reachable', async (context) => {
    const { done, pass, copies } = start(context, { a: 'pinned', b: 'pin_error', c: 'away' })
    await pass(4500)
    assert.equal(copies(), undefined)
    await pass(1000)
    await done
    assert.equal(copies(), 1)
  })

  it('does not wait for a peer that never starts to pin', async (context) => {
    const { done, pass, causes, copies } = start(context, { a: 'pinned', b: 'pin_queued', c: 'away' })
    await pass(9000)
    assert.equal(causes.b, 'the pin waits in its queue')
    assert.equal(copies(), undefined)
    await pass(8000)
    await done
    assert.equal(copies(), 1)
  })

  it('ends within ten seconds if a port is blocked, and knows each cause', async (context) => {
    const { pass, blocks, blockers, causes, copies } = start(context, { a: 'pinned', b: 'pinning', c: 'away' })
    blocks.b = 0
    blockers.b = 'port 4001 is blocked'
    await pass(10_000)
    assert.equal(copies(), 1)
    assert.deepEqual(causes, { a: undefined, b: 'port 4001 is blocked', c: 'its status is unknown: it is away' })
  })

  it('continues while blocks arrive, although a port is blocked', async (context) => {
    const { pass, blocks, blockers, copies } = start(context, { a: 'pinned', b: 'pinning' })
    blockers.b = 'port 4001 is blocked'
    for (blocks.b = 0; blocks.b < 8; blocks.b++) await pass(5_000)
    assert.equal(copies(), undefined)
    await pass(25_000)
    assert.equal(copies(), 1)
  })

  it('ends when the call is aborted', async (context) => {
    const call = new AbortController()
    const { done, pass } = start(context, { a: 'pinning', b: 'pinning' }, call.signal)
    await pass(500)
    call.abort(new Error('the client has left'))
    await assert.rejects(done, { message: 'the client has left' })
  })
})

it('reports the fewest copies among the pins of an upload', () => {
  const [one, two] = [1, 2].map((copies): Shortfall => ({ copies, wanted: 3, causes: [] }))
  for (const reports of [
    [one, undefined, two],
    [undefined, two, one]
  ])
    assert.equal(reports.reduce(worse), one)
})
