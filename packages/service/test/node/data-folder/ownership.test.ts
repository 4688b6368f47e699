/** Data folders of another system user. Only root can make them. */

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { chmod, chown, mkdir, readdir, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { describe, it, type TestContext } from 'node:test'
import { promisify } from 'node:util'
import { main } from '../../../src/cli/main.ts'
import { lockFolder } from '../../../src/node/data-folder/folder-lock.ts'
import { refuseOthersFolder } from '../../../src/node/data-folder/ownership.ts'
import { lockUnlessRunning } from '../../../src/node/terminal/command-config.ts'
import type { CommandIo } from '../../../src/node/terminal/io.ts'
import { temporaryFolder } from '../../state/fixtures.ts'

const NOBODY = 65_534
const run = promisify(execFile)
const source = (path: string): string => JSON.stringify(new URL(`../../../src/${path}`, import.meta.url).href)

async function service(folder: string, ...words: string[]): Promise<string> {
  let printed = ''
  const print = (text: string): void => {
    printed += text
  }
  const io = { env: {}, stdin: Readable.from([]), out: print, err: print } as Partial<CommandIo> as CommandIo
  const code = await main(['--config', folder, ...words], io, () => Promise.reject(new Error('no daemon')))
  return `${code}: ${printed}`
}

/** Runs the daemon as a user, and returns its log. It must fail, so the folder must have no valid identity. */
async function failingDaemon(folder: string, uid: number): Promise<string> {
  const script = `const { runDaemon } = await import(${source('agent/run.ts')})
    process.setuid(${uid})
    await runDaemon({ folder: ${JSON.stringify(folder)}, flags: [], configFiles: [], bootstrap: [] })`
  return (await run(process.execPath, ['--conditions=quorate-source', '--input-type=module', '-e', script])).stderr
}

/** Makes a volume as Kubernetes does with `fsGroup`, whose files belong to `NOBODY`. */
async function volume(context: TestContext): Promise<string> {
  const folder = await temporaryFolder(context)
  assert.match(await service(folder, 'init'), /^0/)
  await writeFile(join(folder, 'identity.json'), 'damaged')
  await mkdir(join(folder, 'state'))
  await writeFile(join(folder, 'state', 'LOG'), '')
  await run('chown', ['-R', `${NOBODY}`, folder])
  await chown(folder, 0, process.getgid!())
  await chmod(folder, 0o2775)
  return folder
}

describe('the folder of another user', { skip: process.getuid?.() !== 0 && 'it needs root' }, () => {
  it('is refused to root, which writes nothing', async (context) => {
    const folder = await volume(context)
    const before = await stat(folder)
    const refusal = /as root: .*state belongs to the user with the ID 65534.*sudo -u '#65534'/
    assert.match(await failingDaemon(folder, 0), refusal)
    for (const words of ['init -f', 'init --new-identity -f', 'recover --dry-run', 'state cleanup -f', 'state export'])
      assert.match(await service(folder, ...words.split(' ')), refusal, words)
    assert.equal((await stat(folder)).mtimeMs, before.mtimeMs)
    assert.deepEqual(await readdir(join(folder, 'state')), ['LOG'])
  })

  it("is not assumed because of an empty mount or a mounted identity in root's folder", async (context) => {
    const folder = await temporaryFolder(context)
    await mkdir(join(folder, 'ipfs', 'lost+found'), { recursive: true })
    await writeFile(join(folder, 'identity.json'), '')
    await run('chown', ['-R', `${NOBODY}`, join(folder, 'ipfs'), join(folder, 'identity.json')])
    await refuseOthersFolder(folder)
    await chown(folder, NOBODY, 0)
    await assert.rejects(refuseOthersFolder(folder), /identity.json belongs to the user/)
    await chown(folder, 0, 0)
    await writeFile(join(folder, 'ipfs', 'written-by-root'), '')
    await refuseOthersFolder(folder)
  })

  it('lets root change the configuration, and ask a running peer', async (context) => {
    const folder = await volume(context)
    assert.match(await service(folder, 'config', 'set', 'cluster.peername', 'new'), /^0/)
    for (const name of await readdir(folder)) assert.equal((await stat(join(folder, name))).uid, NOBODY, name)
    using _daemon = lockFolder(folder)
    assert.equal(await lockUnlessRunning(folder), undefined)
  })

  it('gets the command that repairs it, if root has left a file in it', async (context) => {
    const folder = await volume(context)
    assert.doesNotMatch(await failingDaemon(folder, NOBODY), /root/)
    await writeFile(join(folder, 'state', 'CURRENT'), '', { mode: 0o600 })
    const log = await failingDaemon(folder, NOBODY)
    assert.match(log, new RegExp(`state/CURRENT belongs to root.* sudo chown -R nobody ${folder}$`, 'm'))
  })
})
