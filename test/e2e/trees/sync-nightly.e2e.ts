/**
 * Mirrors a folder that is in use, as an owner without the superuser's rights. The requests pass a proxy that breaks
 * connections, and then an nginx that accepts 1 MB. The tests build on each other.
 */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import * as fs from 'node:fs'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { createClient } from '@quorate/client'
import { bootstrapCluster, cleanUp, type Daemon, defaultPrograms, freePort, run, until } from '../support/daemon.ts'
import { skipWithoutHosts } from '../support/hosts.ts'
import { startNginx, withoutNginx } from '../support/nginx.ts'

describe('a nightly sync', { skip: withoutNginx || skipWithoutHosts }, () => {
  const open = new AsyncDisposableStack()
  let [folder, proxy, token] = ['', '', '']
  let peer: Daemon
  /** Sees what the client sends, and may cut its connection, or let it die silently. */
  let onData: (data: Buffer) => 'cut' | 'silent' | undefined = () => undefined

  /** Runs a script in which `q` is `quorate-ctl`, and in which `src/disk` is a mount. */
  function sh(script: string) {
    const ctl = `setpriv --bounding-set=-all ${defaultPrograms.ctl.join(' ')} --host http://peer.invalid --proxy ${proxy}`
    const setUp = `cd ${folder}; mkdir -p disk src/disk; mount --bind disk src/disk; q() { ${ctl} "$@"; }`
    const env = { XDG_CACHE_HOME: join(folder, 'cache'), QUORATE_TOKEN: token }
    return run(['unshare', '-Urm', 'sh', '-ec'], [`${setUp}\n${script}`], { env, timeoutMs: 300_000 })
  }
  async function must(script: string, expected = 0): Promise<string> {
    const { code, stdout, stderr } = await sh(script)
    assert.equal(code, expected, `${script}\n${stdout}${stderr}`)
    return stdout + stderr
  }
  const SYNC = 'q sync -a --exclude-from rules src /m'
  const usage = async () => (await Array.fromAsync(peer.client.owners()))[0]!.bytes

  before(async () => {
    folder = open.use(fs.mkdtempDisposableSync(join(tmpdir(), 'quorate-nightly-'))).path
    peer = open.adopt(await bootstrapCluster(2), cleanUp)[1]!
    await peer.ctl('owner', 'create', 'ann', '--quota', '10MB')
    token = (await peer.client.tokenCreate({ role: 'pin', owner: 'ann' })).token
    const port = await freePort()
    open.defer(await startNginx(folder, `server { listen 127.0.0.1:${port}; location / { proxy_pass ${peer.api}; } }`))
    await until('nginx answers', () => fetch(`http://127.0.0.1:${port}/id`))
    const sockets = new Set<Socket>()
    const server = createServer((client) => {
      const nginx = connect(port, '127.0.0.1')
      for (const socket of [client, nginx]) sockets.add(socket.on('error', () => client.destroy()))
      nginx.pipe(client.on('close', () => nginx.destroy()))
      client.on('data', (data: Buffer) => {
        const fault = onData(data)
        if (fault === 'cut') client.resetAndDestroy()
        else if (fault === 'silent') nginx.unpipe(client.pause())
        else nginx.write(data)
      })
    })
    await once(open.use(server).listen(0, '127.0.0.1'), 'listening')
    open.defer(() => {
      for (const socket of sockets) socket.destroy()
    })
    proxy = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  })
  after(() => open.disposeAsync())

  it('stores a messy folder, although one connection is cut and one dies', async () => {
    await must(`
      mkdir -p src/.git src/cache src/lost+found src/locked; chmod 0 src/lost+found; mkfifo src/pipe
      for name in .env cache/a debug.log keep.log locked/a private run.sh old late vanishing disk/a; do echo one > src/$name; done
      echo secret > src/.env; echo '*' > src/.gitignore; chmod 755 src/run.sh; ln -s run.sh src/link
      touch -d @-86400.5 src/old; touch -d @13000000000 src/late
      head -c 8000000 /dev/urandom > src/large; truncate -s 20M src/sparse`)
    await once(open.use(createServer()).listen(join(folder, 'src/.git/socket')), 'listening')
    fs.writeFileSync(join(folder, 'rules'), '\ufeffcache/\r\n# logs\r\n*.log\r\n!keep.log\r\n', 'utf16le')
    assert.match(await must('q sync --dry-run --raw-leaves src /m'), /such as run.sh are executable or private/)
    const faults: ('cut' | 'silent')[] = ['cut', 'silent']
    onData = (data) => (data.includes('/sync/part') ? faults.shift() : undefined)
    const said = await must(SYNC)
    assert.match(said, /Trying again\n[\s\S]*has not answered for 40 seconds. Trying again/)
    assert.match(said, /Files: 13 added, 0 changed, 0 deleted. Previous CID: none/)
    assert.match(said, /skipped sockets, pipes and devices: .git\/socket, pipe/)
    assert.doesNotMatch(said, /lost\+found|secrets|Add -a/)

    await must(
      'q get /m -o copy; diff -r -x lost+found -x pipe -x socket -x cache -x debug.log src copy; test ! -e copy/cache'
    )
    const { files } = createClient({ baseUrl: peer.api, token })
    await fs.promises.writeFile(join(folder, 'm.tar'), files.read('/m', { format: 'tar' }))
    await must('mkdir tar; tar -C tar -xf m.tar --strip-components 1 --no-same-owner')
    const stats = await Array.fromAsync(['src', 'copy', 'tar'], (top) =>
      must(`cd ${top}; stat -c '%a %Y' old late run.sh`)
    )
    assert.deepEqual(stats, [stats[0], stats[0], stats[0]])
    assert.ok(fs.statSync(join(folder, 'copy/sparse')).blocks < 100)
  })

  it('replaces most of the quota, and gets no more than the quota', async () => {
    const sinceMs = performance.now()
    await must(`head -c 8000000 /dev/urandom > src/large; ${SYNC} --limit-rate 4MB; q cat /m/large | cmp - src/large`)
    assert.ok(performance.now() - sinceMs > 1800)
    const bytes = await usage()
    for (const size of [4e6, 12e6]) {
      assert.match(await must(`head -c ${size} /dev/urandom > src/more; ${SYNC}`, 2), /quota is used up/)
      assert.equal(await usage(), bytes)
    }
    assert.match(await must(`rm src/more src/large; ${SYNC}`), /1 deleted(?![\s\S]*keeps no history)/)
    assert.match(await must('q files removed; q files purge /'), /^\/m\/large \|/m)
  })

  it('keeps what has vanished or cannot be read, and guards against accidents', async () => {
    await peer.client.files.keep(86_400_000, { owner: 'ann' })
    await must(SYNC)
    const at = new Date().toJSON()
    assert.match(await must(`umount src/disk; ${SYNC}`, 1), /a mount of the last run is now empty or missing: disk\//)
    assert.match(await must(`umount src/disk; echo > src/disk/stray; ${SYNC}`, 1), /now empty or missing: disk\//)
    const onDisk = 'mkdir -p src/disk/in; echo > src/disk/in/a; q sync src/disk/in /in'
    assert.match(await must(`${onDisk}; umount src/disk; ${onDisk}`, 1), /now empty or missing: \/.*src\/disk\./)
    await must(`umount src/disk; ${onDisk} --allow-empty; ${onDisk}; rm -r disk/in src/disk/*`)
    assert.match(await must(`rm src/.env src/old; ${SYNC} --max-delete 1`, 1), /would delete 2 files/)
    onData = (data) => void (data.includes('/sync/open') && fs.rmSync(join(folder, 'src/vanishing'), { force: true }))
    const said = await must(
      `for name in private vanishing run.sh keep.log; do echo two > src/$name; done; chmod 0 src/private src/locked
       trap 'chmod 700 src/locked src/lost+found' EXIT; ${SYNC} --ignore keep.log`,
      4
    )
    assert.match(said, /0 added, 1 changed, 2 deleted[\s\S]*stays: vanishing[\s\S]*2 paths could not be read/)
    assert.equal(
      await must('for name in private vanishing locked/a keep.log run.sh; do q cat /m/$name; done'),
      'one\none\none\none\ntwo\n'
    )
    assert.match(await must(`q cat --at ${at} /m/.env; q files removed`), /^secret\n[\s\S]*^\/m\/old \|/m)
    assert.match(await must('q files purge /m/.env; q files restore /m/old'), /^1 removed file purged/)
    assert.doesNotMatch(await must(`q ls --at ${at} /m | grep -B9 run.sh`), /\.env/)
    for (const command of ['add -r', 'publish --name www']) assert.match(await must(`q ${command} src`, 1), /pipe/)
  })

  it('publishes a site that takes most of the quota, and replaces it', async () => {
    const bytes = await usage()
    await must('mkdir site; mkfifo site/pipe; q name create www')
    for (const _ of [1, 2]) {
      fs.writeFileSync(join(folder, 'site/video'), randomBytes(7e6))
      await must('q publish --name www --keep 1 --exclude /pipe site; q cat www/video | cmp - site/video')
    }
    fs.writeFileSync(join(folder, 'site/video'), randomBytes(7e6))
    assert.match(await must('q publish --name www --keep 2 --exclude pipe site', 2), /quota is used up/)
    assert.equal(Math.round(((await usage()) - bytes) / 1e5), 70)

    await peer.client.names.create('blog')
    token = (await peer.client.tokenCreate({ role: 'pin', names: ['blog'] })).token
    const { stdout } = await peer.ctl(
      'add',
      '-rQ',
      '--only-hash',
      '--cid-version=1',
      '--ignore=pipe',
      join(folder, 'site')
    )
    assert.equal(await must('q publish -q --name blog --exclude pipe site 2> /dev/null'), stdout)
    assert.doesNotMatch((await peer.ctl('pin', 'ls')).stdout, /upload/)
  })
})
