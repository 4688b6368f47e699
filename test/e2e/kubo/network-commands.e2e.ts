/** `ipfs --api` asks the embedded node about its network, in which a real Kubo is the only other node. The host has no link to another. */

import assert from 'node:assert/strict'
import { readFile, writeFile } from 'node:fs/promises'
import { it } from 'node:test'
import { newName } from '../../../packages/service/test/features/names/fixtures.ts'
import { Bed, skipWithoutHosts } from '../support/hosts.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'
import { outsideProgram } from '../support/outside-programs.ts'
import { quote } from '../support/running.ts'

const options = { skip: skipWithoutHosts || withoutKubo, timeout: 240_000 }

it('answers id, version, swarm, routing and stats', options, async (t) => {
  const host = await (await Bed.of(t)).host('peer', { lan: '10.0.0.1/24' })
  const kubo = await Kubo.init()
  t.after(() => kubo.remove())
  Object.assign(host.env, kubo.env, { CLUSTER_EMBEDDED_NETWORK: 'public' })
  const ipfs = outsideProgram('ipfs').command.map(quote).join(' ')
  const proxy = `${ipfs} --api /ip4/127.0.0.1/tcp/9095`
  const output = async (line: string): Promise<string> => (await host.run(line)).trim()
  const failure = async (line: string): Promise<string> => (await host.attempt(line)).stderr
  await writeFile(host.file('page'), 'a page')
  const kuboId = await output(`${ipfs} id -f '<id>'`)
  const { name, sign } = await newName()
  await writeFile(host.file('record'), await sign('/ipfs/bafkqaaa', 1))
  await host.run(`${ipfs} config --json Addresses.Swarm '["/ip4/127.0.0.1/tcp/4005"]'`)
  await host.run(`${ipfs} config Routing.Type dhtserver`)
  await host.run('quorate-service --config peer init')
  const config = JSON.parse(await readFile(host.file('peer/service.json'), 'utf8'))
  config.api.ipfsproxy.reported_version = '0.7.0'
  const isolated = { bootstrap_multiaddress: [], routers: [], allowed_networks: ['127.0.0.0/8', '10.0.0.0/24'] }
  Object.assign(config.ipfs_connector.embedded, isolated)
  await writeFile(host.file('peer/service.json'), JSON.stringify(config))
  await Promise.all([
    host.start(`${ipfs} daemon`).logged('Daemon is ready'),
    host.start('quorate-service --config peer daemon').ready()
  ])

  assert.match((await host.http('http://127.0.0.1:9095/api/v0/version', ['-X', 'POST'])).body, /"Version":"0\.7\.0"/)
  const id = await output(`${proxy} id -f '<id>'`)
  assert.match(await output(`${proxy} id --peerid-base=base36 -f '<id> <protocols>'`), /^k51.*\/ipfs\/bitswap/s)
  assert.match(await failure(`${proxy} swarm connect /ip4/127.0.0.1/tcp/4005`), /invalid p2p multiaddr/)
  assert.match(await failure(`${proxy} swarm connect /ip4/127.0.0.1/tcp/4006/p2p/${kuboId}`), /connect \w+ failure/)
  const address = `/ip4/127.0.0.1/tcp/4005/p2p/${kuboId}`
  assert.equal(await output(`echo ${address} | ${proxy} swarm connect`), `connect ${kuboId} success`)
  assert.equal(await output(`${proxy} swarm peers --direction`), `${address} outbound`)
  assert.equal(await output(`${proxy} id -f '<pubkey>' ${kuboId}`), await output(`${ipfs} id -f '<pubkey>'`))

  const cid = await output(`${proxy} add -Q --pin=false page`)
  await host.run(`${proxy} routing provide ${cid}`)
  assert.equal(await output(`${ipfs} routing findprovs -n 1 ${cid}`), id)
  assert.equal(await output(`${proxy} routing findprovs ${cid}`), id)
  assert.match(await failure(`${proxy} routing put /ipns/${name} page`), /not a valid IPNS record/)
  await host.run(`${proxy} routing put /ipns/${name} record && ${proxy} routing get /ipns/${name} > copy`)
  assert.deepEqual(await readFile(host.file('copy')), await readFile(host.file('record')))

  assert.match(await output(`${proxy} stats repo`), /NumObjects: +1\n/)
  assert.match(await output(`${proxy} stats bw`), /TotalIn: [\d.]+ kB/)
  assert.match(await failure(`${proxy} stats bw -p ${kuboId}`), /--peer=\w+ is not supported/)
})
