/** Prune on a target with a quota. `test/e2e/backup/backup.e2e.ts` has a real disk and a real bucket. */

import assert from 'node:assert/strict'
import { beforeEach, describe, it } from 'node:test'
import { createBackup } from '../src/create/create-backup.ts'
import { pruneBackups } from '../src/prune/prune-backups.ts'
import { TargetError } from '../src/targets/target-error.ts'
import { assertWhole, signal, storedBlocks } from './support/judge.ts'
import { MemorySource } from './support/memory-source.ts'
import { MemoryTarget } from './support/memory-target.ts'

class SmallTarget extends MemoryTarget {
  maxBytes = Number.POSITIVE_INFINITY
  maxFiles = Number.POSITIVE_INFINITY

  get bytes(): number {
    return this.files.values().reduce((sum, { bytes }) => sum + bytes.length, 0)
  }

  override async put(path: string, parts: readonly Uint8Array[]): Promise<void> {
    await super.put(path, parts)
    if (this.bytes <= this.maxBytes && this.files.size <= this.maxFiles) return
    this.files.delete(path)
    throw new TargetError('full', 'no room')
  }
}

describe('pruneBackups on a full target', () => {
  let target: SmallTarget
  beforeEach(() => {
    target = new SmallTarget()
  })
  const prune = () => pruneBackups(target, { keep: { last: 1 } }, signal)

  /** Each text is a CAR file with blocks of 10 kB. The second backup needs those with a `+`. */
  async function fill(...files: string[]): Promise<void> {
    const source = new MemorySource()
    const unused: string[] = []
    for (const [file, text] of files.entries()) {
      for (const [at, sign] of [...text].entries()) {
        const cid = source.pin(source.leaf(`${file} ${at}`.padEnd(10_000)))
        if (sign !== '+') unused.push(cid.toString())
      }
      await createBackup({ source, target }, {}, signal)
    }
    for (const cid of unused) source.pins.delete(cid)
    await createBackup({ source, target }, {}, signal)
  }

  it('needs no free byte, because it deletes first and repacks in steps', async () => {
    await fill('+---', '++---', '--', '+---', '++---', '+---', '+')
    const before = target.bytes
    target.maxBytes = before
    target.before = (operation, path) => {
      if (operation === 'delete') assert.equal(target.paths('locks').length, 1, path)
    }
    const { freedBytes, repackedFileCount, warnings } = await prune()
    assert.deepEqual([freedBytes, repackedFileCount, warnings], [before - target.bytes, 5, []])
    assert.deepEqual([(await assertWhole(target)).length, storedBlocks(target).length], [1, 8])
    assert.deepEqual([target.paths('retired'), target.paths('locks')], [[], []])
  })

  it('needs room for no other file than its lock', async () => {
    await fill('-', '-', '-', '-', '+')
    target.maxFiles = target.files.size + 1
    await prune()
    assert.deepEqual([(await assertWhole(target)).length, storedBlocks(target).length, target.files.size], [1, 1, 5])
  })

  it('frees what it can, and names the room that repacking needs', async () => {
    await fill('+++----', '-')
    target.maxBytes = target.bytes
    const { freedBytes, warnings } = await prune()
    assert.ok(freedBytes > 10_000)
    assert.match(warnings.join(), /too full to repack.*Make room for 1 MB/)
    await assert.rejects(prune(), { code: 'full', message: /too full to repack/ })
    target.maxBytes += 1_000_000
    await prune()
    assert.deepEqual([(await assertWhole(target)).length, storedBlocks(target).length], [1, 3])
  })

  it('deletes nothing if not even an empty lock fits', async () => {
    await fill('-', '+')
    target.maxBytes = 0
    target.log.length = 0
    await assert.rejects(prune(), { code: 'full', message: /without its lock.*Make room for 1 MB/ })
    assert.deepEqual(
      target.log.filter((line) => /^delete (?!locks)/.test(line)),
      []
    )
  })

  it('reports nothing as freed that the bucket only hides', async () => {
    await fill('-', '+')
    Object.assign(target, { hidesDeleted: async () => undefined })
    const dry = await pruneBackups(target, { keep: { last: 1 }, dryRun: true }, signal)
    assert.match(dry.warnings.join(), /unknown whether the bucket keeps/)
    Object.assign(target, { hidesDeleted: async () => true })
    const { freedBytes, hiddenBytes } = await prune()
    assert.deepEqual([freedBytes, hiddenBytes > 10_000], [0, true])
  })

  it('leaves a partly needed file in cold storage, and deletes an unused one', async () => {
    await fill('+---', '-')
    target.before = (operation, path) => {
      if (operation === 'get' && path.startsWith('blocks/')) throw Object.assign(new Error(), { code: 'archived' })
    }
    assert.match((await prune()).warnings.join(), /^files in cold storage \(1\)/)
    assert.deepEqual([storedBlocks(target).length, target.paths('retired')], [4, []])
  })
})
