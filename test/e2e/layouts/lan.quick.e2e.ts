/** One local network: the three machines of the README, word for word. `../install/readme.scaled.e2e.ts` runs its other commands. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { checkCluster, eventually } from '../support/cluster-check.ts'
import { Bed, type Host, skipWithoutHosts } from '../support/hosts.ts'
import { INVITATION, Section } from '../support/manual.ts'

describe('the three machines of the README', { skip: skipWithoutHosts }, () => {
  const readme = new Section('README.md', 'Three machines in five minutes')
  let bed: Bed
  let hosts: [Host, Host, Host]

  before(async () => {
    bed = await Bed.create()
    const machine = (at: number): Promise<Host> => bed.host(`machine${at + 1}`, { lan: `192.168.1.${10 + at}/24` })
    hosts = await Promise.all([machine(0), machine(1), machine(2)])
  })
  after(() => bed.close())

  it('form a cluster by invitations', async () => {
    const [first, ...others] = hosts
    await first.run(readme.take('quorate-service init'))
    await first.start(readme.take('quorate-service daemon')).ready()
    assert.match(first.daemon.log, /listening .*swarm=\["\/ip4\/192\.168\.1\.10\/tcp\/9096\/p2p\//)

    const invite = readme.take('quorate-ctl peers invite')
    const join = readme.take('quorate-service join')
    for (const host of others) {
      const [invitation = ''] = INVITATION.exec(await first.run(invite)) ?? []
      await host.start(join.replace(INVITATION, invitation)).ready()
    }

    const list = readme.take('quorate-ctl peers ls')
    await eventually('all peers see each other', async () => {
      const peers = await others[0].run(list)
      for (const { name, address } of hosts) {
        const addresses = `  > Addresses:\n    - /ip4/${address}/tcp/9096/.*\n  > IPFS: .*\n    - /ip4/${address}/tcp/4001/`
        assert.match(peers, new RegExp(`\\| ${name} \\| Sees 2 other peers\n${addresses}`))
      }
    })
  })

  it('read on the third one what was added on the first', async () => {
    const [first, , third] = hosts
    await first.run(readme.take('echo'))
    readme.assertShows(await first.run(readme.take('quorate-ctl add')))
    const status = readme.take('quorate-ctl status')
    await eventually('all three have the file', async () => {
      assert.equal((await first.run(status)).match(/: PINNED/g)?.length, 3)
    })
    assert.equal(await third.run(readme.take('curl')), 'Hello, three machines.\n')
    assert.deepEqual(readme.left, [], 'every command has run')
  })

  it('know each other, and store the files of each other', () => checkCluster(hosts))
})
