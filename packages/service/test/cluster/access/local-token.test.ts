import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { chown, readFile, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { temporaryFolder } from '../../../../config/test/temporary-folder.ts'
import { askForToken, serveLocalTokens } from '../../../src/cluster/access/local-token.ts'

const logger = { warn: () => assert.fail('nothing fails') }

it('answers each of several commands with its own token, or with the reason of a refusal', async (t) => {
  const folder = await temporaryFolder(t)
  const create = async (name: string) => (name === 'c' ? Promise.reject(new Error('no leader')) : `token ${name}`)
  await using _serving = serveLocalTokens(folder, create, logger)
  const answers = await Promise.all(['a', 'b', 'c'].map((name) => askForToken(folder, name).catch(String)))
  assert.deepEqual(answers, ['token a', 'token b', 'Error: no leader'])
})

it('refuses another user who may write to the folder', { timeout: 30_000 }, async (t) => {
  const folder = await temporaryFolder(t)
  const base = join(folder, 'admin-token-0123456789abcdef')
  const uid = process.getuid!()
  await writeFile(base, '{}')
  // Only root can give a file away. Any other user lets the daemon appear to be someone else.
  if (uid === 0) await chown(base, 1, 1)
  else t.mock.method(process as { getuid: () => number }, 'getuid', () => uid + 1)
  await rename(base, `${base}.request`)
  await using _serving = serveLocalTokens(folder, () => assert.fail('no token is created'), logger)
  while (!existsSync(`${base}.answer`)) await delay(20, undefined, { signal: t.signal })
  assert.match(await readFile(`${base}.answer`, 'utf8'), /the peer runs as the user with the ID/)
})
