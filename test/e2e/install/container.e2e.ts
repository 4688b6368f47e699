/** The entry point, the health check and the compose file of config/container. */

import assert from 'node:assert/strict'
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { parse } from 'yaml'
import { ipfsClusterDocument } from '../../../packages/config/test/ipfs-cluster-folder.ts'
import {
  CONTAINER_FILES,
  type Container,
  checkCopies,
  createContainers,
  ENTRY_POINT,
  restartWithOtherAddresses,
  start
} from '../support/containers.ts'
import { secret } from '../support/daemon.ts'
import { Bed, skipWithoutHosts } from '../support/hosts.ts'

interface ComposeService {
  readonly hostname: string
  readonly command: readonly string[]
  readonly environment: Readonly<Record<string, string>>
  readonly healthcheck: { readonly test: readonly string[] }
}

describe('the container', { skip: skipWithoutHosts }, () => {
  it('initialises only a volume without a peer, and only for `daemon`', async (t) => {
    const { host } = (await createContainers(await Bed.of(t), [{ hostname: 'one', args: [], env: {} }]))[0]!
    const volume = host.file('volume')
    assert.match(await host.run(`${ENTRY_POINT} version`), /^\d+\./)
    assert.deepEqual(await readdir(volume), [])

    const refusal = async (): Promise<string> => {
      const { code, stderr } = await host.attempt(`${ENTRY_POINT} daemon`)
      assert.equal(code, 1)
      return stderr
    }
    await host.run('chmod 500 volume')
    assert.match(await refusal(), /user 1000 cannot write to/)
    await host.run('chmod 700 volume')

    await mkdir(join(volume, 'pebble'))
    assert.match(await refusal(), /has the data of a peer \(pebble\), but no service.json/)
    const crdt = JSON.stringify({ ...ipfsClusterDocument(), consensus: { crdt: {} } })
    await writeFile(join(volume, 'service.json'), crdt)
    assert.match(await refusal(), /crdt/)
    assert.equal(await readFile(join(volume, 'service.json'), 'utf8'), crdt)

    for (const name of ['service.json', 'pebble']) await rm(join(volume, name), { recursive: true })
    await mkdir(join(volume, 'lost+found'))
    const env = { IPFS_CLUSTER_CONSENSUS: 'crdt', CLUSTER_IPFSHTTP_NODEMULTIADDRESS: '/dns4/one/tcp/5001' }
    const { log } = await host.start(`${ENTRY_POINT} daemon`, { env }).ready()
    assert.match(log, /IPFS_CLUSTER_CONSENSUS=crdt is ignored/)
    assert.match(log, /the IPFS node is the Kubo at \/dns4\/one\/tcp\/5001/)
    assert.match(log, /READY \*\*, but its IPFS node does not answer/)
  })

  it('runs the peers of the compose file', async (t) => {
    const given: Record<string, string> = { CLUSTER_SECRET: secret(), CLUSTER_EMBEDDED_NETWORK: 'private' }
    const text = await readFile(join(CONTAINER_FILES, 'compose.yaml'), 'utf8')
    const filled = text.replace(
      /\$\{(\w+):[-?]([^}]*)\}/g,
      (_, name: string, fallback: string) => `'${given[name] ?? fallback}'`
    )
    const services = Object.values<ComposeService>(parse(filled, { merge: true }).services)
    const bed = await Bed.of(t)
    const peers = await createContainers(
      bed,
      services.map(({ hostname, command, environment }) => ({ hostname, args: command, env: environment }))
    )
    const first = peers[0]!
    const isReady = services[0]!.healthcheck.test.slice(1).join(' ')

    const [, second, third] = peers as [Container, Container, Container]
    const password = secret()
    /** The statuses of the API, the web page and the gateway, for a caller on another host. */
    const statuses = ({ hostname }: Container, options = '') => {
      const urls = ['9094/id', '9094/ui/', '8080/ipfs/bafkqaaa'].map((url) => `-o /dev/null http://${hostname}:${url}`)
      return third.host.run(`curl --silent --noproxy '*' --write-out '%{http_code} ' ${options} ${urls.join(' ')}`)
    }

    // A new cluster does not start without a usable password. `timeout` passes the signal on to all processes.
    const refused = first.host.start(`timeout 60 ${ENTRY_POINT} daemon`)
    await refused.logged('A new cluster needs a password')
    await refused.stop()
    first.host.env.QUORATE_API_PASSWORD = 'a,b'
    await assert.rejects(first.host.run(`${ENTRY_POINT} daemon`), /must not contain a comma/)
    assert.deepEqual(await readdir(first.host.file('volume')), [])

    first.host.env.QUORATE_API_PASSWORD = password
    assert.equal((await first.host.attempt('health-check.mjs')).code, 1)
    await start(first).logged('waiting for 2 more servers')
    await first.host.run('health-check.mjs')
    await assert.rejects(first.host.run(isReady), /status 503[\s\S]*waiting for 2 more servers/)
    // The other peers need no password, because their cluster already runs.
    await Promise.all(peers.slice(1).map((peer) => start(peer).ready()))
    assert.doesNotMatch(first.host.daemon.log, /no password|without a password/)
    assert.equal(await statuses(first), '401 401 401 ')
    assert.equal(await statuses(second), '401 401 200 ')

    // One existing volume gets the password, and the other starts without it while no peer runs.
    second.host.env.QUORATE_API_PASSWORD = password
    await restartWithOtherAddresses(bed, peers)
    for (const peer of [first, second]) {
      assert.equal(await statuses(peer), '401 401 401 ')
      assert.equal(await statuses(peer, `--user admin:${password}`), '200 200 200 ')
    }
    assert.match(await second.host.run('quorate-ctl members'), /peer2/)
    await checkCopies(peers, `QUORATE_API_PASSWORD=${password} quorate-ctl --force-http --host /dns4/peer0/tcp/9094`)
    assert.match(await second.host.run('quorate-service state export'), /"cid"/)
    await first.host.run(isReady)
  })
})
