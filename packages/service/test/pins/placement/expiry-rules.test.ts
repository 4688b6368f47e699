/** Which claims a sweep removes, and what makes the leader sweep. */

import assert from 'node:assert/strict'
import { EventEmitter } from 'node:events'
import { describe, it, type TestContext } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Pin } from '@quorate/client/api'
import type { Claim, PinsetChange } from '@quorate/ports'
import { Expiry, type ExpiryComponents } from '../../../src/pins/placement/expiry.ts'
import { SHARD_OF } from '../../../src/state/pins/marks.ts'
import { silent } from '../../cluster/consensus/fakes.ts'
import { stream, testCid, testPin } from '../../state/fixtures.ts'

const HOUR_MS = 3_600_000
const NOW_MS = 10 * HOUR_MS
const DUE = { expireAtMs: NOW_MS }
const LATER = { expireAtMs: NOW_MS + 10 }
const claim = (claimant: Claim['claimant'], more: Partial<Pin> = {}): Claim => ({
  claimant,
  pin: testPin(1, { timestampMs: NOW_MS, ...more })
})
const shard = (claimant: Claim['claimant'], more: Partial<Pin> = {}) => claim(claimant, { type: 'shard-pin', ...more })

const defaults = () => ({
  /** The claims on the only CID. */
  claims: [] as Claim[],
  /** The claims that a sweep lists, if they have changed since. */
  listed: undefined as Claim[] | undefined,
  requests: [] as Pin[],
  /** The answers of `ShardClaims.settle`. The last one is repeated. */
  needs: ['none'] as ('none' | 'needed' | 'doubt')[],
  nowMs: NOW_MS,
  role: 'leader',
  pause: undefined as string | undefined,
  command: 'applied' as 'applied' | 'ignored' | 'failed',
  reads: 0,
  /** The claimants whose claims were removed, and the calls that release shards. */
  removed: [] as string[]
})
type World = ReturnType<typeof defaults>

/** Starts the worker, and waits for its first sweep. The only sharded root that is pinned is `pinned`. */
async function start(t: TestContext, setting: Partial<World>) {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const world = { ...defaults(), ...setting }
  const events = new EventEmitter()
  const on = (name: string, listener: () => void) => events.on(name, listener) && (() => events.off(name, listener))
  const claimed = (claims: Claim[]) => (claims.length === 0 ? [] : [{ pin: claims[0]!.pin, claims }])
  const parts = {
    raft: { on, status: () => ({ role: world.role }) },
    consensus: {
      async logUnpinUnchanged(pin: Pin, { claimant }: Claim) {
        if (world.command === 'failed') throw new Error('no quorum')
        if (world.command === 'ignored') return false
        world.claims = world.claims.filter((other) => other.claimant !== claimant)
        world.requests = world.requests.filter((other) => other !== pin)
        return world.removed.push(claimant) > 0
      }
    },
    pinset: {
      count: () => 1,
      claims: async () => claimed(world.claims)[0],
      listClaims: () => ++world.reads && stream(claimed(world.listed ?? world.claims)),
      owners: {
        having: () => stream([world.requests.map((pin) => ({ owner: 'a', request: { pin } }))]),
        onPending: (listener: () => void) => on('pending', listener)
      }
    },
    shards: {
      isPinned: async (root: string) => root === 'pinned',
      async settle() {
        const need = world.needs.length > 1 ? world.needs.shift() : world.needs[0]
        return { isInDoubt: need === 'doubt', roots: new Map(need === 'needed' ? [[testCid(1), []]] : []) }
      },
      prepare: async () => world.removed.push('prepare'),
      finish: async () => world.removed.push('finish')
    },
    follow: (listener: () => void) => on('change', listener),
    commonTime: async () => world.nowMs,
    now: () => world.nowMs,
    pausedFor: () => world.pause,
    logger: silent
  }
  const expiry = new Expiry(parts as unknown as ExpiryComponents, 1000)
  t.after(() => expiry.stop())
  expiry.start()
  await nextTurn()
  /** Changes the world, and lets one interval pass. Returns the removals and the number of full reads so far. */
  async function next(changes: Partial<World> = {}) {
    Object.assign(world, changes)
    t.mock.timers.tick(1000)
    await nextTurn()
    return [world.removed.join(), world.reads]
  }
  return { world, events, expiry, next }
}

describe('a sweep', () => {
  const old = { timestampMs: NOW_MS - HOUR_MS - 1 }
  const imported = shard('operators', DUE)
  const cases: Record<string, [Partial<World>, removed: string]> = {
    'removes only the claims that are due': [
      { claims: [claim('operators', LATER), claim('owner:a', DUE), claim('owner:b'), claim('upload', DUE)] },
      'owner:a,upload'
    ],
    'removes only claims of owners from a protected pin': [
      { claims: [claim('operators', { ...DUE, protected: true }), claim('owner:a', { ...DUE, protected: true })] },
      'owner:a'
    ],
    'keeps a claim that was renewed meanwhile': [{ listed: [claim('upload', DUE)], claims: [claim('upload')] }, ''],
    'skips a pin that was removed meanwhile': [{ listed: [claim('upload', DUE)] }, ''],
    'releases the shards of a root': [
      { claims: [claim('upload', { ...DUE, type: 'meta-pin' })] },
      'prepare,upload,finish'
    ],
    'keeps an expired shard of a pinned root': [{ claims: [shard('root:pinned', { ...DUE, ...old })] }, ''],
    'keeps a shard without a root for an hour': [{ claims: [shard('root:x', { timestampMs: NOW_MS - HOUR_MS })] }, ''],
    'removes it after that, despite doubts': [{ claims: [shard('root:x', old)], needs: ['doubt'] }, 'root:x'],
    'keeps an old shard that names no root': [{ claims: [shard('operators', old)] }, ''],
    'removes an imported shard that no root needs': [{ claims: [imported] }, 'operators'],
    'keeps it if a root needs it': [{ claims: [imported], needs: ['needed'] }, ''],
    'keeps it if a root may need it': [{ claims: [imported], needs: ['doubt'] }, ''],
    'keeps it if a root has appeared during the sweep': [{ claims: [imported], needs: ['none', 'needed'] }, ''],
    'keeps it if it was no shard when it was listed': [{ claims: [imported], listed: [claim('operators', DUE)] }, ''],
    'keeps it if the root that it names is pinned': [
      { claims: [shard('operators', { ...DUE, metadata: { [SHARD_OF]: 'pinned' } })] },
      ''
    ],
    'removes only the requests that are due': [
      { requests: [{}, DUE, LATER].map((more) => testPin(1, more)) },
      'owner:a'
    ]
  }
  for (const [title, [setting, removed]] of Object.entries(cases))
    it(title, async (t) => {
      const { world, expiry } = await start(t, setting)
      assert.deepEqual([world.removed.join(), expiry.status().lastError], [removed, undefined])
    })
})

describe('the leader', () => {
  const meta = testPin(2, { type: 'meta-pin' })
  const changes: Record<string, [PinsetChange, reads: number]> = {
    'a restored snapshot': [{ type: 'restored' }, 2],
    'a changed sharded root': [{ type: 'pin', pin: meta, before: meta }, 2],
    'a removed sharded root': [{ type: 'unpin', cid: meta.cid, pin: meta }, 2],
    'an expired shard': [{ type: 'pin', pin: shard('upload', DUE).pin }, 2],
    'a shard that is an hour old': [{ type: 'pin', pin: shard('upload', { timestampMs: NOW_MS - HOUR_MS }).pin }, 2],
    'a new shard': [{ type: 'pin', pin: shard('upload').pin }, 1],
    'a new sharded root': [{ type: 'pin', pin: meta }, 1],
    'a changed pin': [{ type: 'pin', pin: testPin(1, { timestampMs: 0 }), before: testPin(1) }, 1],
    'a removed pin': [{ type: 'unpin', cid: testCid(1), pin: testPin(1) }, 1]
  }
  for (const [title, [change, reads]] of Object.entries(changes))
    it(`${reads === 1 ? 'does not read' : 'reads'} the pinset again after ${title}`, async (t) => {
      const { events, next } = await start(t, {})
      events.emit('change', change)
      assert.deepEqual(await next(), ['', reads])
    })

  it('comes back for a shard whose root is missing', async (t) => {
    const { next } = await start(t, { claims: [shard('root:x')] })
    assert.deepEqual(await next({ nowMs: NOW_MS + HOUR_MS - 1 }), ['', 1])
    assert.deepEqual(await next({ nowMs: NOW_MS + HOUR_MS + 1 }), ['root:x', 2])
  })

  it('remembers the expiry of each claim on a changed pin', async (t) => {
    const { events, next } = await start(t, {})
    const claims = [claim('upload', DUE), claim('owner:a', LATER)]
    events.emit('change', { type: 'pin', pin: testPin(1), claims })
    assert.deepEqual(await next({ claims }), ['upload', 1])
    assert.deepEqual(await next({ nowMs: LATER.expireAtMs }), ['upload,owner:a', 1])
  })

  it('remembers the expiry of each request', async (t) => {
    const { events, next } = await start(t, {})
    events.emit('pending', 'a', testCid(1), NOW_MS)
    assert.deepEqual(await next({ requests: [testPin(1, DUE), testPin(2, LATER)] }), ['owner:a', 1])
    assert.deepEqual(await next({ nowMs: LATER.expireAtMs }), ['owner:a,owner:a', 1])
  })

  for (const command of ['ignored', 'failed'] as const)
    for (const setting of [{ claims: [claim('owner:a', DUE)] }, { requests: [testPin(1, DUE)] }])
      it(`repeats the removal of ${Object.keys(setting)} if it has ${command === 'failed' ? command : 'had no effect'}`, async (t) => {
        const { expiry, next } = await start(t, { command, ...setting })
        assert.equal(expiry.status().lastError !== undefined, command === 'failed')
        assert.deepEqual(await next({ command: 'applied' }), ['owner:a', command === 'failed' ? 2 : 1])
      })

  it('sweeps as soon as it is elected, but not before, and not twice at a time', async (t) => {
    const { world, events, expiry, next } = await start(t, { role: 'follower', claims: [claim('upload', DUE)] })
    assert.deepEqual([await next(), expiry.status().state], [['', 0], 'standby'])
    world.role = 'leader'
    for (const _time of [1, 2]) events.emit('role', { role: 'leader' })
    await nextTurn()
    assert.deepEqual([world.removed, world.reads, expiry.status().state], [['upload'], 1, 'idle'])
    world.pause = 'a migration'
    assert.equal(expiry.status().state, 'off')
  })
})
