/** Who is an admin without credentials, tested with the REST API and with real accounts. */

import assert from 'node:assert/strict'
import { execFile, execFileSync, spawn } from 'node:child_process'
import { on, once } from 'node:events'
import { chmod, mkdtempDisposable, readdir, readFile, stat, writeFile } from 'node:fs/promises'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { networkInterfaces, tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { describe, it } from 'node:test'
import { promisify } from 'node:util'
import { createClient } from '@quorate/client'
import { run } from '../../ctl/test/harness.ts'
import { ApiServer, peerA } from '../../service/test/api/rest/api-server.ts'
import { memoryTokens } from '../../service/test/api/rest/memory-tokens.ts'
import type { GuardedSection } from '../src/authenticate.ts'
import { ownerOf, ownersIn } from '../src/local/socket-owner.ts'

const NOBODY = 65_534
const start = (config: Partial<GuardedSection> = {}, tokens = memoryTokens()): Promise<ApiServer> =>
  ApiServer.start({}, config, undefined, undefined, tokens)

/** Returns the status and then the body. */
async function curl(uid: number, ...words: string[]): Promise<string> {
  const all = ['-q', '-sg', '--noproxy', '*', '-w', '\n%{http_code}', ...words]
  const { stdout } = await promisify(execFile)('curl', all, { uid, gid: uid, cwd: '/' })
  return `${stdout.slice(-3)} ${stdout.slice(0, -4)}`
}

describe('another account', { skip: process.getuid?.() !== 0 && 'only root can run a program as nobody' }, () => {
  it('gets only health, and is told what to do', async () => {
    const tokens = memoryTokens()
    await using server = await start({ adminGroup: 'no-such-group' }, tokens)
    const { baseUrl } = server
    const advice = /^401 .*user ID 65534 is not an admin.*groupadd --system no-such-group.*usermod -aG no-such-group/s
    for (const path of ['/id', '/files/read?path=/a', '/ui/']) assert.match(await curl(NOBODY, baseUrl + path), advice)
    assert.match(await curl(NOBODY, `${baseUrl}/tokens`, '--json', '{"role":"admin"}'), advice)
    assert.deepEqual(server.calls, [])
    assert.match(await curl(NOBODY, `${baseUrl}/health`), /^204/)
    const { token } = await tokens.create({ name: 'a', role: 'read', expireAtMs: undefined })
    assert.match(await curl(NOBODY, `${baseUrl}/id`, '--oauth2-bearer', token), /^200/)
    assert.match(await curl(0, `${baseUrl}/tokens`), /^20[04]/)
  })

  it('is an admin as a member of the group, or has the role that anonymous_role names', async () => {
    const adminGroup = execFileSync('id', ['-gn', 'nobody'], { encoding: 'utf8' }).trim()
    const cases = [
      [{ adminGroup }, /^20[04]/],
      [{ adminGroup: 'root' }, /^401/],
      [{ adminGroup, anonymousAccess: () => 'closed' as const }, /^401/],
      [{ adminGroup, basicAuthCredentials: { a: 'b' } }, /^401/],
      [{ anonymousRole: 'admin' }, /^20[04]/],
      [{ anonymousRole: 'read' }, /^403/]
    ] as const
    for (const [config, status] of cases) {
      await using server = await start(config)
      assert.match(await curl(NOBODY, `${server.baseUrl}/tokens`), status, JSON.stringify(config))
    }
  })

  it('is admitted on a connection that was refused, once the group lists it', async (t) => {
    await using folder = await mkdtempDisposable(join(tmpdir(), 'quorate-getent-'))
    const listMembers = (members: string): Promise<void> => {
      const script = `[ $1 = group ] && echo late:x:64999:${members} || echo joiner:x:${NOBODY}:1::/:/bin/false`
      return writeFile(join(folder.path, 'getent'), `#!/bin/sh\n${script}\n`, { mode: 0o755 })
    }
    await listMembers('')
    const { PATH } = process.env
    process.env.PATH = `${folder.path}:${PATH}`
    t.after(() => Object.assign(process.env, { PATH }))
    await using server = await start({ adminGroup: 'late' })
    const relay = `process.stdin.pipe(net.connect(${server.port}, '127.0.0.1')).pipe(process.stdout)`
    using caller = spawn(process.execPath, ['-e', `process.setuid(${NOBODY}); ${relay}`], { cwd: '/' })
    const answers = on(createInterface(caller.stdout), 'line', { close: ['close'] })
    const status = async (): Promise<string | undefined> => {
      caller.stdin.write('GET /id HTTP/1.1\r\nHost: localhost\r\n\r\n')
      for (let line = await answers.next(); !line.done; line = await answers.next()) {
        const [, code] = /HTTP\/1\.1 (\d+)/.exec(line.value[0]) ?? []
        if (code !== undefined) return code
      }
      return undefined
    }
    assert.equal(await status(), '401')
    await listMembers('joiner')
    // The members of a group are kept for ten seconds, unless /etc/group changes.
    const now = performance.now.bind(performance)
    t.mock.method(performance, 'now', () => now() + 10_000)
    assert.equal(await status(), '200')
  })

  it('is told from root at every kind of loopback address', async () => {
    const hasIpv6 = Object.values(networkInterfaces()).some((list) => list?.some(({ address }) => address === '::1'))
    const inIpv6 = { '/ip6/::1': ['[::1]'], '/ip6/::ffff:127.0.0.1': ['127.0.0.1', '[::ffff:127.0.0.1]'] }
    const places = {
      '/ip4/127.0.0.2': ['127.0.0.2', ...(hasIpv6 ? ['[::ffff:127.0.0.2]'] : [])],
      ...(hasIpv6 && inIpv6)
    }
    for (const [address, hosts] of Object.entries(places)) {
      await using server = await start({ httpListenMultiaddress: [`${address}/tcp/0`] })
      for (const url of hosts.map((host) => `http://${host}:${server.port}/id`)) {
        assert.match(await curl(0, url), /^200/, url)
        assert.match(await curl(NOBODY, url), /^401.*65534/, url)
      }
    }
  })
})

it('takes no owner from a socket that its process has closed', async () => {
  const row = (state: string, uid: number, inode: number): string =>
    `   1: 0100007F:A000 0100007F:2386 ${state} 00000000:00000000 03:00001770 00000000 ${uid}        0 ${inode} 3 0\n`
  const rows = row('05', 0, 0) + row('06', 0, 0) + row('01', 0, 0) + row('04', 0, 7) + row('01', 1000, 7)
  assert.deepEqual([...ownersIn(rows)], [['0100007F:A000 0100007F:2386', 1000]])

  await using server = createServer({ allowHalfOpen: true, pauseOnConnect: true })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  const open = async (localPort = 0): Promise<[Socket, Socket]> => {
    const caller = connect({ port, host: '127.0.0.1', localPort })
    const [[accepted]] = await Promise.all([once(server, 'connection'), once(caller, 'connect')])
    assert.equal(await ownerOf(accepted), process.geteuid!())
    return [caller, accepted]
  }
  const [closed, ofClosed] = await open()
  await once(closed.destroy(), 'close')
  const [reset, ofReset] = await open()
  const { localPort } = reset
  await once(reset.resetAndDestroy(), 'close')
  // The next connection has the same addresses and ports as the one that was reset.
  const next = await open(localPort)
  const owners = await Promise.all([ownerOf(ofClosed), ownerOf(ofReset)])
  for (const socket of [ofClosed, ofReset, ...next]) socket.destroy()
  assert.deepEqual(owners, [undefined, undefined])
})

it('takes no forwarded request for a local one, even on a connection that was local before', async () => {
  await using server = await start()
  const ask = (headers: Record<string, string>) => fetch(`${server.baseUrl}/id`, { headers })
  for (const name of ['Forwarded', 'Via', 'X-Real-IP', 'X-Forwarded-For', 'X-Forwarded-Host', 'X-Forwarded-Proto']) {
    assert.match(await (await ask({})).text(), new RegExp(peerA))
    assert.match(await (await ask({ [name]: '127.0.0.1' })).text(), /through a proxy.*needs an access token/, name)
  }
  await using behindProxy = await start({ trustedProxies: ['127.0.0.1'] })
  assert.equal((await behindProxy.ask('GET', '/id')).status, 401)
})

it('needs a token at a Unix socket that every account can open', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'quorate-local-'))
  const file = join(folder.path, 'api.sock')
  await using _server = await start({ httpListenMultiaddress: [`/unix${file}`] })
  await chmod(file, 0o777)
  await assert.rejects(createClient({ multiaddr: `/unix${file}` }).id(), /accounts that are not admins can open/)
})

it('uses a token file on other systems, which quorate-ctl finds', async (t) => {
  await using home = await mkdtempDisposable(join(tmpdir(), 'quorate-home-'))
  const env = { HOME: home.path }
  const mocks = [t.mock.property(process, 'platform', 'darwin'), t.mock.property(process, 'env', env)]
  const folder = join(home.path, '.quorate-tokens')
  {
    let isClosed = false
    await using server = await start({ anonymousAccess: () => (isClosed ? 'closed' : 'open') })
    for (const { mock } of mocks) mock.restore()
    const file = join(folder, `127.0.0.1-${server.port}`)
    assert.equal((await stat(file)).mode & 0o777, 0o600)
    const ctl = (HOME: string) => run(undefined, ['--host', server.baseUrl, 'token', 'ls'], { env: { HOME } })
    assert.equal((await ctl(home.path)).code, 0)
    assert.match((await ctl(folder)).out, /401.*\.quorate-tokens/s)
    const statusWith = async (token: string): Promise<number> =>
      (await server.ask('GET', '/id', { headers: { Authorization: `Bearer ${token}` } })).status
    const token = await readFile(file, 'utf8')
    assert.deepEqual([await statusWith(token), await statusWith(`${token}0`)], [200, 401])
    isClosed = true
    assert.equal(await statusWith(token), 401)
  }
  assert.deepEqual(await readdir(folder), [])
})
