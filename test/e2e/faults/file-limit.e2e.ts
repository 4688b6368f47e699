/** A peer is started with too few file descriptors, so that each of its stores meets the limit in turn. */

import assert from 'node:assert/strict'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { readContent } from '../support/content.ts'
import { Daemon, defaultPrograms, freePort, READY, until } from '../support/daemon.ts'

const SERVICES = '{"services":[],"checks":[]}'
/** Node itself needs about as many. */
const FIRST_LIMIT = 24
const LAST_LIMIT = 160
const STEP = Number(process.env.QUORATE_FILE_LIMIT_STEP ?? 8)

const service = ['sh', '-c', '[ -z "$LIMIT" ] || ulimit -n "$LIMIT"; exec "$@"', 'sh', ...defaultPrograms.service]

describe('a peer with too few file descriptors', () => {
  it('keeps enough of them for itself while more visitors than its limit hold connections to each port', async (t) => {
    const [gateway, ipfs] = [await freePort(), await freePort()]
    const env = {
      CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${gateway}`,
      CLUSTER_EMBEDDED_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${ipfs}`
    }
    const peer = await Daemon.init({ name: 'peer', env, programs: { service, ctl: defaultPrograms.ctl } })
    const sockets: Socket[] = []
    t.after(async () => {
      for (const socket of sockets) socket.destroy()
      await peer.remove()
    })
    await peer.start([], { LIMIT: '1024' }).ready()
    for (const port of [gateway, ipfs, Number(/\/tcp\/(\d+)/.exec(peer.address)![1])])
      for (let count = 0; count < 1100; count++) {
        const socket = connect(port, '127.0.0.1').on('error', () => {})
        sockets.push(socket)
        await new Promise((resolve) => socket.once('connect', resolve).once('close', resolve))
      }
    await until('it refuses visitors', () => /too many connections to the gateway.*ulimit/.test(peer.log))
    assert.ok((await readdir(`/proc/${peer.pid}/fd`)).length < 900)
    const { cid } = (await Array.fromAsync(peer.client.add([{ path: 'file', content: Buffer.from('content') }])))[0]!
    assert.equal(`${await readContent(peer, cid!)}`, 'content')
    assert.doesNotMatch(peer.log, /EMFILE|uv_interface_addresses/)
  })

  it('names the cause, and moves no file', async (t) => {
    const peer = await Daemon.init({ name: 'peer', programs: { service, ctl: defaultPrograms.ctl } })
    t.after(() => peer.remove())
    await writeFile(join(peer.folder, 'services.json'), SERVICES)
    await peer.start().ready()
    const file = join(peer.folder, 'upload')
    await writeFile(file, 'content')
    const cid = (await peer.ctl('add', '--quieter', '--wait', file)).stdout.trim()
    // The changes are only in the logs of the databases then.
    await peer.stop('SIGKILL')

    let refusals = 0
    for (let limit = FIRST_LIMIT; ; limit += STEP) {
      assert.ok(limit <= LAST_LIMIT, peer.log)
      peer.start([], { LIMIT: `${limit}` })
      await until('it is ready or has ended', () => peer.pid === undefined || peer.log.includes(READY))
      await peer.stop('SIGKILL')
      assert.doesNotMatch(peer.log, /damaged|backup|rejoin/, `with ${limit}`)
      if (peer.log.includes(READY) && !/too many open files|EMFILE/i.test(peer.log)) break
      await until(
        `it names the cause with ${limit}: ${peer.log}`,
        () => /too many open files|EMFILE/i.test(peer.log),
        5000
      )
      refusals++
    }
    assert.ok(refusals > 0)

    await peer.start().ready()
    assert.doesNotMatch(peer.log, /damaged|differ/)
    assert.equal(`${await readContent(peer, cid)}`, 'content')
    assert.match((await peer.ctl('status', cid)).stdout, /PINNED/)
    assert.equal(await readFile(join(peer.folder, 'services.json'), 'utf8'), SERVICES)
    const names = await readdir(peer.folder, { recursive: true })
    assert.deepEqual(
      names.filter((name) => /damaged|\.old|lost/.test(name) && !name.endsWith('LOG.old')),
      []
    )
  })
})
