/** Secure WebSockets, HTTPS and IPv6 between two public peers and a real Kubo, on hosts of the test bed, with a certificate authority of the test. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { it } from 'node:test'
import { until } from '../support/daemon.ts'
import { Bed, type Host, skipWithoutHosts } from '../support/hosts.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'
import { outsideProgram } from '../support/outside-programs.ts'
import { quote } from '../support/running.ts'

const options = { skip: skipWithoutHosts || withoutKubo, timeout: 240_000 }

it('pins over HTTPS and secure WebSockets, and serves Kubo over them and over IPv6', options, async (t) => {
  const bed = await Bed.of(t)
  const far = await bed.host('far', { lan: '10.0.0.2/24' })
  const near = await bed.host('near', { lan: ['10.0.0.1/24', 'fd00::1/64'] })
  const other = await bed.host('other', { lan: ['10.0.0.3/24', 'fd00::3/64'] })
  for (const name of ['far.test', 'wrong.test']) await bed.addName(name, far.address)
  const [ca, caKey, cert, key] = ['ca.pem', 'ca.key', 'cert.pem', 'key.pem'].map((name) => far.file(name))
  const request = 'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
  await far.run(`${request} -subj /CN=authority -keyout ${caKey} -out ${ca}`)
  await far.run(
    `${request} -subj /CN=far -addext subjectAltName=DNS:far.test -CA ${ca} -CAkey ${caKey} -keyout ${key} -out ${cert}`
  )

  async function start(host: Host, embedded: object, gateway: object = {}): Promise<string> {
    Object.assign(host.env, { CLUSTER_EMBEDDED_NETWORK: 'public', NODE_EXTRA_CA_CERTS: ca })
    await host.run('quorate-service init')
    const file = host.file('.quorate', 'service.json')
    const settings = JSON.parse(await readFile(file, 'utf8'))
    Object.assign(settings.ipfs_connector.embedded, { bootstrap_multiaddress: [], routers: [], ...embedded })
    settings.api.gateway = { ...settings.api.gateway, ...gateway }
    await writeFile(file, JSON.stringify(settings))
    await host.start('quorate-service daemon').ready()
    return await until(
      'it knows its IPFS node',
      async () => (await host.json<{ ipfs?: { id?: string } }>('http://127.0.0.1:9094/id')).ipfs?.id
    )
  }
  const certificate = { ssl_cert_file: cert, ssl_key_file: key }
  await far.run('echo 1 > /proc/sys/net/ipv6/conf/all/disable_ipv6')
  const [farId, nearId] = await Promise.all([
    start(
      far,
      {
        ...certificate,
        listen_multiaddress: [
          '/ip4/0.0.0.0/tcp/4001',
          '/ip6/::/tcp/4001',
          '/ip4/0.0.0.0/tcp/4002/tls/ws',
          '/ip6/::/tcp/4002/tls/ws'
        ]
      },
      { ...certificate, http_listen_multiaddress: '/ip4/0.0.0.0/tcp/8443', allowed_hosts: ['far.test'] }
    ),
    start(near, { allowed_networks: ['10.0.0.2'], pin_timeout: '5s' })
  ])

  const add = async (): Promise<string> => {
    await writeFile(far.file('data'), randomBytes(1_000_000))
    return (await far.run(`quorate-ctl add -Q ${far.file('data')}`)).trim()
  }
  const pin = async (cid: string, origin: string, expected: RegExp): Promise<void> => {
    const url = `http://127.0.0.1:9094/pins/${cid}`
    await near.http(`${url}?origins=${origin}/p2p/${farId}`, ['-X', 'POST'])
    await until(`${origin} gives ${expected}`, async () => expected.test((await near.http(url)).body), 60_000)
  }
  const [first, second] = [await add(), await add()]
  await Promise.all([
    pin(first, '/dns4/wrong.test/tcp/8443/https', /certificate for another name/),
    pin(second, '/dns4/wrong.test/tcp/4002/tls/ws', /certificate for another name/)
  ])
  await pin(first, '/dns4/far.test/tcp/8443/https', /"pinned"/)
  await pin(second, '/ip4/10.0.0.2/tcp/4002/tls/sni/far.test/ws', /"pinned"/)

  const kubo = await Kubo.init()
  t.after(() => kubo.remove())
  await kubo.ipfs('config', '--json', 'Addresses.Swarm', '["/ip4/0.0.0.0/tcp/4001", "/ip6/::/tcp/4001"]')
  Object.assign(other.env, kubo.env, { SSL_CERT_FILE: ca })
  const ipfs = outsideProgram('ipfs').command.map(quote).join(' ')
  await other.start(`${ipfs} daemon`).logged('Daemon is ready')
  await other.run(`${ipfs} swarm connect /dns4/far.test/tcp/4002/tls/ws/p2p/${farId}`)
  assert.equal((await other.run(`${ipfs} cat ${await add()} | wc -c`)).trim(), '1000000')
  assert.match(await other.run(`${ipfs} swarm connect /ip6/fd00::1/tcp/4001/p2p/${nearId}`), /success/)
})
