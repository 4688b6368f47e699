import assert from 'node:assert/strict'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { describe, it, type TestContext } from 'node:test'
import { defaultPinOptions } from '@quorate/client/api'
import { finishImport } from '../../../src/agent/server/finish-import.ts'
import type { UnpinOptions } from '../../../src/cluster/consensus/raft-consensus.ts'
import { removalNow } from '../../../src/cluster/consensus/removal-time.ts'
import { OwnerLog } from '../../../src/features/owners/owner-log.ts'
import { Replacements } from '../../../src/pins/placement/replacements.ts'
import { stagePins } from '../../../src/state/import/imported-pins.ts'
import { ownerClaimant } from '../../../src/state/pins/claims.ts'
import { decodePin } from '../../../src/state/pins/pin-codec.ts'
import { silent, until } from '../../cluster/consensus/fakes.ts'
import { temporaryFolder, testCid, testPin } from '../../state/fixtures.ts'
import { HOUR_MS, openServer } from '../single-server.ts'

const [A, B, C] = [1, 2, 3].map(testCid) as [string, string, string]

/** A server whose trash keeps content for 72 hours. Only the CIDs in `complete` have their copies. */
async function open(t: TestContext) {
  const server = await openServer(t)
  const { state, consensus, shards, pins, changes, backups } = server
  const complete = new Set<string>()
  const waiting = async () => (await Array.fromAsync(pins.replacements())).flat().map(({ cid }) => cid)
  return {
    ...server,
    complete,
    waiting,
    pin: (cid: string) => pins.pin(cid, { ...defaultPinOptions, name: 'site' }),
    replace: (old: string, cid: string) => pins.pin(cid, { ...defaultPinOptions, pinUpdate: old }, { replaces: old }),
    /** Lets the leader make one round. */
    async release(): Promise<void> {
      const hasCopies = async (cid: string) => complete.has(cid)
      const follow = changes.follow.bind(changes)
      const worker = new Replacements({
        state,
        consensus,
        shards,
        follow,
        hasCopies,
        isLeader: () => true,
        logger: silent
      })
      worker.start()
      await until(() => worker.status().detail !== '')
      await worker.stop()
    },
    async saved(): Promise<string[]> {
      await using pinset = await backups.pinset({ signal: t.signal })
      const records = (await Array.fromAsync(pinset.records())).flat()
      return records.map((record) => (record instanceof Uint8Array ? decodePin(record) : record).pin.cid).sort()
    }
  }
}

describe('a replaced pin of the operators', () => {
  it('waits for the newest version, is in backups meanwhile, and then begins its retention period again', async (t) => {
    const { pin, replace, release, complete, waiting, saved, pinned, state } = await open(t)
    await pin(A)
    await replace(A, B)
    await replace(B, C)
    const { entry: first } = await state.withEntry(A)
    complete.add(B)
    await release()
    assert.deepEqual((await waiting()).sort(), [A, B].sort())
    assert.deepEqual(await saved(), [A, B, C].sort())
    await until(() => Date.now() > first!.removedAtMs + 1)
    complete.add(C)
    await release()
    assert.deepEqual(await pinned(), [C])
    const { entry } = await state.withEntry(A)
    assert.deepEqual([entry!.pin.name, entry!.removedAtMs], ['site', first!.removedAtMs])
    assert.ok(entry!.keptUntilMs! > first!.keptUntilMs!)
  })

  it('is released only by the leader', async (t) => {
    const { pin, replace, waiting, state, consensus, shards } = await open(t)
    await pin(A)
    await replace(A, B)
    const isLeader = t.mock.fn(() => false)
    const parts = {
      state,
      consensus,
      shards,
      follow: () => () => undefined,
      hasCopies: async () => true,
      logger: silent
    }
    const worker = new Replacements({ ...parts, isLeader })
    worker.start()
    await until(() => isLeader.mock.callCount() > 0)
    await worker.stop()
    assert.deepEqual(await waiting(), [A])
  })

  it('stays while a name that was published after the replacement points to it', async (t) => {
    const { pin, replace, release, complete, waiting, state } = await open(t)
    await pin(A)
    await replace(A, B)
    complete.add(B)
    const nameOf = (label: string) => () => new Map([['id', { label, published: { value: `/ipfs/${A}/docs` } }]])
    const names = t.mock.method(state, 'names', nameOf('www') as never)
    await release()
    assert.deepEqual(await waiting(), [A])
    names.mock.mockImplementation(nameOf('alice/www') as never)
    await release()
    assert.deepEqual(await waiting(), [])
  })

  it('does not return to the trash after a purge', async (t) => {
    const { pin, replace, release, complete, trash, state } = await open(t)
    await pin(A)
    await replace(A, B)
    assert.equal((await Array.fromAsync(trash.purge({ cids: [A] }))).flat().length, 1)
    complete.add(B)
    await release()
    assert.deepEqual(await state.withEntry(A), { pin: undefined, entry: undefined })
  })

  it('is released with a version that it has replaced in turn', async (t) => {
    const { pin, replace, release, pins, pinned } = await open(t)
    await pin(A)
    await replace(A, B)
    await replace(B, A)
    await release()
    assert.equal((await pinned()).length, 2)
    await pins.unpin(A)
    await release()
    assert.deepEqual(await pinned(), [])
  })

  for (const [other, newest] of [
    [C, testCid(4)],
    [testCid(4), C]
  ] as const)
    it(`waits for the newest version after a replacement by ${other} was taken back`, async (t) => {
      const { pin, replace, release, complete, waiting, pinned } = await open(t)
      await pin(A)
      await replace(A, B)
      await replace(B, other)
      await replace(other, B)
      await replace(B, newest)
      await release()
      assert.deepEqual(new Set(await waiting()), new Set([A, B, other]))
      complete.add(newest)
      await release()
      assert.deepEqual(await pinned(), [newest])
    })

  it('is pinned again by the import of an earlier export', async (t) => {
    const { pin, replace, release, list, state, consensus, shards } = await open(t)
    await pin(A)
    const exported = await list()
    await replace(A, B)
    const folder = join(await temporaryFolder(t), 'import')
    await stagePins(folder, Readable.from([exported]), Date.now())
    await finishImport(
      { folder, state, consensus, shards, privacy: { admit: async (_cid, pin) => pin }, logger: silent },
      t.signal
    )
    await release()
    assert.deepEqual(await list(), exported)
  })

  it('can be pinned again by a bulk request, and protected', async (t) => {
    const { pin, replace, release, complete, pins, claimants } = await open(t)
    await pin(A)
    await replace(A, B)
    await pins.pinMany([{ cid: A, options: defaultPinOptions, stated: [] }])
    await pins.protect(A, true)
    complete.add(B)
    await release()
    assert.deepEqual(await claimants(A), ['operators'])
  })

  it('changes nothing if it is protected or only an owner has it', async (t) => {
    const server = await open(t)
    const { pin, replace, pins, list, pinned, waiting } = server
    const log = new OwnerLog(server)
    await log.create('a', { quotaBytes: 0, maxPins: 0, maxCopies: 0 }, 1)
    await log.claim('a', [{ pin: testPin(3), bytes: 1 }])
    await pins.protect((await pin(A)).cid, true)
    const before = await list()
    await assert.rejects(replace(A, B), { code: 'pin-protected' })
    await assert.rejects(replace(C, B), /only owners have it \(a\)/)
    assert.deepEqual(await list(), before)
    await pins.protect(A, false)
    await replace(A, B)
    assert.deepEqual(await waiting(), [A])
    assert.ok((await pinned()).includes(A))
  })
})

describe('a replaced pin of an owner', () => {
  async function openOwner(t: TestContext) {
    const server = await open(t)
    const log = new OwnerLog(server)
    await log.create('a', { quotaBytes: 1000, maxPins: 0, maxCopies: 0 }, 1)
    await log.claim('a', [{ pin: testPin(1), bytes: 600 }])
    return { ...server, log, bytes: () => server.state.owners.all.get('a')!.bytes }
  }
  const purge = async ({ log, state }: Awaited<ReturnType<typeof openOwner>>, cid: string) =>
    await log.purge('a', [(await state.owners.content('a', cid))!.removed!])

  it('counts in the trash only for what its successor lacks, until that is purged', async (t) => {
    const server = await openOwner(t)
    const { log, bytes, release, complete, consensus, saved } = server
    const claim = { pin: testPin(2), bytes: 605, replaces: A }
    assert.match((await log.claim('a', [{ ...claim, sharedBytes: 100 }]))[0]!.message, /adds 505 B/)
    assert.deepEqual(await log.claim('a', [{ ...claim, sharedBytes: 590 }]), [undefined])
    assert.deepEqual([bytes(), await saved()], [615, [A, B].sort()])
    complete.add(B)
    await release()
    await consensus.logUnpin(B, { claimant: ownerClaimant('a') })
    assert.deepEqual([bytes(), await saved()], [615, []])
    await purge(server, B)
    assert.equal(bytes(), 600)
  })

  it('is retained for a day if its successor is removed, and counts for the quota until it is purged', async (t) => {
    const server = await openOwner(t)
    const { log, bytes, release, consensus, state } = server
    const removal = consensus.removal.bind(consensus)
    t.mock.method(consensus, 'removal', (call: UnpinOptions) => removalNow(removal(call)!.by, call.leastKeptMs ?? 0))
    await log.claim('a', [{ pin: testPin(2), bytes: 300, replaces: A }])
    await consensus.logUnpin(B, { claimant: ownerClaimant('a') })
    await release()
    assert.equal(bytes(), 600)
    assert.ok((await state.owners.content('a', A))!.removed!.keptUntilMs! > Date.now() + 23.9 * HOUR_MS)
    await purge(server, A)
    assert.deepEqual([bytes(), await state.get(A)], [0, undefined])
  })

  it('is kept without a trash, but no more of them than one quota', async (t) => {
    const { log, bytes, release, complete, consensus, waiting, state } = await openOwner(t)
    t.mock.method(consensus, 'removal', () => ({ removedAtMs: 1, keptUntilMs: undefined, by: '' }))
    await log.claim('a', [{ pin: testPin(2), bytes: 600, replaces: A }])
    await release()
    assert.deepEqual([bytes(), await waiting()], [600, [A]])
    await log.claim('a', [{ pin: testPin(3), replaces: B }])
    await assert.rejects(log.settle('a', testPin(3), { bytes: 600 }), { code: 'rate-limited' })
    assert.equal((await state.owners.pin('a', C))!.state, 'pending')
    complete.add(B)
    await release()
    await log.settle('a', testPin(3), { bytes: 600 })
    assert.deepEqual(await waiting(), [B])
    await consensus.logUnpin(C, { claimant: ownerClaimant('a') })
    await log.remove('a')
    assert.deepEqual(await waiting(), [])
  })
})
