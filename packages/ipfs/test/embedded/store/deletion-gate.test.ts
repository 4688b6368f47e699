import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { describe, it, type TestContext } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { CID } from 'multiformats/cid'
import { parseCid } from '../../../src/dag/cids.ts'
import { DeletionGate, type DeletionGateComponents, type Survey } from '../../../src/embedded/store/deletion-gate.ts'
import { noteCluster, noteLostPins } from '../../../src/embedded/store/folder-notes.ts'
import type { PinRoot } from '../../../src/types.ts'
import { randomBlock, streamOf } from '../../blocks.ts'
import { temporaryFolder } from '../embedded-node.ts'

const ROOT = randomBlock().cid
const PIN = { cid: parseCid(ROOT), mode: 'recursive' } as const
const REFUSED = { name: 'IpfsRequestError', code: 'failed' }

/** What is true of a node. The facts in the first line are about the pin of `ROOT`. */
type Fact =
  | ('pinned' | 'direct' | 'wanted' | 'running' | 'incomplete' | 'has root')
  | ('doubt' | 'unknown packs' | 'lost blocks' | 'lost pins' | 'two clusters' | 'missing disk')

async function open(t: TestContext, ...given: Fact[]) {
  const facts = new Set(given)
  const folder = await temporaryFolder()
  t.after(() => rm(folder, { recursive: true }))
  if (facts.has('lost pins')) await noteLostPins(folder)
  await noteCluster(folder, 'first')
  const packs = { diskChanges: 0, missingDisk: facts.has('missing disk') ? { folder: 'disk' } : undefined }
  const origin = {
    unknown: facts.has('unknown packs') ? 'it has found a pack' : undefined,
    accept: t.mock.fn(async () => undefined)
  }
  const isIncomplete = (_cid: CID) => facts.has('incomplete')
  const upkeep = {
    doubt: undefined as string | undefined,
    async settledWithin() {
      await nextTurn()
      if (facts.has('doubt')) upkeep.doubt = 'the index lacks a pack'
    }
  }
  const missingPins = t.mock.fn(async function* (): AsyncGenerator<PinRoot> {
    if (facts.has('two clusters')) await noteCluster(folder, 'second')
    if (facts.has('wanted')) yield { cid: ROOT, mode: 'recursive' }
  })
  const blocks = { packs, origin, hasLoss: facts.has('lost blocks'), has: () => facts.has('has root') }
  const pins = {
    isIncomplete,
    getMany: async () => [facts.has('pinned') ? 'recursive' : facts.has('direct') ? 'direct' : undefined],
    incompleteNow: () => ({ has: isIncomplete, [Symbol.asyncDispose]: async () => undefined }),
    list: () => streamOf(facts.has('pinned') ? [PIN] : [])
  }
  const gate = new DeletionGate({ blocks, pins, upkeep, missingPins } as unknown as DeletionGateComponents, folder)
  const mark = t.mock.fn<Survey['mark']>(async () => undefined)
  const survey: Survey = {
    mark,
    running: () => (facts.has('running') ? [PIN] : []),
    isUnmarked: ([isMarked]) => isMarked === 0,
    isHeld: ([, isHeld]) => isHeld === 1
  }
  return {
    ...{ gate, packs, origin, missingPins, mark },
    permit: (collectsUnknown = false, signal = t.signal) => gate.permit(survey, collectsUnknown, signal),
    stages: () => mark.mock.calls.map((call) => call.arguments[1]).join(),
    files: () => readdirSync(folder).sort().join()
  }
}

it('a wanted pin must be walked if the node lacks it, but may have some of its blocks', async (t) => {
  const cases: [Fact[], lacks: boolean, root?: Partial<PinRoot>][] = [
    [[], false],
    [[], true, { cid: 'bafkqaaa' }],
    [['has root'], true],
    [['incomplete'], true],
    [['lost pins'], true],
    [['missing disk'], true],
    [['has root', 'pinned'], false],
    [['has root', 'pinned'], false, { mode: 'direct' }],
    [['has root', 'direct'], false, { mode: 'direct' }],
    [['has root', 'direct'], true]
  ]
  for (const [facts, lacks, root] of cases) {
    const { gate } = await open(t, ...facts)
    assert.deepEqual(await gate.lacks([{ cid: ROOT, mode: 'recursive', ...root }]), [lacks], facts.join())
  }
})

describe('a permit to delete blocks', () => {
  const refused: Fact[][] = [
    ['doubt'],
    ['missing disk', 'lost blocks'],
    ['missing disk', 'lost pins'],
    ['missing disk', 'wanted'],
    ['missing disk', 'pinned', 'incomplete']
  ]
  for (const facts of refused)
    it(`is refused even with the operator's consent for: ${facts.join(', ')}`, async (t) => {
      const { permit, origin } = await open(t, ...facts)
      await assert.rejects(permit(true), REFUSED)
      assert.equal(origin.accept.mock.callCount(), 0)
    })

  const issued: [Fact[], stages: string, files?: string][] = [
    [['pinned', 'missing disk'], 'finished'],
    [['pinned', 'incomplete', 'lost blocks'], 'unfinished'],
    [['wanted', 'running'], 'unfinished,running'],
    [['wanted', 'incomplete'], 'finished'],
    [['wanted', 'lost pins'], 'finished', 'clusters,pins.lost'],
    [['lost pins'], ''],
    [['two clusters'], '']
  ]
  for (const [facts, expected, left = 'clusters'] of issued)
    it(`is issued after the right walks for: ${facts.join(', ')}`, async (t) => {
      const { permit, origin, stages, files } = await open(t, ...facts)
      await permit()
      assert.deepEqual([stages(), files(), origin.accept.mock.callCount()], [expected, left, 0])
    })

  it('needs consent for packs of unknown origin, and is refused if that cannot be recorded', async (t) => {
    const { gate, permit, origin } = await open(t, 'unknown packs')
    assert.match(gate.blocker!, /found a pack/)
    await assert.rejects(permit(), REFUSED)
    await permit(true)
    origin.accept.mock.mockImplementation(() => Promise.reject(new Error('the disk is full')))
    await assert.rejects(permit(true), /the disk is full/)
  })

  it('needs consent if a node with blocks of two clusters has lost its pins', async (t) => {
    const { permit, files } = await open(t, 'lost pins', 'two clusters')
    await assert.rejects(permit(), REFUSED)
    assert.equal(files(), 'clusters,pins.lost')
    await permit(true)
    assert.equal(files(), '')
  })

  it('is refused if any walk fails, or if a disk changes during it', async (t) => {
    for (const fact of ['wanted', 'pinned', 'running'] as const) {
      const { permit, mark, packs } = await open(t, fact)
      mark.mock.mockImplementation(() => Promise.reject(new Error('unreadable')))
      await assert.rejects(permit(), /unreadable/)
      mark.mock.mockImplementation(async () => void packs.diskChanges++)
      await assert.rejects(permit(), REFUSED)
    }
  })

  it('is refused if the list of wanted pins breaks off, and tells an abort from that', async (t) => {
    const { permit, missingPins } = await open(t)
    missingPins.mock.mockImplementation(() => assert.fail('no leader'))
    await assert.rejects(permit(), REFUSED)
    await assert.rejects(permit(false, AbortSignal.abort()), { name: 'AbortError' })
  })

  it('allows only blocks that are neither marked nor held, and ends when a disk changes', async (t) => {
    const { permit, packs } = await open(t)
    const { allows, assertValid } = await permit()
    const blocks = [Uint8Array.of(0, 0), Uint8Array.of(1, 0), Uint8Array.of(0, 1)]
    assert.deepEqual(blocks.map(allows), [true, false, false])
    assertValid()
    packs.diskChanges++
    assert.throws(assertValid, REFUSED)
  })

  it('leaves the note of lost pins if a disk changes while the consent is recorded', async (t) => {
    const { permit, packs, origin, files } = await open(t, 'lost pins')
    origin.accept.mock.mockImplementation(async () => void packs.diskChanges++)
    await permit(true)
    assert.equal(files(), 'clusters,pins.lost')
  })
})
