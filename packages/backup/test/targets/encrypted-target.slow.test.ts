import assert from 'node:assert/strict'
import { readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { Decrypter, generateIdentity } from 'age-encryption'
import { readKey } from '../../src/targets/key.ts'
import { openTarget } from '../../src/targets/open-target.ts'
import { KeyMissingError } from '../../src/targets/target-error.ts'
import { signal, targetSuite, temporaryFolder, textIn } from './target-suite.ts'

async function saved(t: TestContext, content: string | Buffer): Promise<string> {
  const file = join(await temporaryFolder(t), 'key')
  await writeFile(file, content)
  return file
}

async function prepared(t: TestContext) {
  const root = await temporaryFolder(t)
  const identityFile = await saved(t, `\ufeff# created: today\r\n${await generateIdentity()}\r\n`)
  const target = await openTarget(root, { create: true, identityFile })
  await target.put('a', [Buffer.from('private text')], signal)
  return { root, identityFile, target }
}

async function flip(file: string, at: number): Promise<void> {
  const bytes = await readFile(file)
  bytes[at]! ^= 1
  await writeFile(file, bytes)
}

describe('an encrypted target', () => {
  targetSuite(async (t) => {
    const identityFile = await saved(t, await generateIdentity())
    return await openTarget(await temporaryFolder(t), { create: true, identityFile })
  })

  it('opens only with its password', async (t) => {
    const root = await temporaryFolder(t)
    const target = await openTarget(root, { create: true, env: { QUORATE_BACKUP_PASSWORD: 'pässword' } })
    await target.put('a', [Buffer.from('private text')], signal)
    assert.ok(!(await readFile(join(root, 'a.age'))).includes('private'))
    assert.equal(
      await textIn(await openTarget(root, { passwordFile: await saved(t, 'pässword\n') }), 'a'),
      'private text'
    )
    await assert.rejects(openTarget(root, { env: { QUORATE_BACKUP_PASSWORD: 'other' } }), /password in \w+ is wrong/)
    await assert.rejects(openTarget(root, { passwordFile: await saved(t, 'pässword \r\n') }), /ends with a space/)
  })

  const [composed, decomposed, mixed] = ['caf\u00e9 \u00fc', 'cafe\u0301 u\u0308', 'caf\u00e9 u\u0308']
  const openWith = (root: string, password: string, create = false) =>
    openTarget(root, { create, env: { QUORATE_BACKUP_PASSWORD: password } })

  it('opens with its password however the accents are composed', async (t) => {
    for (const [made, typed] of [
      [composed, decomposed],
      [decomposed, mixed]
    ] as const) {
      const root = await temporaryFolder(t)
      await (await openWith(root, made, true)).put('a', [Buffer.from('text')], signal)
      assert.equal(await textIn(await openWith(root, typed, true), 'a'), 'text')
      assert.equal((await readdir(join(root, 'keys'))).length, 2)
    }
  })

  it('keeps a password of mixed forms for age, and adds the key for the composed form', async (t) => {
    const root = await temporaryFolder(t)
    const keys = async (pattern: RegExp): Promise<string[]> =>
      (await readdir(join(root, 'keys'))).filter((name) => pattern.test(name)).map((name) => join(root, 'keys', name))
    await (await openWith(root, mixed, true)).put('a', [Buffer.from('text')], signal)
    const added = await keys(/\.[34]\.age$/)
    assert.equal(added.length, 2)
    // The target of an earlier release lacks them.
    for (const file of added) await rm(file)
    await openWith(root, mixed, true)
    assert.equal(await textIn(await openWith(root, composed), 'a'), 'text')

    const [first, ...others] = await keys(/\.1\.age$/)
    assert.deepEqual(others, [])
    const age = new Decrypter()
    age.addPassphrase(mixed)
    assert.match(await age.decrypt(await readFile(first!), 'text'), /^AGE-SECRET-KEY-1/)
  })

  it('reads a password however it was saved, and refuses an empty one', async (t) => {
    for (const [text, encoding] of [
      ['\ufeffä b \r\n', 'utf8'],
      ['\ufeffä b \r\n', 'utf16le'],
      ['ä b ', 'latin1'],
      ['ä b \n', 'utf16le'],
      // UTF-8, followed by bytes that are no text.
      ['\xc3\xa4 b \n\xff\0\x81', 'latin1']
    ] as const) {
      const source = await saved(t, Buffer.from(text, encoding))
      assert.deepEqual(await readKey({ passwordFile: source }), { type: 'password', password: 'ä b ', source })
    }
    await assert.rejects(readKey({ env: { QUORATE_BACKUP_PASSWORD: '' } }), /is empty/)
  })

  it('writes nothing with a wrong, mistyped, missing or needless key', async (t) => {
    const { root, identityFile } = await prepared(t)
    const plain = join(identityFile, '..')
    const files = () => Promise.all([root, plain].map((folder) => readdir(folder, { recursive: true })))
    const before = await files()
    const other = await generateIdentity()
    for (const [folder, options, message] of [
      [root, { identityFile: await saved(t, other) }, /the identity in .* is wrong/],
      [root, { identityFile: await saved(t, other.slice(0, -1)) }, /has a key that is incomplete or mistyped$/],
      [root, { passwordFile: identityFile }, /needs an identity file/],
      [root, {}, /is encrypted, and no password/],
      [plain, { identityFile }, /has files that are not encrypted/]
    ] as const) {
      await assert.rejects(openTarget(folder, { create: true, ...options }), { code: 'key', message })
    }
    await assert.rejects(openTarget(root, {}), KeyMissingError)
    assert.deepEqual(await files(), before)
  })

  it('tells damage from a wrong key, and repairs a copy of the key', async (t) => {
    const { root, identityFile, target } = await prepared(t)
    const keys = (await readdir(join(root, 'keys'))).sort().map((name) => join(root, 'keys', name))
    const damage: string[] = []
    const options = { identityFile, onDamagedKey: (message: string) => damage.push(message) }
    await flip(keys[0]!, 40)
    for (const create of [false, true, false])
      assert.equal(await textIn(await openTarget(root, { ...options, create }), 'a'), 'private text')
    assert.equal(damage.length, 1)

    await flip(join(root, 'a.age'), 40)
    await assert.rejects(target.get('a', signal), { code: 'damaged' })
    for (const key of keys) await flip(key, 40)
    await assert.rejects(openTarget(root, options), { code: 'damaged', message: /both copies/ })
    await rm(join(root, 'keys'), { recursive: true })
    await assert.rejects(openTarget(root, { ...options, create: true }), /keys\/ is missing/)
  })
})
