/** Which copies `copies.ts` plans, counts and verifies before an upload is acknowledged. */

import assert from 'node:assert/strict'
import { describe, it, type TestContext } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { defaultAddOptions, type Pin, type PinOptions, type Shortfall } from '@quorate/client/api'
import { Copies } from '../../../src/content/upload/copies.ts'
import { PARTS_UNTIL } from '../../../src/state/pins/marks.ts'
import { testCid, testPin } from '../../state/fixtures.ts'

interface Peer {
  readonly status?: string
  readonly storing?: string
  /** The status of every copy, or of the copies by CID. The default is `pinned`. */
  readonly copy?: string | Record<string, string>
  readonly isFull?: boolean
  readonly isDamaged?: boolean
}

const pinOn = (holders: string, minimum: number, more: Partial<Pin> = {}, number = 1): Pin =>
  testPin(number, {
    allocations: [...holders],
    replicationFactorMin: minimum,
    replicationFactorMax: holders.length,
    ...more
  })
const FAILING = { copy: 'pin_error' }
const STORING = { storing: 'counted' }

/** The peer `a` has received the upload. The members are `a`, `b` and `c`. */
function open(t: TestContext, more: Record<string, Peer> = {}, pinned: Pin[] = []) {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const peers: Record<string, Peer> = { a: {}, b: {}, c: {}, ...more }
  const pinset = new Map(pinned.map((pin) => [pin.cid, pin]))
  const [trash, checks, warn] = [new Set<string>(), new Set<string>(), t.mock.fn()]
  const statusAt = async (peer: string, cid: string) => {
    const { copy = 'pinned', isFull } = peers[peer]!
    return { status: typeof copy === 'string' ? copy : (copy[cid] ?? 'pinned'), error: '', isFull }
  }
  const parts = {
    members: {
      list: () => Object.entries(peers).map(([id, peer]) => ({ id, status: 'alive', holdsPins: true, ...peer }))
    },
    pins: {
      get: async (cid: string) => pinset.get(cid),
      plan: async (options: PinOptions) => ({
        ...options,
        allocations: [...'abc'].slice(0, Math.max(0, options.replicationFactorMax))
      })
    },
    lookUp: async (cid: string) => ({ pin: pinset.get(cid), kept: trash.has(cid) ? {} : undefined }),
    calls: {
      async checkAt(peer: string, { cid }: Pin) {
        checks.add(`${peer} ${cid}`)
        return { state: peers[peer]!.isDamaged ? 'failed' : 'intact', detail: '' }
      }
    },
    tracker: { status: (cid: string) => statusAt('a', cid) },
    rpc: { call: (peer: string, _method: unknown, { cid }: Pin) => statusAt(peer, cid) },
    ipfsNodeOf: (peer: string) => (peer === 'c' ? undefined : `node-${peer}`),
    logger: { warn }
  }
  /** Advances the time until the work ends. @returns the error's code, or the report with the peers that it names */
  async function outcomeOf(work: Promise<Shortfall | undefined>): Promise<unknown> {
    const outcome = work.then(
      (found) =>
        found && { ...found, causes: found.causes.map((cause) => /\b[a-h]\b/.exec(cause)?.[0] ?? '-').join('') },
      (error) => error.code ?? error
    )
    const running = Symbol()
    for (let second = 0; (await Promise.race([outcome, turn(running)])) === running; second++) {
      assert.ok(second < 100, 'the wait does not end')
      t.mock.timers.tick(1000)
    }
    return await outcome
  }
  return { copies: new Copies(parts as never, 'a'), pinset, trash, checks, warn, outcomeOf }
}

it('plans the holders, within a limit on the copies', async (t) => {
  const { copies } = open(t)
  const cases = [
    [
      [2, 3, 0],
      [2, 3, 'abc', 'abc', 1]
    ],
    [
      [3, 3, 3],
      [3, 3, 'abc', 'abc', 2]
    ],
    [
      [1, 2, 3],
      [1, 2, 'ab', 'ab', 0]
    ],
    [
      [3, 3, 2],
      [2, 2, 'ab', 'ab', 1]
    ],
    [
      [1, 3, 2],
      [1, 2, 'ab', 'ab', 0]
    ],
    [
      [-1, -1, 0],
      [-1, -1, '', 'abc', 1]
    ],
    [
      [-1, -1, 3],
      [2, 3, 'abc', 'abc', 1]
    ]
  ] as const
  for (const [[replicationFactorMin, replicationFactorMax, limit], expected] of cases) {
    const options = { ...defaultAddOptions, replicationFactorMin, replicationFactorMax }
    const { pinOptions: pin, holders, copyTo } = await copies.plan(options, {}, limit)
    const factors = [pin.replicationFactorMin, pin.replicationFactorMax]
    assert.deepEqual([...factors, pin.userAllocations.join(''), holders.join(''), copyTo.count], expected)
    assert.deepEqual(copyTo.nodes, ['node-b'])
  }
})

describe('the wait for copies', () => {
  const short = (copies: number, wanted: number, causes: string, minimum?: number) => ({
    copies,
    wanted,
    causes,
    ...(minimum && { minimum })
  })
  const shard = { type: 'shard-pin' } as const
  const NONE = 'not-enough-allocations'
  const cases: Record<string, [peers: Record<string, Peer>, pin: Pin, outcome: unknown]> = {
    'reports no holder that is up once it has the minimum': [
      { b: FAILING, c: { status: 'failed' } },
      pinOn('ab', 1),
      undefined
    ],
    'reports the holders that are down': [
      { b: { ...FAILING, status: 'failed' }, c: { ...FAILING, status: 'left' } },
      pinOn('abc', 1),
      short(1, 3, 'bc')
    ],
    'reports a missed minimum': [{ b: FAILING }, pinOn('ab', 3), short(1, 3, 'b', 3)],
    'reports a minimum that exceeds the holders': [{}, pinOn('a', 2), short(1, 2, '', 2)],
    'fails if the only holder is full': [{ b: { ...FAILING, isFull: true } }, pinOn('b', 1), 'disk-full'],
    'does not trust a storing member alone': [{ b: STORING, c: FAILING }, pinOn('bc', 1), NONE],
    'counts a storing member if a full member confirms later': [{ a: STORING }, pinOn('ab', 1), undefined],
    'counts a storing member if one of the full members confirms': [
      { b: STORING, c: FAILING },
      pinOn('abc', 2),
      undefined
    ],
    'counts a storing member if no full member is a holder': [{ b: STORING }, pinOn('b', 1), undefined],
    'ignores an uncounted member': [{ b: { storing: 'uncounted' } }, pinOn('ab', 2), short(1, 2, '', 2)],
    'does not trust the status `sharded` of an ordinary pin': [{ b: { copy: 'sharded' } }, pinOn('b', 1), NONE],
    'does not verify an ordinary pin': [{ b: { isDamaged: true } }, pinOn('b', 1), undefined],
    'counts no damaged copy of a shard': [{ b: { isDamaged: true } }, pinOn('bc', 2, shard), short(1, 2, 'b', 2)],
    'fails if the only copy of a shard is damaged': [{ b: { isDamaged: true } }, pinOn('b', 1, shard), NONE],
    'does not trust a storing member beside a damaged shard': [
      { b: STORING, c: { isDamaged: true } },
      pinOn('bc', 2, shard),
      NONE
    ],
    'verifies only the finished shards of other peers': [
      { a: { isDamaged: true }, b: { ...FAILING, isDamaged: true } },
      pinOn('ab', 1, shard),
      undefined
    ]
  }
  for (const [name, [peers, pin, expected]] of Object.entries(cases))
    it(name, async (t) => {
      const { copies, outcomeOf, warn } = open(t, peers, [pin])
      assert.deepEqual(await outcomeOf(copies.wait(pin, {})), expected)
      assert.equal(warn.mock.callCount(), Number('minimum' in Object(expected)))
    })

  it('throws the error of the caller below the minimum, and says whether a holder is full', async (t) => {
    const { copies, outcomeOf } = open(t, { a: { isFull: true }, b: FAILING, c: { ...FAILING, isFull: true } })
    const ifShort = (count: number, _causes: unknown, peers: readonly string[], isFull: boolean) =>
      Object.assign(new Error(), { code: `${count} ${peers} ${isFull}` })
    const outcomes = await Array.fromAsync([pinOn('ab', 1), pinOn('ab', 2), pinOn('ac', 2)], (pin) =>
      outcomeOf(copies.wait(pin, { ifShort }))
    )
    assert.deepEqual(outcomes, [undefined, '1 b false', '1 c true'])
  })

  const rootOf = (minimum: number) => pinOn('', minimum, { type: 'meta-pin', reference: testCid(2) })

  it('reports the worst shard, also for a claim that does not say that it is sharded', async (t) => {
    const pins = [rootOf(2), pinOn('ab', 2, { ...shard, reference: testCid(3) }, 2), pinOn('ac', 2, shard, 3)]
    const { copies, outcomeOf } = open(t, { b: { copy: { [testCid(1)]: 'sharded' } }, c: FAILING }, pins)
    for (const pin of [pins[0]!, pinOn('b', 1)])
      assert.deepEqual(await outcomeOf(copies.wait(pin, {})), short(1, 2, 'c', 2))
  })

  it('reports a shard with a lower minimum than its root, unless every peer holds it', async (t) => {
    const { copies, pinset, outcomeOf } = open(t)
    const wait = (minimum: number, last: Pin) => {
      for (const pin of [rootOf(minimum), { ...last, ...shard, cid: testCid(2) }]) pinset.set(pin.cid, pin)
      return outcomeOf(copies.wait(pinset.get(testCid(1))!, {}))
    }
    assert.deepEqual(await wait(2, pinOn('a', 1)), short(1, 2, '-', 2))
    assert.equal(await wait(2, pinOn('ab', 2)), undefined)
    assert.equal(await wait(3, testPin(0)), undefined)
  })
})

describe('an upload of existing content', () => {
  for (const newCount of [0, 40])
    it(`verifies the live copies of what was pinned or in the trash, beside ${newCount} further roots`, async (t) => {
      const partial = { metadata: { [PARTS_UNTIL]: 'later' } }
      const before = [pinOn('ab', 1, { reference: testCid(4) }), pinOn('a', 1, partial, 3)]
      const { copies, pinset, trash, checks } = open(t, { b: { status: 'failed' } }, before)
      for (const number of [2, 5, 6]) trash.add(testCid(number))
      const further = Array.from({ length: newCount }, (_, at) => 100 + at)
      const repair = await copies.repairer([...further, 1, 2, 3, 4, 5, 6].map(testCid), {})
      for (const number of [...further, 2, 3, 4]) pinset.set(testCid(number), pinOn('a', 1, {}, number))
      pinset.set(testCid(5), pinOn('a', 1, partial, 5))
      assert.equal(await repair(), undefined)
      assert.deepEqual(checks, new Set([`a ${testCid(1)}`, `a ${testCid(2)}`]))
    })

  it('reports the copies that stay damaged', async (t) => {
    const pins = [pinOn('abc', 1), pinOn('abc', 2, {}, 2)]
    const { copies, outcomeOf } = open(t, { b: { isDamaged: true }, c: { status: 'failed' } }, pins)
    const outcomes = await Array.fromAsync(pins, async ({ cid }) => outcomeOf((await copies.repairer([cid], {}))()))
    const report = { copies: 1, wanted: 3, causes: 'b' }
    assert.deepEqual(outcomes, [report, { ...report, minimum: 2 }])
  })
})
