import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Pin } from '@quorate/client/api'
import { IpfsRequestError, type PinProgress } from '@quorate/ipfs'
import { clusterClock } from '@quorate/rules'
import { type Operation, queuedOperation, type TrackerConfig } from '../../../src/pins/tracker/operation.ts'
import { graceMsOf, Run, type RunComponents } from '../../../src/pins/tracker/run.ts'
import { LINEAGE, MIRRORED_FROM, PARTS_UNTIL } from '../../../src/state/pins/marks.ts'
import { testCid, testPin } from '../../state/fixtures.ts'
import { FakeClock, FakeIpfs } from './fakes.ts'

const CID = testCid(1)
const KEPT = { untilMs: 1, mode: 'recursive' } as const
const config: TrackerConfig = {
  concurrentPins: 1,
  priorityPinMaxAgeMs: 0,
  priorityPinMaxRetries: 0,
  pinTimeoutMs: 60_000,
  unpinTimeoutMs: 30_000,
  recoverIntervalMs: 60_000
}
const fail = () => Promise.reject(new Error('refused'))

interface Setting extends Partial<Omit<RunComponents, 'versions'>> {
  readonly operation?: Partial<Operation>
  readonly pin?: Partial<Pin>
  readonly trial?: boolean
  readonly versions?: Partial<RunComponents['versions']>
}

/** Creates an attempt for `CID`, which the node has pinned recursively. `stalls` has times since its start. */
function attempt({ pin, trial = false, operation: changes, versions, ...parts }: Setting = {}) {
  const [clock, ipfs] = [new FakeClock(), new FakeIpfs()]
  ipfs.pins.set(CID, 'recursive')
  const events: string[] = []
  const stalls: number[] = []
  const operation = { ...queuedOperation('pin', testPin(1, pin), clock.now() - 700), ...changes }
  const components: RunComponents = {
    connector: ipfs,
    clock,
    lookUp: async () => ({ pin: undefined, kept: undefined }),
    random: () => 0.5,
    onFetched: () => events.push('fetched'),
    reasonToKeep: async () => undefined,
    versions: {
      whilePinning: (_pin, _call, pinning) => pinning(),
      failed: () => undefined,
      progressed: () => undefined,
      failedForSpace: () => events.push('full'),
      unpinned: async () => void events.push('unpinned'),
      has: () => false,
      ...versions
    },
    repairInKubo: async () => void events.push('repaired'),
    advise: (message) => message,
    allowedCount: () => 0,
    ...parts
  }
  const onStalled = () => stalls.push(clock.now() - run.beganAtMs)
  const run: Run = new Run(components, config, { id: 'id', operation, trial, onStalled })
  /** Starts the attempt, and returns the call to the node, which stays pending. */
  async function begin() {
    ipfs.hangs.add(CID)
    const failure = run.perform().catch((error: unknown) => error)
    await nextTurn()
    const call = ipfs.pending(CID)!
    const report = (progress: Partial<PinProgress>) => call.options.onProgress!({ blocks: 0, bytes: 0, ...progress })
    return { ...call, failure, report }
  }
  return { run, clock, ipfs, events, stalls, begin, next: (failure: unknown) => run.nextOperation(operation, failure) }
}

describe('the timers of an attempt', () => {
  const cases: Record<string, [trial: boolean, Partial<PinProgress>, stalls: number[], timeoutMs: number]> = {
    'a pin without progress': [false, {}, [5000], 60_000],
    'a pin with a new block': [false, { blocks: 1 }, [5100], 60_100],
    'a pin with new bytes': [false, { bytes: 1 }, [5100], 60_100],
    'a trial without a block': [true, {}, [500, 5000], 60_000],
    'a trial with a block': [true, { blocks: 1 }, [5100], 60_100]
  }
  for (const [title, [trial, progress, expected, timeoutMs]] of Object.entries(cases))
    it(`report the stall and the timeout of ${title}`, async () => {
      const { run, clock, stalls, begin } = attempt({ trial })
      const { report } = await begin()
      for (const reported of [progress, progress, {}]) {
        await clock.advance(100)
        report(reported)
      }
      await clock.advanceUntil(() => run.ended !== undefined)
      assert.deepEqual([stalls, run.ended, clock.now() - run.beganAtMs], [expected, 'timeout', timeoutMs])
      assert.deepEqual([run.blocks, run.bytes], [progress.blocks ?? 0, progress.bytes ?? 0])
    })

  it('limit the grace period to the timeout', () => {
    assert.equal(graceMsOf({ ...config, pinTimeoutMs: 10 }), 10)
  })

  it('end an unpin at its timeout, and give up a call that ignores the abort five seconds later', async () => {
    const { run, clock, stalls } = attempt({ operation: { kind: 'unpin' }, reasonToKeep: () => new Promise(() => {}) })
    let failure: Error | undefined
    run.perform().catch((error: Error) => (failure = error))
    clock.settle = () => nextTurn()
    await clock.advanceUntil(() => failure !== undefined)
    assert.deepEqual([failure?.name, run.ended, clock.now() - run.beganAtMs], ['AbortError', 'timeout', 35_000])
    assert.deepEqual([stalls, run.hasEndedWithoutBlock], [[], false])
  })

  it('count a wait for the first block only until the attempt ends', async () => {
    const { run, clock, stalls } = attempt()
    await clock.advance(100)
    assert.deepEqual([run.waits(100), run.waits(101)], [true, false])
    run.end('tried')
    await clock.advance(60_000)
    assert.deepEqual([run.waits(100), stalls], [false, []])
  })
})

describe('the result of an attempt', () => {
  it('follows the first reason for its end', () => {
    for (const [reason, ...expected] of [
      ['superseded', true, false],
      ['stopped', true, false],
      ['timeout', false, true],
      ['stalled', false, true],
      ['tried', false, false]
    ] as const) {
      const { run } = attempt()
      run.end(reason)
      run.end('failed')
      assert.deepEqual([run.isObsolete, run.hasEndedWithoutBlock], expected, reason)
      run.blocks = 1
      assert.equal(run.hasEndedWithoutBlock, false)
    }
    assert.deepEqual([attempt().run.retry, attempt({ operation: { attempts: 1 } }).run.retry], [false, true])
  })

  it('is no failure if a pin is ended while it waits for the index or for more parts', async () => {
    const pin = { metadata: { [PARTS_UNTIL]: '2100-01-01T00:00:00Z' } }
    for (const [setting, progress, isEnded, expected] of [
      [{ operation: { phase: 'error' } }, { isWaiting: true }, true, ['queued', 0, false]],
      [{ pin }, {}, true, ['queued', 0, false]],
      [{ pin }, { isWaiting: true }, false, ['error', 1, false]],
      [{}, {}, true, ['error', 1, true]],
      [{}, { blocks: 1 }, true, ['error', 1, false]]
    ] as const) {
      const { run, begin, next } = attempt(setting)
      ;(await begin()).report(progress)
      if (isEnded) run.end('timeout')
      const { phase, attempts, stalled } = next(new Error('refused'))
      assert.deepEqual([phase, attempts, stalled], expected)
    }
    const { run, next } = attempt({ pin, operation: { kind: 'unpin' } })
    run.end('timeout')
    assert.equal(next(new Error('refused')).attempts, 1)
  })

  it('marks only a pin as full or erased, and only for the error of the node', () => {
    const [full, denied] = [new IpfsRequestError('', 'no-space'), new IpfsRequestError('', 'denied')]
    let allowed = 0
    for (const [setting, failure, expected] of [
      [{}, full, [true, undefined, ['full']]],
      [{ operation: { isFull: true } }, denied, [undefined, true, []]],
      [{ allowedCount: () => allowed++ }, denied, [undefined, undefined, []]],
      [{ operation: { kind: 'unpin' } }, full, [undefined, undefined, []]],
      [{}, { code: 'no-space' }, [undefined, undefined, []]]
    ] as const) {
      const { next, events } = attempt(setting)
      const { isFull, isErased } = next(failure)
      assert.deepEqual([isFull, isErased, events], expected)
    }
  })

  it('stores the shortened error with advice, or the last report about providers', async () => {
    const { run, begin, next } = attempt({ advise: (message) => `${message}!` })
    assert.equal(next(new Error('x'.repeat(501))).error, `${'x'.repeat(500)}!`)
    const { report } = await begin()
    report({ providerReport: 'REPORT' })
    run.end('timeout')
    for (const blocks of [0, 1]) {
      report({ blocks })
      assert.match(next(undefined).error, /REPORT$/)
    }
  })
})

describe('a pin', () => {
  it('does not reach the node if an earlier step fails, or if it was ended meanwhile', async () => {
    const ended = attempt({ beforePin: async () => ended.run.end('superseded') })
    const repair = attempt({ operation: { isRepair: true }, repairInKubo: fail })
    for (const { run, ipfs } of [attempt({ beforePin: fail }), repair, ended]) {
      await assert.rejects(run.perform())
      assert.deepEqual(ipfs.begun, [])
    }
  })

  it('tells the node where to find the content, and what it is a version of', async (t) => {
    t.mock.method(clusterClock, 'offsetMs', () => 300)
    const optionsOf = async (pin: Partial<Pin>) => {
      const { options } = await attempt({ pin, predecessorOf: async () => 'found' }).begin()
      return [options.updateFrom, options.lineage, options.isAtRemote, options.origins?.length, options.pinnedAtMs]
    }
    const mirrored = { metadata: { [MIRRORED_FROM]: 'dc2' }, timestampMs: 1000 }
    const tree = { metadata: { [LINEAGE]: 'files' }, timestampMs: 1000, origins: Array(11).fill('origin') }
    assert.deepEqual(await optionsOf({ ...tree, pinUpdate: 'named' }), ['named', 'files', false, 10, 700])
    assert.deepEqual(await optionsOf(mirrored), ['found', undefined, true, 0, 700])
    assert.equal((await optionsOf({ metadata: { ...tree.metadata, ...mirrored.metadata } }))[1], 'files from dc2')
  })

  it('counts as fetched only if the node has read every block', async () => {
    for (const unreadBlocks of [0, 1, undefined]) {
      const { begin, events } = attempt()
      const { report, resolve, failure } = await begin()
      report(unreadBlocks === undefined ? {} : { unreadBlocks })
      resolve()
      assert.deepEqual([await failure, events], [undefined, unreadBlocks === 0 ? ['fetched'] : []])
    }
  })
})

describe('a direct pin', () => {
  const direct = testPin(1, { mode: 'direct' })
  const cases: Record<string, [Awaited<ReturnType<RunComponents['lookUp']>>, mode: string, kept?: object]> = {
    'leaves a recursive pin that the trash retains': [{ pin: direct, kept: KEPT }, 'recursive', KEPT],
    'leaves a recursive pin that the pinset has again': [{ pin: testPin(1), kept: undefined }, 'recursive'],
    'replaces it if the trash retains only the root': [{ pin: direct, kept: { ...KEPT, mode: 'direct' } }, 'direct'],
    'replaces it if nothing needs it': [{ pin: undefined, kept: undefined }, 'direct']
  }
  for (const [title, [standing, mode, kept]] of Object.entries(cases))
    it(title, async () => {
      const { run, ipfs } = attempt({ pin: direct, lookUp: async () => standing })
      ipfs.embed()
      await run.perform()
      assert.deepEqual([ipfs.pins.get(CID), run.kept], [mode, kept])
    })

  it('is postponed for a last complete version', async () => {
    const { run, ipfs, next } = attempt({ pin: direct, versions: { has: () => true } })
    ipfs.embed()
    assert.equal((await run.perform().then(() => undefined, next))?.attempts, 0)
    assert.deepEqual(ipfs.begun, [])
  })

  it('is the only pin that is skipped, and only if an embedded node has a recursive pin', async () => {
    const lookUp = async () => ({ pin: undefined, kept: KEPT })
    const [kubo, absent, whole] = [
      attempt({ pin: direct, lookUp }),
      attempt({ pin: direct, lookUp }),
      attempt({ lookUp })
    ]
    for (const { ipfs } of [absent, whole]) ipfs.embed()
    absent.ipfs.pins.clear()
    for (const { run, ipfs } of [kubo, absent, whole]) {
      await run.perform()
      assert.deepEqual([ipfs.begun, run.kept], [[`pin ${CID}`], undefined])
    }
  })
})

describe('an unpin', () => {
  const operation = { kind: 'unpin' } as const

  it('removes the copy only if there is no reason to keep it', async () => {
    for (const [reason, expected] of [
      [undefined, [false, ['unpinned'], undefined, undefined]],
      [KEPT, [true, [], KEPT, undefined]],
      ['needed', [true, [], undefined, 0]]
    ] as const) {
      const { run, ipfs, events, next } = attempt({ operation, reasonToKeep: async () => reason })
      const postponed = await run.perform().then(() => undefined, next)
      assert.deepEqual([ipfs.pins.has(CID), events, run.kept, postponed?.attempts], expected)
    }
  })

  it('tells how long it has waited', async () => {
    const { run } = attempt({ operation, reasonToKeep: async (_cid, _signal, waitedMs) => `${waitedMs}` })
    await assert.rejects(run.perform(), { message: '700' })
  })

  it('forgets a last complete version only after the node has unpinned it, and fails if it cannot', async () => {
    const { run, ipfs, events } = attempt({ operation })
    ipfs.failsToUnpin.set(CID, 'refused')
    await assert.rejects(run.perform(), /refused/)
    assert.deepEqual(events, [])
    await assert.rejects(attempt({ operation, versions: { unpinned: fail } }).run.perform(), /refused/)
  })
})
