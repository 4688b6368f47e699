/** Two datacenters, each with a server and a client, as `config/two-datacenters/run.sh` starts them. */

import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { Resolver } from 'node:dns/promises'
import { once } from 'node:events'
import { after, before, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { defaultPrograms, type Finished, run, until, withBuiltPrograms } from '../support/daemon.ts'

const cid = 'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy'
const START_MS = 300_000

// Another run of the same test on this machine uses other addresses.
const network = `127.${100 + (process.pid % 100)}.${Math.floor(process.pid / 100) % 256}`
const [server1, client1, server2, client2] = [11, 19, 21, 29].map((host) => `${network}.${host}`) as [
  string,
  string,
  string,
  string
]

const ctl = (host: string, ...words: string[]): Promise<Finished> =>
  run(defaultPrograms.ctl, ['--host', `/ip4/${host}/tcp/9094`, ...words])

const consul = async (host: string, path: string): Promise<{ status: number; body: string }> => {
  const answer = await fetch(`http://${host}:8500/v1/${path}`)
  return { status: answer.status, body: await answer.text() }
}

describe('two datacenters', () => {
  let script: ChildProcess
  let output = ''

  before(async () => {
    script = spawn('sh', [fileURLToPath(new URL('../../../config/two-datacenters/run.sh', import.meta.url))], {
      env: {
        ...process.env,
        ...withBuiltPrograms,
        QUORATE_DATACENTERS_NETWORK: network,
        // The script finds Node itself.
        PATH: '/usr/bin:/bin'
      },
      stdio: ['ignore', 'pipe', 'pipe']
    })
    for (const stream of [script.stdout, script.stderr])
      stream?.setEncoding('utf8').on('data', (text: string) => {
        output += text
      })
    await until('both run', () => output.includes('Both datacenters run') || script.exitCode !== null, START_MS)
    assert.equal(script.exitCode, null, output)
  })
  after(async () => {
    if (script.exitCode !== null) return
    const ended = once(script, 'exit')
    script.kill('SIGINT')
    await ended
  })

  it('know each other after one join, and only servers are in the wide-area pool', async () => {
    assert.match(output, /Successfully joined cluster by contacting 1 nodes\./)
    assert.match(output, /dc1-server1\.dc1 .* alive +server .* dc1\n *dc2-server1\.dc2 .* alive +server .* dc2/)
    assert.doesNotMatch((await ctl(server1, 'members')).stdout, /dc2/)
    assert.equal((await ctl(client1, 'members', '--wan')).code, 2)
    const { code, stderr } = await ctl(client1, 'join', '--wan', server2)
    assert.notEqual(code, 0)
    assert.match(stderr, /Must be a server to join WAN cluster/)
    const reached = await ctl(server1, 'health', 'reachability')
    assert.match(reached.stdout, /^dc2-server1\.dc2 .*:9196 +yes +\d+ ms$/m)
  })

  it('pin and read in each other, also through clients', async () => {
    assert.equal((await ctl(client1, '--dc', 'dc2', 'pin', 'add', '--name', 'from-afar', cid)).code, 0)
    assert.match((await ctl(server2, 'pin', 'ls')).stdout, /from-afar/)
    assert.match((await ctl(server1, '--dc', 'dc2', 'pin', 'ls')).stdout, /from-afar/)
    assert.doesNotMatch((await ctl(server1, 'pin', 'ls')).stdout, /from-afar/)
    const unknown = await ctl(client1, '--dc', 'nowhere', 'pin', 'ls')
    assert.match(unknown.stdout + unknown.stderr, /there is no datacenter 'nowhere'\. Known: dc1, dc2/)
  })

  it('pin content that only the other one has', async () => {
    const body = new FormData()
    body.append('file', new Blob([network]), 'file')
    const added = await fetch(`http://${client1}:9094/add?cid-version=1`, { method: 'POST', body })
    const { cid: content } = (await added.json()) as { cid: string }
    const pinned = await ctl(client1, '--dc', 'dc2', 'pin', 'add', '--wait', '--wait-timeout', '60s', content)
    assert.equal(pinned.code, 0, pinned.stdout + pinned.stderr)
  })

  it("find each other's nodes through Consul's API and DNS", async () => {
    for (const [host, names] of [
      [server1, ['dc1', 'dc2']],
      [client2, ['dc2', 'dc1']]
    ] as const) {
      assert.deepEqual(JSON.parse((await consul(host, 'catalog/datacenters')).body), names)
      const { body } = await consul(host, 'catalog/nodes?dc=dc2')
      const nodes = (JSON.parse(body) as { Node: string }[]).map(({ Node }) => Node)
      assert.deepEqual(nodes, ['dc2-client', 'dc2-server1'])
    }
    for (const host of [server1, client1])
      assert.deepEqual(await consul(host, 'catalog/nodes?dc=x'), { status: 500, body: 'No path to datacenter' })
    const resolver = new Resolver()
    resolver.setServers([`${client1}:8600`])
    assert.deepEqual(await resolver.resolve4('dc2-client.node.dc2.quorate'), [client2])
  })

  it('go on alone when the other one is gone, and say so', async () => {
    const pid = Number(/dc2-server1 .*process (\d+)/.exec(output)?.[1])
    process.kill(pid, 'SIGKILL')
    const startMs = performance.now()
    const far = await ctl(client1, '--dc', 'dc2', 'pin', 'ls')
    assert.notEqual(far.code, 0)
    assert.match(far.stdout + far.stderr, /datacenter 'dc2'/)
    assert.ok(performance.now() - startMs < 30_000, 'the failure came late')
    assert.equal((await ctl(client1, 'pin', 'add', cid)).code, 0)
    for (const host of [server1, client1])
      await until('Consul says so', async () => {
        const { status, body } = await consul(host, 'catalog/nodes?dc=dc2')
        return status === 500 && body === 'Remote DC has no server currently reachable'
      })
  })
})
