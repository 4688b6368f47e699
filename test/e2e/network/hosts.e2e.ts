/** The test bed itself. A layout proves nothing if its router lets everything through. */

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { after, before, describe, it } from 'node:test'
import { until } from '../support/daemon.ts'
import { Bed, type Host, skipWithoutFirewall } from '../support/hosts.ts'

/** Answers with the address of the client. */
const SERVER = `node -e "http.createServer((request, response) => response.end(request.socket.remoteAddress.replace('::ffff:', ''))).listen(8000, () => console.log('listening'))"`
const TIMED_OUT = /ended with 28/

describe('the test bed of hosts', { skip: await skipWithoutFirewall() }, () => {
  let bed: Bed
  let server: Host
  let inner: Host
  const seenAs = async (from: Host, target: string): Promise<string> => (await from.http(`http://${target}`)).body
  const isDropped = (from: Host, target: string): Promise<void> =>
    assert.rejects(from.http(`http://${target}`, ['--connect-timeout', '0.3']), TIMED_OUT)

  before(async () => {
    bed = await Bed.create()
    server = await bed.host('server', { internet: ['203.0.113.1/24', '2001:db8::1/64'] })
    const gateway = await bed.router('router', {
      outside: { internet: '203.0.113.2/24' },
      inside: { home: '192.168.0.1/24' },
      publish: { 18000: '192.168.0.2:8000' }
    })
    inner = await bed.host('inner', { home: '192.168.0.2/24' }, { gateway })
    await Promise.all([server, inner].map((host) => host.start(SERVER).logged('listening')))
  })
  after(() => bed.close())

  it('gives each host its name, its home folder and the programs', async () => {
    assert.equal(await inner.run('hostname; pwd'), `inner\n${inner.home}\n`)
    assert.match(await inner.run('quorate-ctl --version'), /\d+\.\d+\.\d+/)
  })

  it('lets connections out through a router, and in only through a published port', async () => {
    assert.equal(await seenAs(inner, 'server:8000'), '203.0.113.2')
    assert.equal(await seenAs(server, '203.0.113.2:18000'), '203.0.113.1')
    await isDropped(server, '203.0.113.2:8000')
    await isDropped(server, '192.168.0.2:8000')
  })

  it('has hosts with only IPv6', async () => {
    const host = await bed.host('six', { internet: '2001:db8::2/64' })
    assert.equal(await seenAs(host, '[2001:db8::1]:8000'), '2001:db8::2')
    await assert.rejects(seenAs(host, '203.0.113.1:8000'), /ended with 7/)
  })

  it('blocks a port for other hosts, and opens it again', async () => {
    await server.block(8000)
    await isDropped(inner, 'server:8000')
    assert.equal(await seenAs(server, '127.0.0.1:8000'), '127.0.0.1')
    await server.unblock(8000)
    assert.equal(await seenAs(inner, 'server:8000'), '203.0.113.2')
  })

  it('sends a signal to the command itself', async () => {
    const running = inner.start(`sh -c 'trap "exit 7" TERM; echo waiting; while :; do sleep 0.1; done'`)
    await running.logged('waiting')
    assert.equal(await running.stop(), 7)
  })

  it('leaves nothing behind if the test is killed', async () => {
    const script = `import { Bed } from '${import.meta.resolve('../support/hosts.ts')}'
      const bed = await Bed.create()
      await (await bed.host('a', { lan: '192.168.1.1/24' })).start('sh -c "echo up; sleep 600"').logged('up')
      console.log(bed.folder)`
    const test = spawn(process.execPath, ['--conditions=quorate-source', '--input-type=module', '-e', script])
    const folder = String(await once(test.stdout, 'data')).trim()
    assert.ok(existsSync(folder))
    test.kill('SIGKILL')
    // The folder is deleted after the process namespace has ended.
    await until('the folder is gone', () => !existsSync(folder))
  })
})
