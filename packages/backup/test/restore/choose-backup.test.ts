import assert from 'node:assert/strict'
import { afterEach, beforeEach, describe, it, mock } from 'node:test'
import { createBackup } from '../../src/create/create-backup.ts'
import { listBackups } from '../../src/list.ts'
import { type RestoreOptions, restoreBackup } from '../../src/restore/restore-backup.ts'
import { signal } from '../support/judge.ts'
import { MemoryDestination } from '../support/memory-destination.ts'
import { MemorySource } from '../support/memory-source.ts'
import { MemoryTarget } from '../support/memory-target.ts'

const DAY_MS = 86_400_000

for (const [title, newId, newName] of [
  ['another ID', 'new', 'new'],
  ['the same ID', 'old', 'old/2']
] as const) {
  describe(`a restore without an ID, after a new cluster with ${title} has made backups`, () => {
    let target: MemoryTarget
    let destination: MemoryDestination
    let old: string
    const restore = (options: RestoreOptions = {}) => restoreBackup({ target, destination }, options, signal)

    /** Each letter is a pin. */
    async function backUp(cluster: string, index: number, letters: string): Promise<string> {
      mock.timers.tick(60_000)
      const source = Object.assign(new MemorySource(), { cluster, index, extra: async () => [index] })
      for (const letter of letters) source.pin(source.leaf(letter))
      return (await createBackup({ source, target }, { extras: ['tokens'] }, signal)).backup.id
    }

    beforeEach(async () => {
      mock.timers.enable({ apis: ['Date'], now: Date.parse('2026-03-01') })
      target = new MemoryTarget()
      destination = new MemoryDestination()
      old = await backUp('old', 50, 'abc')
      await backUp(newId, 1, '')
    })
    afterEach(() => mock.timers.reset())

    it('takes the pins and the tokens of the lost cluster, and says so', async () => {
      const { backup, restored, notes } = await restore({ extras: ['tokens'] })
      assert.deepEqual([backup, restored, [...destination.extras]], [old, 3, [['tokens', [50]]]])
      assert.match(notes.join(), new RegExp(`took backup ${old} .* of cluster ${newName} has no pins`))
      assert.deepEqual([...(await listBackups(target, signal)).clusters.values()], ['old', newName])
    })

    it('names the choices if the new cluster has other pins, or a part of the old ones', async () => {
      for (const [at, letters] of ['x', 'ab', 'abxyz'].entries()) {
        const id = await backUp(newId, 60 + at, letters)
        await assert.rejects(restore(), {
          code: 'bad-request',
          message: new RegExp(`--backup ${id} .* or --backup ${old} `)
        })
      }
      assert.equal(destination.pins.size, 0)
      assert.equal((await restore({ backup: old })).restored, 3)
    })

    it('takes the backup of the new cluster once that has all old pins, but does not guess about tokens', async () => {
      const id = await backUp(newId, 60, 'abcd')
      assert.equal((await restore()).backup, id)
      await assert.rejects(restore({ extras: ['tokens'] }), { code: 'bad-request' })
    })

    it('takes the backup of a cluster that has long replaced the lost one, unless it is much smaller', async () => {
      mock.timers.tick(8 * DAY_MS)
      await backUp(newId, 60, 'x')
      await assert.rejects(restore(), { code: 'bad-request' })
      const id = await backUp(newId, 61, 'abx')
      const { backup, notes } = await restore({ extras: ['tokens'] })
      assert.equal(backup, id)
      assert.match(notes.join(), new RegExp(`An earlier cluster has --backup ${old}`))
    })

    it('does not take the empty backup if the other one is damaged', async () => {
      target.flip(`backups/${old}.json`, 20)
      await assert.rejects(restore(), { code: 'damaged' })
    })

    it('passes over a backup from a clock that was ahead, and points to a much larger one', async () => {
      const now = Date.now()
      await backUp(newId, 59, 'abcdefghi')
      mock.timers.setTime(now + 100 * DAY_MS)
      await backUp(newId, 60, 'abcde')
      mock.timers.setTime(now + DAY_MS)
      const id = await backUp(newId, 70, 'abcd')
      const { backup, notes } = await restore()
      assert.equal(backup, id)
      assert.match(notes.join(), /is dated in the future.*twice as much: --backup \S+ \(9 pins/)
    })
  })
}
