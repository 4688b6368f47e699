import assert from 'node:assert/strict'
import { mkdir } from 'node:fs/promises'
import { describe, it } from 'node:test'
import { type MigrationComponents, openMigration } from '../../../../src/features/move-in/ipfs-cluster/migration.ts'
import { migrationLayout, readMigration, writeMigration } from '../../../../src/node/data-folder/migration-file.ts'
import { stagePins } from '../../../../src/state/import/imported-pins.ts'
import { encodePin } from '../../../../src/state/pins/pin-codec.ts'
import { silent } from '../../../cluster/consensus/fakes.ts'
import { staticMembers } from '../../../cluster/members/static-members.ts'
import { stream, temporaryFolder, testPin } from '../../../state/fixtures.ts'

type Handler = (request: object, context: object) => Promise<unknown>

describe('the leader of a migration', () => {
  it('takes pins and reports only from trusted peers, and also waits for the peers that they name', async (t) => {
    const folder = await temporaryFolder(t)
    const peer = (id: string) => ({ id, name: '', role: 'client' as const })
    await mkdir(migrationLayout(folder).root)
    await stagePins(migrationLayout(folder).pins, stream([]), 0)
    await writeMigration(folder, {
      id: 'a',
      trusted: ['a', 'b', 'c'],
      peers: [peer('a'), peer('b')],
      joined: ['a'],
      isFinished: false
    })
    const handlers = new Map<string, Handler>()
    const rpc = { handle: ({ name }: { name: string }, handler: Handler) => handlers.set(name, handler) }
    const call = (name: string, from: string, request: object) =>
      handlers.get(`Migration.${name}`)!(request, { peer: from, signal: t.signal })
    const committed: Uint8Array[] = []
    const migration = (await openMigration({
      folder,
      rpc: rpc as unknown as MigrationComponents['rpc'],
      members: staticMembers('a'),
      leader: () => 'a',
      pinset: {
        get: async () => undefined,
        caughtUp: async () => {},
        commit: async (pins) => void committed.push(...pins)
      },
      logger: silent
    }))!
    migration.start()
    try {
      const pins = [encodePin(testPin(1))]
      await assert.rejects(call('unite', 'x', { pins }), /not a trusted peer/)
      await assert.rejects(call('exchange', 'x', { peers: [peer('y')], hasJoined: true }), /not a trusted peer/)
      assert.equal(committed.length, 0)
      assert.deepEqual(await call('unite', 'b', { pins }), { added: 1, replaced: 0 })
      await call('exchange', 'b', { peers: [peer('c')], hasJoined: true })
      assert.match(migration.pausedFor() ?? '', /waits for c\./)
      await call('exchange', 'c', { peers: [], hasJoined: true })
      assert.equal(migration.pausedFor(), undefined)
      assert.equal((await readMigration(folder))?.isFinished, true)
    } finally {
      await migration.stop()
    }
  })
})
