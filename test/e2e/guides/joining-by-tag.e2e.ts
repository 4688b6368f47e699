/** Nodes that are given no address, as `docs/start/agents.md` describes them. Each host has its own stand-in for AWS on loopback. */

import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { describe, it } from 'node:test'
import { endpointsAt } from '../../../packages/service/test/cluster/members/lookup/fake-aws.ts'
import { eventually } from '../support/cluster-check.ts'
import { fourHosts, untilMembers } from '../support/guide-steps.ts'
import { Bed, type Host, skipWithoutHosts } from '../support/hosts.ts'
import { Section } from '../support/manual.ts'

const FAKE_AWS = new URL('../../../packages/service/test/cluster/members/lookup/fake-aws.ts', import.meta.url)
const AWS_PORT = 4566
/** Replaces the public bootstrap nodes. No node listens there. */
const NO_BOOTSTRAP_NODE = '/ip4/127.0.0.1/tcp/1/p2p/12D3KooWQuEk5Tca3uc9sd6kQEESD4CuK9vGBh6PecipVsd2KzsL'

async function startAws(host: Host, servers: readonly Host[]): Promise<void> {
  const instances = servers.map(({ address }) => ({ tags: { quorate: 'server' }, privateIp: address }))
  const script = `import { FakeAws } from '${FAKE_AWS.href}'
    const aws = await new FakeAws().listen(${AWS_PORT})
    aws.instances = ${JSON.stringify(instances)}
    console.log('listening')`
  await writeFile(host.file('aws.mjs'), script)
  Object.assign(host.env, endpointsAt(`http://127.0.0.1:${AWS_PORT}`))
  await host.start('node aws.mjs').logged('listening')
}

describe('nodes without addresses', { skip: skipWithoutHosts }, () => {
  it('form a cluster by a tag of AWS instances, and a client joins by a command', async (t) => {
    const hosts = await fourHosts(await Bed.of(t))
    const [one, two, three, four] = hosts
    const servers = [one, two, three]
    await Promise.all(servers.map((host) => startAws(host, servers)))
    const server = new Section('docs/start/agents.md', 'AWS').take('quorate-service agent')
    for (const host of servers) host.start(server)

    await four.ownFolder('/usr/local/bin')
    const script = `#!/bin/sh\n[ "$2" = 'west 1' ] && echo ${servers.map(({ address }) => address).join(' ')}\n`
    await four.run('cat > /usr/local/bin/list-servers && chmod +x /usr/local/bin/list-servers', { input: script })
    await Promise.all(servers.map((host) => host.daemon.ready()))
    await four.start(new Section('docs/start/agents.md', 'Other clouds').take('quorate-service agent')).ready()
    await untilMembers(four, { one: 'alive', two: 'alive', three: 'alive', four: 'alive' })

    const command = `exec=touch ${one.file('made')}`
    for (const option of ['', '--wan']) {
      const { code, stdout, stderr } = await one.attempt(`quorate-ctl join ${option} '${command}'`)
      assert.notEqual(code, 0)
      assert.match(stdout + stderr, /work only in --retry-join/)
    }
    const answer = await one.http(`http://localhost:8500/v1/agent/join/${encodeURIComponent(command)}`, ['-X', 'PUT'])
    assert.match(JSON.stringify(answer), /work only in --retry-join/)
    assert.equal(existsSync(one.file('made')), false)
    assert.doesNotMatch(hosts.map((host) => host.daemon.log).join(), /hidden/)
  })

  it('tell why a lookup fails, without its secrets', async (t) => {
    const [one] = await fourHosts(await Bed.of(t))
    await startAws(one, [])
    const aws = 'provider=aws tag_key=a tag_value=b,c access_key_id=KEY secret_access_key=hidden-wrong'
    const lookups = `-retry-join '${aws}' -retry-join-wan 'exec=false hidden'`
    one.start(`quorate-service agent -server -bootstrap-expect=3 -data-dir=data -log-level=debug ${lookups}`)
    await one.daemon.logged('tag_value=b,c …: EC2 answered with status 401 (AuthFailure)')
    await one.daemon.logged('exec=false …: the command ended with exit code 1')
    await eventually('doctor names both lookups', async () => {
      const { stdout } = await one.attempt('quorate-ctl doctor')
      assert.match(stdout, /cannot join through the lookup provider=aws .*not valid/)
      assert.match(stdout, /cannot join through the lookup exec=false/)
      assert.doesNotMatch(stdout, /hidden/)
    })
    const shown = await one.run('quorate-ctl --enc json info && curl -sf http://localhost:8500/v1/agent/self')
    assert.doesNotMatch(shown + one.daemon.log, /hidden/)
  })

  it('keep two clusters with one secret apart by the name of --auto-join', async (t) => {
    const [one, two, three, four] = await fourHosts(await Bed.of(t))
    const start = (host: Host, name: string) =>
      host.start(`quorate-service agent -server -bootstrap-expect=2 -data-dir=/var/lib/quorate --auto-join ${name}`, {
        env: { CLUSTER_AUTOJOINBOOTSTRAP: NO_BOOTSTRAP_NODE }
      })
    // With one name, these two would form a cluster.
    await Promise.all([start(one, 'blue'), start(two, 'green')].map((node) => node.logged('waiting for 1 more')))
    await Promise.all([start(three, 'blue').ready(), start(four, 'green').ready()])
    await untilMembers(one, { one: 'alive', three: 'alive' })
    await untilMembers(two, { two: 'alive', four: 'alive' })
  })
})
