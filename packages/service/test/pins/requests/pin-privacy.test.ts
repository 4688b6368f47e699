/** Which pins are private, on the real state. The answers of the members are given by the test. */

import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { defaultPinOptions, isPrivate, type PinOptions } from '@quorate/client/api'
import type { Visibility } from '@quorate/ipfs'
import { PrivacySwitch } from '../../../src/cluster/consensus/privacy-switch.ts'
import { LocalPins } from '../../../src/pins/requests/local-pins.ts'
import { PinPrivacy } from '../../../src/pins/requests/pin-privacy.ts'
import { FeatureOffError } from '../../../src/state/feature-levels.ts'
import { encodePin } from '../../../src/state/pins/pin-codec.ts'
import { treeIn } from '../../../src/state/trees/stored-tree.ts'
import { silent } from '../../cluster/consensus/fakes.ts'
import { testCid } from '../../state/fixtures.ts'
import { openServer, PEERS } from '../single-server.ts'

const [ROOT, NEXT, FOLDER, OUTSIDE] = [20, 22, 24, 26].map(testCid) as [string, string, string, string]
const copies = { replicationFactorMin: 1, replicationFactorMax: 1 }

async function open(t: TestContext, level = 16) {
  const server = await openServer(t)
  const { state, consensus } = server
  const world = {
    level,
    surveys: 0,
    hasCopies: true,
    silent: new Set<string>(),
    blocks: new Map<string, Visibility>([
      [ROOT, 'private'],
      [FOLDER, 'private']
    ])
  }
  const privacySwitch = new PrivacySwitch({
    raft: { status: () => ({ role: 'follower', level: world.level }) as never },
    state,
    consensus,
    servers: {
      requireLevel: async (needed, what) =>
        world.level < needed ? Promise.reject(new FeatureOffError(what)) : undefined
    },
    logger: silent
  })
  t.after(() => privacySwitch[Symbol.asyncDispose]())
  const of = async (cid: string) => {
    world.surveys++
    const answered = new Set(PEERS).difference(world.silent)
    return { visibility: world.blocks.get(cid) ?? 'absent', privateAt: [], answered, silent: world.silent }
  }
  const privacy = new PinPrivacy({ state, survey: { of }, privacySwitch, hasCopy: async () => world.hasCopies })
  const pins = new LocalPins(
    { ...server, allocate: () => [PEERS[1]!], privacy },
    { replication: copies, readTimeoutMs: 60_000 }
  )
  const warnings: string[] = []
  return {
    ...server,
    pins,
    world,
    warnings,
    privacySwitch,
    pin: async (cid: string, options: Partial<PinOptions> = {}) => {
      await pins.pin(cid, { ...defaultPinOptions, ...options }, { warn: (text) => warnings.push(text) })
      return isPrivate((await state.get(cid))!)
    },
    async switchTo(root: string) {
      const head = { tree: '', revision: treeIn(state.trees(), '').revision }
      const staged = { root, outer: undefined, ...copies, timestampMs: 1000, allocations: [PEERS[0]!], from: [] }
      await consensus.logTree({ kind: 'tree-stage', ...head, staged })
      const result = { bytes: 1, freedBytes: 0, expiresAtMs: undefined, isUnlimited: false, editIds: [], releases: [] }
      assert.ok(await consensus.logTree({ kind: 'tree-switch', ...head, root, outer: undefined, ...result }))
    }
  }
}

it('asks nobody in a cluster that has never had private content', async (t) => {
  const { pin, world } = await open(t)
  assert.deepEqual([await pin(OUTSIDE), world.surveys], [false, 0])
})

it('keeps a snapshot private until it is published, and says so once', async (t) => {
  const { pin, switchTo, warnings, state } = await open(t)
  await switchTo(ROOT)
  assert.deepEqual([await pin(FOLDER), await pin(FOLDER, { name: 'again' }), await pin(OUTSIDE)], [true, true, false])
  assert.deepEqual(
    warnings.map((text) => text.startsWith(`${FOLDER} is pinned privately`)),
    [true]
  )
  assert.equal((await state.get(FOLDER))!.isForeign, undefined)
  assert.deepEqual([await pin(FOLDER, { private: false }), await pin(FOLDER)], [false, false])
  assert.equal(await pin(FOLDER, { private: true }), true)
})

it('makes an upload public, but leaves a private pin private unless the upload says otherwise', async (t) => {
  const { pins, pin, switchTo, state, world, warnings } = await open(t)
  await switchTo(ROOT)
  const call = { upload: 'keep-name', warn: (text: string) => warnings.push(text) } as const
  const isNowPrivate = async () => isPrivate((await state.get(FOLDER))!)
  await pins.pin(FOLDER, defaultPinOptions, call)
  assert.deepEqual([await isNowPrivate(), world.surveys, warnings], [false, 0, []])
  await pin(FOLDER, { private: true })
  await pins.pin(FOLDER, defaultPinOptions, call)
  await pins.pinMany([{ cid: FOLDER, options: defaultPinOptions }], call)
  assert.deepEqual([await isNowPrivate(), warnings.map((text) => text.includes('stays private'))], [true, [true, true]])
  await pins.pin(FOLDER, { ...defaultPinOptions, private: false }, call)
  assert.equal(await isNowPrivate(), false)
})

it('decides for each line of a list, and for the new content of an update', async (t) => {
  const { pins, pin, switchTo, state } = await open(t)
  await switchTo(ROOT)
  const lines = [ROOT, OUTSIDE].map((cid) => ({ cid, options: defaultPinOptions, stated: [] }))
  assert.deepEqual(await pins.pinMany(lines), [undefined, undefined])
  await switchTo(NEXT)
  assert.deepEqual([isPrivate((await state.get(ROOT))!), isPrivate((await state.get(OUTSIDE))!)], [true, false])
  assert.equal(await pin(FOLDER, { pinUpdate: OUTSIDE }), true)
})

it('lets a private pin ask strangers only for content from elsewhere', async (t) => {
  const { pin, pins, switchTo, state } = await open(t)
  await switchTo(ROOT)
  assert.deepEqual([await pins.mayReveal(FOLDER), await pins.mayReveal(OUTSIDE)], [false, true])
  assert.deepEqual([await pin(OUTSIDE, { private: true }), (await state.get(OUTSIDE))!.isForeign], [true, true])
})

it('asks no stranger for the first private upload of a cluster', async (t) => {
  const { pin, state } = await open(t)
  assert.deepEqual([await pin(FOLDER, { private: true }), (await state.get(FOLDER))!.isForeign], [true, undefined])
})

it('lets a withdrawn pin ask strangers only if it has no complete copy yet', async (t) => {
  const { pin, state, world } = await open(t)
  const isForeignAfterWithdrawal = async (cid: string) => {
    assert.deepEqual([await pin(cid), await pin(cid, { private: true })], [false, true])
    return (await state.get(cid))!.isForeign
  }
  assert.equal(await isForeignAfterWithdrawal(NEXT), undefined)
  world.hasCopies = false
  assert.equal(await isForeignAfterWithdrawal(OUTSIDE), true)
})

it('refuses to guess while all holders of a private pin are silent', async (t) => {
  const { pin, pins, switchTo, world } = await open(t)
  await switchTo(ROOT)
  world.silent = new Set([PEERS[2]!])
  assert.equal(await pins.mayReveal(OUTSIDE), true)
  world.silent = new Set([PEERS[0]!])
  assert.equal(await pins.mayReveal(OUTSIDE), false)
  await assert.rejects(pin(OUTSIDE), /cannot tell whether .* is private/)
  assert.equal(await pin(OUTSIDE, { private: false }), false)
})

it('does not publish a tree through a direct pin or a protection of its root', async (t) => {
  const { pin, pins, switchTo, privacySwitch, state } = await open(t)
  await switchTo(ROOT)
  await privacySwitch.tryOn({})
  await pins.protect(ROOT, true)
  await switchTo(NEXT)
  assert.deepEqual(
    [(await state.claims(ROOT))!.claims.map(({ claimant }) => claimant), (await state.get(ROOT))!.private],
    [['operators'], true]
  )
  assert.equal(await pin(NEXT, { mode: 'direct', private: false }), true)
})

it('makes every version of a public tree public, until the tree is private again', async (t) => {
  const { consensus, switchTo, privacySwitch, state } = await open(t)
  await privacySwitch.tryOn({})
  const setPublic = (isPublic: boolean) => consensus.logTree({ kind: 'tree-public', tree: '', revision: 0, isPublic })
  await setPublic(true)
  await switchTo(ROOT)
  await switchTo(NEXT)
  assert.equal(isPrivate((await state.get(NEXT))!), false)
  await setPublic(false)
  assert.equal(isPrivate((await state.get(NEXT))!), true)
})

it('stores no flag below its feature level, and refuses a pin that would need one', async (t) => {
  const { pin, switchTo, state, world } = await open(t, 15)
  await switchTo(ROOT)
  await assert.rejects(pin(FOLDER), FeatureOffError)
  assert.equal(await pin(OUTSIDE), false)
  const records = await Array.fromAsync(state.list(), (stored) => encodePin(stored)[1])
  assert.deepEqual([records, isPrivate((await state.get(ROOT))!)], [[0, 0], true])
  world.level = 16
  assert.equal(await pin(FOLDER), true)
})
