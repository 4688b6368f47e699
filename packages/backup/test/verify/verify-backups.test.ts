import assert from 'node:assert/strict'
import { beforeEach, describe, it } from 'node:test'
import { createBackup } from '../../src/create/create-backup.ts'
import { type VerifyOptions, verifyBackups } from '../../src/verify/verify-backups.ts'
import { MemorySource } from '../support/memory-source.ts'
import { MemoryTarget } from '../support/memory-target.ts'

const signal = new AbortController().signal

describe('verifyBackups', () => {
  let source: MemorySource
  let target: MemoryTarget
  let id: string
  const backUp = async () => (await createBackup({ source, target }, { carBytes: 1 }, signal)).backup.id
  const verify = (options: VerifyOptions = {}, of = target) => verifyBackups(of, options, signal)
  const carWith = (text: string): string =>
    target.paths('blocks').find((path) => target.files.get(path)!.bytes.includes(text))!
  const findings = async (options: VerifyOptions = {}): Promise<string[]> => {
    const { damage, affected } = await verify(options)
    return [...damage.map(({ path }) => path), ...affected.map(({ name }) => name)]
  }
  beforeEach(async () => {
    source = new MemorySource()
    target = new MemoryTarget()
    source.pin(source.node(source.leaf('first leaf')), { name: 'first' })
    source.pin(source.leaf('second leaf'), { name: 'second' })
    id = await backUp()
  })

  it('names the file of any flipped byte', async () => {
    assert.deepEqual(await findings(), [])
    for (const [path, { bytes }] of target.files) {
      for (let at = 0; at < bytes.length; at++) {
        const copy = target.copy()
        copy.flip(path, at)
        const paths = (await verify({}, copy)).damage.map((damage) => damage.path)
        assert.deepEqual(paths, [path], `byte ${at}`)
      }
    }
  })

  it('names the affected pins until the next backup has stored the content again', async () => {
    const path = carWith('first leaf')
    target.flip(path, -1)
    assert.deepEqual(await findings({ quick: true }), [])
    const [pin] = (await verify()).affected
    assert.deepEqual([pin?.backups, pin?.reason.endsWith(`damaged file ${path}`)], [[id], true])
    assert.deepEqual(await findings({ quick: true }), [path, 'first'])
    await backUp()
    assert.deepEqual(await findings(), [])
  })

  it('finds missing and short files in quick mode, and reads no other CAR file', async () => {
    const [missing, short] = [carWith('first leaf'), carWith('second leaf')]
    target.files.delete(missing)
    target.files.get(short)!.bytes = target.files.get(short)!.bytes.subarray(0, -1)
    assert.deepEqual((await findings({ quick: true })).sort(), [missing, short, 'first', 'second'].sort())
    assert.deepEqual(new Set(target.log.filter((line) => line.startsWith('get blocks/'))), new Set([`get ${short}`]))
  })

  it('checks only the files of a named backup', async () => {
    source.pin(source.leaf('third leaf'), { name: 'third' })
    const later = await backUp()
    target.flip(carWith('third leaf'), -1)
    assert.deepEqual(await findings({ backup: id }), [])
    assert.deepEqual(await findings({ backup: later }), [carWith('third lea'), 'third'])
  })

  it('repairs a damaged index, although the pins do not change', async () => {
    const [path] = target.paths('index')
    target.flip(path!, -1)
    assert.deepEqual(await findings({ quick: true }), [path])
    assert.deepEqual(await findings({ quick: true }), [])
  })

  it('counts a file in cold storage neither as damaged nor as read', async () => {
    const cold = carWith('first leaf')
    target.before = (operation, path) => {
      if (operation === 'get' && path === cold) throw Object.assign(new Error('it is cold'), { code: 'archived' })
    }
    const { files, coldFiles, damage, affected, notes } = await verify()
    assert.deepEqual([files, coldFiles, damage, affected], [target.paths('blocks').length - 1, 1, [], []])
    assert.deepEqual([notes, target.paths('retired')], [['it is cold'], []])
  })

  it('reports damage on a target that cannot be written', async () => {
    target.flip(carWith('first leaf'), -1)
    target.before = (operation) => assert.ok(operation === 'get' || operation === 'list', 'read-only')
    const { affected, notes } = await verify()
    assert.equal(affected.length, 1)
    assert.match(notes.join(), /cannot be recorded.*read-only/)
  })
})
