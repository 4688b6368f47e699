/** What somebody can do who has no valid credentials, a token that was revoked, or an invitation that others use too. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtemp, readFile } from 'node:fs/promises'
import { request } from 'node:http'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { createClient } from '@quorate/client'
import { cleanUp, Daemon, freePort, initPeers, run, until } from '../e2e/support/daemon.ts'
import { invitedSettings } from '../e2e/support/invited.ts'

describe('a cluster with access tokens', () => {
  const daemons: Daemon[] = []
  let first: Daemon
  let second: Daemon
  let secondFolder: string
  let invitation: string
  let admin: string
  const clientOf = ({ api }: Daemon, token: string) => createClient({ baseUrl: api, token, timeoutMs: 30_000 })

  before(async () => {
    ;[first] = (await initPeers(1, {
      env: {
        CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: 'ada:secret',
        CLUSTER_CONSUL_ANONYMOUSROLE: 'none',
        CLUSTER_CONSUL_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${await freePort()}`
      }
    })) as [Daemon]
    daemons.push(first)
    await first.start().ready()
    const created = await first.ctl('--basic-auth', 'ada:secret', '--force-http', 'token', 'create', '--role', 'admin')
    assert.equal(created.code, 0, created.stderr)
    admin = created.stdout.trim()
    const invited = await first.ctl('--token', admin, '--enc', 'json', 'peers', 'invite')
    assert.equal(invited.code, 0, invited.stderr)
    invitation = JSON.parse(invited.stdout).token
  })
  after(async () => await cleanUp(daemons))

  it('lets an invited machine join while others send garbage to the same port', async () => {
    const flood = Array.from({ length: 200 }, (_, at) => {
      const socket = connect(first.swarmPort, first.host)
      socket.on('error', () => undefined)
      socket.write(Buffer.concat([Buffer.from('QRTJ'), Buffer.alloc(at, at)]))
      return socket
    })
    secondFolder = join(await mkdtemp(join(tmpdir(), 'quorate-e2e-')), 'peer')
    const { env, ports } = await invitedSettings({ CLUSTER_RESTAPI_ANONYMOUSROLE: 'none' })
    try {
      second = await Daemon.join('invited', secondFolder, invitation, env, ports)
      daemons.push(second)
      await second.ready()
    } finally {
      for (const socket of flood) socket.destroy()
    }
    assert.equal((await clientOf(first, admin).id()).clusterPeers.length, 2)
    const secretOf = async (folder: string) =>
      JSON.parse(await readFile(join(folder, 'service.json'), 'utf8')).cluster.secret
    assert.equal(await secretOf(secondFolder), await secretOf(first.folder))
  })

  it('refuses a second machine with the same invitation, and writes no configuration there', async () => {
    const folder = join(await mkdtemp(join(tmpdir(), 'quorate-e2e-')), 'thief')
    const { code, stderr } = await run(first.programs.service, ['--config', folder, 'join', invitation])
    assert.equal(code, 1)
    assert.match(stderr, new RegExp(`the invitation was already used, by peer ${second.id}`))
    await assert.rejects(readFile(join(folder, 'service.json')), { code: 'ENOENT' })
    assert.match(first.log, /refused a machine: another one has used its invitation/)
  })

  it('refuses a revoked token on every peer', async () => {
    const { token, id } = await clientOf(first, admin).tokenCreate({ role: 'read' })
    await until('the other peer accepts the token', async () => (await clientOf(second, token).id()).id === second.id)
    await clientOf(second, admin).tokenRevoke(id)
    for (const daemon of [first, second])
      await until('the token is refused', () =>
        clientOf(daemon, token)
          .id()
          .then(
            () => false,
            (error: { code?: string }) => error.code === 'unauthorized'
          )
      )
  })

  it('answers others while somebody guesses tokens and passwords', async () => {
    const guess = async (authorization: string): Promise<number> => {
      const sent = request(`${first.api}/id`, { headers: { Authorization: authorization } })
      sent.end()
      const [response] = await once(sent, 'response')
      response.resume()
      return response.statusCode
    }
    const statuses = new Set<number>()
    for (let round = 0; round < 20; round++) {
      const guesses = Array.from({ length: 50 }, (_, at) =>
        at % 2 === 0
          ? guess(`Bearer ${admin.slice(0, -6)}${String(round * 50 + at).padStart(6, '0')}`)
          : guess(`Basic ${Buffer.from(`ada:${round}-${at}`).toString('base64')}`)
      )
      for (const status of await Promise.all(guesses)) statuses.add(status)
    }
    assert.deepEqual([...statuses], [401])
    assert.equal((await clientOf(first, admin).id()).id, first.id)
  })

  it('checks the header of the clients of Consul', async () => {
    const document = JSON.parse(await readFile(join(first.folder, 'service.json'), 'utf8'))
    const port = String(document.api.consul.http_listen_multiaddress).split('/').at(-1)
    const url = `http://127.0.0.1:${port}/v1/catalog/nodes`
    assert.equal((await fetch(url)).status, 401)
    assert.equal((await fetch(url, { headers: { 'X-Consul-Token': admin } })).status, 200)
    assert.equal((await fetch(url, { headers: { 'X-Consul-Token': `${admin}x` } })).status, 401)
  })
})
