/** A public peer and a real Kubo, on hosts of the test bed. Their only DHT is that Kubo, and they have no router. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { it } from 'node:test'
import { until } from '../support/daemon.ts'
import { Bed, skipWithoutHosts } from '../support/hosts.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'
import { outsideProgram } from '../support/outside-programs.ts'
import { quote } from '../support/running.ts'

const options = { skip: skipWithoutHosts || withoutKubo, timeout: 240_000 }

it('pins from a Kubo over HTTP and over WebSockets, and remembers it', options, async (t) => {
  const bed = await Bed.of(t)
  const far = await bed.host('far', { lan: ['10.0.0.2/24', 'fd00::2/64'] })
  const peer = await bed.host('peer', { lan: ['10.0.0.1/24', 'fd00::1/64'] })
  const kubo = await Kubo.init()
  t.after(() => kubo.remove())
  const file = `${kubo.folder}/config`
  const config = JSON.parse(await readFile(file, 'utf8'))
  config.Addresses = {
    Swarm: ['/ip4/10.0.0.2/tcp/4001/ws'],
    API: '/ip4/127.0.0.1/tcp/5001',
    Gateway: '/ip4/10.0.0.2/tcp/8080'
  }
  config.Routing.Type = 'dhtserver'
  await writeFile(file, JSON.stringify(config))
  Object.assign(far.env, kubo.env)
  const ipfs = outsideProgram('ipfs').command.map(quote).join(' ')
  const add = async (): Promise<string> => {
    await writeFile(far.file('data'), randomBytes(3_000_000))
    return await kubo.ipfs('add', '-Q', far.file('data'))
  }
  const [overHttp, overWebSockets] = [await add(), await add()]
  await far.start(`${ipfs} daemon`).logged('Daemon is ready')

  Object.assign(peer.env, {
    CLUSTER_EMBEDDED_NETWORK: 'public',
    CLUSTER_EMBEDDED_LISTENMULTIADDRESS: '/ip4/0.0.0.0/tcp/4001,/ip6/::/tcp/4002/ws',
    CLUSTER_MONITORPINGINTERVAL: '1s'
  })
  await peer.run('quorate-service init')
  const service = peer.file('.quorate', 'service.json')
  const settings = JSON.parse(await readFile(service, 'utf8'))
  Object.assign(settings.ipfs_connector.embedded, {
    bootstrap_multiaddress: [],
    routers: [],
    allowed_networks: ['10.0.0.2']
  })
  await writeFile(service, JSON.stringify(settings))
  const daemon = await peer.start('quorate-service daemon').ready()
  const doctorSays = (pattern: RegExp) =>
    until(`doctor says ${pattern}`, async () => pattern.test((await peer.attempt('quorate-ctl doctor')).stdout), 60_000)
  const pin = async (cid: string, origin: string): Promise<void> => {
    await peer.http(`http://127.0.0.1:9094/pins/${cid}?origins=${origin}/p2p/${config.Identity.PeerID}`, ['-X', 'POST'])
    await until(
      `${cid} is pinned`,
      async () => (await peer.http(`http://127.0.0.1:9094/pins/${cid}`)).body.includes('"pinned"'),
      60_000
    )
  }

  await pin(overHttp, '/ip4/10.0.0.2/tcp/8080/http')
  assert.equal((await far.run(`${ipfs} swarm peers`)).trim(), '')
  await doctorSays(/warning public +peer is not connected to any DHT node/)
  await pin(overWebSockets, '/ip4/10.0.0.2/tcp/4001/ws')
  await doctorSays(/warning public +peer has no public address.*\n.*announce_multiaddress/)
  const rests = /announcing +idle .*no public address/
  await until('announcing rests', async () => rests.test(await peer.run('quorate-ctl workers')))

  await daemon.stop()
  await peer.start('quorate-service daemon').ready()
  // A peer is READY also while its IPFS node still starts.
  const id = await until(
    'the IPFS node has an ID',
    async () => (await peer.json<{ ipfs: { id?: string } }>('http://127.0.0.1:9094/id')).ipfs.id || undefined
  )
  await until('it has connected again', async () => (await far.run(`${ipfs} swarm peers`)).includes(id), 60_000)
})
