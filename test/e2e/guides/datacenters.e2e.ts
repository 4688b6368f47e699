/**
 * Consul's guide for several datacenters, as `docs/operate/datacenters.md` gives it: three servers and a client in each of two datacenters, which are 80 ms from each
 * other and mirror each other. Then the link is cut, and one datacenter is killed.
 */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { addText, checkDatacenters, eventually, members } from '../support/cluster-check.ts'
import { inlineCid } from '../support/content.ts'
import { secret } from '../support/daemon.ts'
import { joined, linesWith, pinsOf, untilMembers } from '../support/guide-steps.ts'
import { Bed, type Host, type SlowLink, skipWithoutSlowLinks } from '../support/hosts.ts'
import { Section } from '../support/manual.ts'

const PAGE = 'docs/operate/datacenters.md'
const API = 'http://localhost:9094'

/** Three servers and a client. */
type Datacenter = [Host, Host, Host, Host]

const alive = (names: readonly string[]): Record<string, string> =>
  Object.fromEntries(names.map((name) => [name, 'alive']))

/** CIDs whose content is part of them, so that it need not be fetched. */
const cids = (from: number, to: number): string[] => Array.from({ length: to - from }, (_, at) => inlineCid(from + at))

const pinAll = (host: Host, pins: readonly string[]): Promise<string> =>
  host.run('quorate-ctl pin import -', { input: pins.join('\n') })

const untilPins = (host: Host, expected: readonly string[]): Promise<void> =>
  eventually(`${host.name} has ${expected.length} pins`, async () =>
    assert.deepEqual(await pinsOf(host), expected.toSorted())
  )

describe('two datacenters, 80 ms from each other', { skip: await skipWithoutSlowLinks() }, () => {
  const setUp = new Section(PAGE, 'Set it up')
  let bed: Bed
  let link: SlowLink
  let dc1: Datacenter
  let dc2: Datacenter

  before(async () => {
    bed = await Bed.create()
    const wanSecret = secret()
    function datacenter(number: number, letter: string): Promise<Datacenter> {
      const own = secret()
      async function host(at: number): Promise<Host> {
        const host = await bed.host(`${letter}${at}`, { [`dc${number}`]: `10.${number}.0.${at}/8` })
        host.env.CLUSTER_MIRRORS = `dc${3 - number}`
        await host.run(`echo ${own} > secret.txt; echo ${wanSecret} > wan-secret`)
        await host.ownFolder('/var/lib')
        return host
      }
      return Promise.all([host(1), host(2), host(3), host(4)])
    }
    dc1 = await datacenter(1, 'a')
    dc2 = await datacenter(2, 'b')
    link = await bed.slowLink('dc1', 'dc2', 40)
  })
  after(() => bed.close())

  it('start by themselves, and list only their own nodes', async () => {
    const inDc2 = setUp.take('quorate-service agent').replace('/etc/quorate/', '')
    const inDc1 = inDc2.replace('dc2', 'dc1').replace('10.2.0.1', '10.1.0.1')
    for (const [[first, second, third, client], server] of [
      [dc1, inDc1],
      [dc2, inDc2]
    ] as const) {
      await first.start(server).logged('waiting for 2 more servers')
      client.start(server.replace(' -server -bootstrap-expect=3', ''))
      await Promise.all([second, third].map((host) => host.start(server).ready()))
    }
    for (const host of [...dc1, ...dc2]) await host.daemon.ready()
    await untilMembers(dc1[0], alive(['a1', 'a2', 'a3', 'a4']))
    await untilMembers(dc2[3], alive(['b1', 'b2', 'b3', 'b4']))
    await untilMembers(dc1[0], alive(['a1.dc1']), '-wan')
  })

  it('know all servers of each other after one join', async () => {
    setUp.assertShows(await dc1[0].run(setUp.take('quorate-ctl join')))
    for (const host of [dc1[2], dc2[1]]) {
      await untilMembers(host, alive(['a1.dc1', 'a2.dc1', 'a3.dc1', 'b1.dc2', 'b2.dc2', 'b3.dc2']), '-wan')
    }
    assert.match(await dc1[0].run(setUp.take('quorate-ctl members')), /^b1\.dc2 +10\.2\.0\.1:9196 +alive +server/m)
    assert.equal(await dc2[2].run('quorate-ctl join -wan 10.1.0.2 10.1.0.3'), joined(2))
    assert.equal((await members(dc1[0])).length, 4)
  })

  it('keep clients out of the wide-area pool', async () => {
    assert.equal((await dc1[3].attempt('quorate-ctl members -wan')).code, 2)
    assert.deepEqual(await dc1[3].json('http://localhost:8500/v1/agent/members?wan=1'), [])
    const { code, stderr } = await dc1[3].attempt('quorate-ctl join -wan 10.2.0.1')
    assert.equal(code, 1)
    assert.match(stderr, /Must be a server to join WAN cluster/)
  })

  it('list both datacenters on any node, its own first', async () => {
    const list = 'curl http://localhost:8500/v1/catalog/datacenters'
    assert.deepEqual(JSON.parse(await dc1[0].run(list)), ['dc1', 'dc2'])
    assert.deepEqual(JSON.parse(await dc2[3].run(list)), ['dc2', 'dc1'])
  })

  it('find a node of the other one by DNS only with the name of its datacenter', async () => {
    await eventually('DNS knows b4', async () =>
      assert.deepEqual(await dc1[3].dns(['b4.node.dc2.consul', 'b4.node.consul']), [['10.2.0.4'], []])
    )
  })

  it('mirror a file with its content, and its removal', async () => {
    const cid = await addText(dc1[0], 'Hello, other datacenter.')
    await eventually('dc2 has the content', async () => {
      assert.equal((await dc2[3].run(`quorate-ctl status ${cid}`)).match(/: PINNED/g)?.length, 4)
    })
    await dc1[0].run(`quorate-ctl pin rm --no-status ${cid}`)
    await untilPins(dc2[0], [])
  })

  it('go on when the link is cut, and the mirrors catch up afterwards', async () => {
    const [removed, added, addedThere] = [cids(0, 100), cids(100, 220), cids(220, 230)]
    await pinAll(dc1[0], removed)
    await untilPins(dc2[0], removed)
    await link.cut()
    await dc1[0].run(`curl --silent --fail -X DELETE ${removed.map((cid) => `${API}/pins/${cid}`).join(' ')}`)
    await pinAll(dc1[0], added)
    await pinAll(dc2[0], addedThere)
    const [request, reach] = await Promise.all([
      dc1[0].attempt('quorate-ctl --dc dc2 --timeout 20 pin ls'),
      dc1[0].attempt('quorate-ctl health reachability')
    ])
    assert.notEqual(request.code, 0)
    assert.match(reach.stdout, /^b1\.dc2 .*10\.2\.0\.1:9196 +no\b/m)
    await link.restore()
    for (const [host] of [dc1, dc2]) await untilPins(host, [...added, ...addedThere])
  })

  it('pin in all datacenters with one command, and show the pin in each', async () => {
    const manual = new Section(PAGE, 'Pin in several datacenters at once')
    const pin = manual.take('quorate-ctl --dc all pin add').replace('bafybei…', inlineCid(1000))
    const status = manual.take('quorate-ctl --dc all status').replace('bafybei…', inlineCid(1000))
    // The manual says to repeat it until it succeeds.
    await eventually('both datacenters have the pin', () => dc1[3].run(pin))
    assert.match(await dc1[3].run(status), /^dc1:\n[\s\S]*a1[\s\S]*^dc2:\n[\s\S]*b1/m)
  })

  it('know all nodes of each other, and store the files of each other', () => checkDatacenters({ dc1, dc2 }))

  it('lose no write in one when the other is killed', async () => {
    const earlier = await pinsOf(dc1[0])
    const errors = (): string[] => dc1.flatMap((host) => linesWith(host, '\tERROR\t'))
    const earlierErrors = errors()
    await Promise.all(dc2.map((host) => host.daemon.stop('SIGKILL')))
    await pinAll(dc1[0], cids(300, 350))
    await untilPins(dc1[1], [...earlier, ...cids(300, 350)])
    await eventually('the log names the lost server', async () =>
      assert.match(linesWith(dc1[0], 'server b1.dc2 ').at(-1) ?? '', /\tWARN\t.* at 10\.2\.0\.1:9196 does not answer/)
    )
    assert.deepEqual(errors(), earlierErrors)
  })
})
