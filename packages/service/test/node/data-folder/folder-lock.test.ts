import assert from 'node:assert/strict'
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { describe, it, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { temporaryFolder } from '../../../../config/test/temporary-folder.ts'
import { lockFolder } from '../../../src/node/data-folder/folder-lock.ts'

interface Holder {
  readonly process: ChildProcessWithoutNullStreams
  line(): Promise<string | undefined>
  end(signal: NodeJS.Signals): Promise<void>
}

/** Starts a process that tries to take the lock. */
function startHolder(context: TestContext, folder: string): Holder {
  const script = fileURLToPath(new URL('lock-holder.ts', import.meta.url))
  const child = spawn(process.execPath, ['--expose-gc', '--conditions=quorate-source', script, folder])
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  const end = async (signal: NodeJS.Signals) => {
    if (child.exitCode !== null || child.signalCode !== null) return
    const exited = once(child, 'exit')
    child.kill(signal)
    await exited
  }
  context.after(() => end('SIGKILL'))
  return {
    process: child,
    line: async () => {
      const { value, done } = await lines.next()
      return done === true ? undefined : value
    },
    end
  }
}

describe('the lock of a configuration folder', () => {
  it('refuses a second process and names the first one, until that is killed', async (context) => {
    const folder = await temporaryFolder(context)
    const first = startHolder(context, folder)
    assert.equal(await first.line(), 'locked')
    assert.equal(await first.line(), 'collected')

    const second = startHolder(context, folder)
    const refusal = await second.line()
    assert.match(refusal ?? '', /^refused: cannot lock .*cluster\.lock: .* has the lock/)
    if (process.platform === 'linux')
      assert.match(refusal ?? '', new RegExp(`(process ${first.process.pid}|another process) has`))
    assert.throws(() => lockFolder(folder), { name: 'ConfigFolderError', code: 'LOCKED' })

    await first.end('SIGKILL')
    const third = startHolder(context, folder)
    assert.equal(await third.line(), 'locked')
  })

  it('is acquired by only one of many concurrent processes', async (context) => {
    const folder = await temporaryFolder(context)
    const holders = Array.from({ length: 4 }, () => startHolder(context, folder))
    const answers = await Promise.all(holders.map((holder) => holder.line()))
    assert.equal(answers.filter((answer) => answer === 'locked').length, 1, answers.join('\n'))
  })

  it('is refused within the same process until it is released', async (context) => {
    const folder = await temporaryFolder(context)
    const lock = lockFolder(folder)
    assert.throws(() => lockFolder(folder), { code: 'LOCKED' })
    lock.release()
    lock.release()
    lockFolder(folder).release()
    assert.deepEqual(await readdir(folder), ['cluster.lock'])
  })

  it('also works with the empty file of another program', async (context) => {
    const folder = await temporaryFolder(context)
    await writeFile(join(folder, 'cluster.lock'), '')
    lockFolder(folder).release()
  })

  it('reports the reason if the file cannot be locked', async (context) => {
    const folder = await temporaryFolder(context)
    assert.throws(() => lockFolder(join(folder, 'nowhere')), { code: 'LOCK_FAILED' })
    await writeFile(join(folder, 'cluster.lock'), 'the notes of somebody, long enough to be taken for a page')
    assert.throws(() => lockFolder(folder), /it contains other data/)
  })
})
