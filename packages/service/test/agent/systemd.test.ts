import assert from 'node:assert/strict'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { temporaryFolder } from '../../../config/test/temporary-folder.ts'
import { notifySystemd } from '../../src/agent/process/systemd.ts'

describe('the messages to systemd', { timeout: 20_000 }, () => {
  it('are not sent without its socket', () => {
    assert.equal(notifySystemd({}, assert.fail, { warn: () => assert.fail('a warning') }), undefined)
  })

  it('say in one line what the peer waits for, and READY only when it is', async (context) => {
    const folder = await temporaryFolder(context)
    const sent = join(folder, 'sent')
    await writeFile(sent, '')
    await writeFile(join(folder, 'systemd-notify'), `#!/bin/sh\necho "$NOTIFY_SOCKET $*" >> '${sent}'\n`, {
      mode: 0o755
    })
    const linesOnce = async (count: number): Promise<string[]> => {
      for (; ; await delay(10, undefined, { signal: context.signal })) {
        const lines = (await readFile(sent, 'utf8')).split('\n').slice(0, -1)
        if (lines.length >= count) return lines
      }
    }
    const env = { NOTIFY_SOCKET: 'socket', PATH: folder }
    let problem: string | undefined = 'waiting for one\nREADY=1'
    await using systemd = notifySystemd(env, () => problem, { warn: () => assert.fail('a warning') })
    assert.deepEqual(env, { PATH: folder })
    await linesOnce(1)
    problem = undefined
    systemd?.ready()
    assert.deepEqual(await linesOnce(2), ['socket --status=waiting for one READY=1', 'socket --ready --status=ready'])
  })

  it('cause a warning if systemd-notify is missing', async (context) => {
    const { promise, resolve } = Promise.withResolvers<unknown>()
    const env = { NOTIFY_SOCKET: 'socket', PATH: await temporaryFolder(context) }
    await using _systemd = notifySystemd(env, () => undefined, { warn: resolve })
    assert.match(String(await promise), /cannot notify systemd.*systemd-notify/)
  })
})
