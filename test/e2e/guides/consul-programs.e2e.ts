/** Programs for Consul, unmodified: `consul` registers a service on a client, and Prometheus and Traefik find it through the server. */

import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { after, before, describe, it } from 'node:test'
import { eventually } from '../support/cluster-check.ts'
import { secret } from '../support/daemon.ts'
import { Bed, type Host, type Running, skipWithoutHosts } from '../support/hosts.ts'
import { outsideProgram } from '../support/outside-programs.ts'
import { quote } from '../support/running.ts'

const names = ['consul', 'prometheus', 'traefik', 'curl', 'dig']
const skip = skipWithoutHosts || (names.map((name) => outsideProgram(name).skip).find(Boolean) ?? false)
const program = (name: string): string => outsideProgram(name).command.map(quote).join(' ')

const SERVER = 'quorate-service agent -server -bootstrap-expect=1 -data-dir=data -node=front -bind=10.0.0.1'
const CLIENT = 'quorate-service agent -data-dir=data -node=back -bind=10.0.0.2 -retry-join=10.0.0.1 -node-meta=rack:r7'

/** Only its check fails while the file `ill` exists. So nothing but the catalog can make a program drop it. */
const WEB = `http.createServer(({ url }, response) => {
  response.statusCode = url === '/health' && fs.existsSync('ill') ? 500 : 200
  response.end('web_up 1\\n')
}).listen(3000)`

const service = {
  name: 'web',
  port: 3000,
  tags: ['traefik.http.routers.web.rule=Host(`web.example`)', `note=${'x'.repeat(2000)}`],
  weights: { passing: 7, warning: 2 },
  tagged_addresses: { wan: { address: '203.0.113.7', port: 80 } },
  enable_tag_override: true,
  check: { http: 'http://127.0.0.1:3000/health', interval: '200ms', timeout: '5s', failures_before_critical: 2 }
}

/** Prometheus lists every instance with its health, as it does with Consul. The rule keeps those that pass. */
const PROMETHEUS = `
scrape_configs:
  - job_name: web
    scrape_interval: 1s
    consul_sd_configs: [{ server: '127.0.0.1:8500', services: [web], refresh_interval: 1s }]
    relabel_configs: [{ source_labels: [__meta_consul_health], regex: passing, action: keep }]
`

const TRAEFIK = [
  '--global.checknewversion=false --global.sendanonymoususage=false --entrypoints.web.address=127.0.0.1:8000',
  '--providers.consulcatalog.refreshinterval=500ms --providers.providersthrottleduration=100ms'
].join(' ')

interface Targets {
  readonly data: { readonly activeTargets: readonly { readonly scrapeUrl: string; readonly health: string }[] }
}

describe('programs for Consul', { skip }, () => {
  let bed: Bed
  let front: Host
  let back: Host
  let client: Running

  const consul = (line: string): Promise<string> => back.run(`${program('consul')} ${line}`)
  const srv = (): Promise<string> => front.run('dig @127.0.0.1 -p 8600 +short web.service.consul SRV')
  const untilSrv = (expected: string) => eventually('DNS follows', async () => assert.equal(await srv(), expected))
  const SRV = '1 7 3000 back.node.dc1.consul.\n'

  const untilTraefik = (status: number) =>
    eventually(`Traefik answers ${status}`, async () => {
      const answer = await front.http('http://127.0.0.1:8000/', ['-H', 'Host: web.example'])
      assert.deepEqual([answer.status, answer.body === 'web_up 1\n'], [status, status === 200])
    })

  const untilPrometheus = (expected: readonly string[]) =>
    eventually(`Prometheus has ${expected.length} targets`, async () => {
      const { data } = await front.json<Targets>('http://127.0.0.1:9090/api/v1/targets')
      assert.deepEqual(
        data.activeTargets.map(({ scrapeUrl, health }) => `${scrapeUrl} ${health}`),
        expected
      )
    })

  before(async () => {
    bed = await Bed.create()
    front = await bed.host('front', { lan: '10.0.0.1/24' })
    back = await bed.host('back', { lan: '10.0.0.2/24' })
    const env = { CLUSTER_SECRET: secret(), CHECKPOINT_DISABLE: '1' }
    for (const host of [front, back]) Object.assign(host.env, env)
    await writeFile(back.file('web.json'), JSON.stringify({ service }))
    await writeFile(front.file('prometheus.yml'), PROMETHEUS)
    back.start(`node -e ${quote(WEB)}`)
    client = back.start(CLIENT)
    await Promise.all([front.start(SERVER).ready(), client.ready()])
  })
  after(() => bed.close())

  it('consul services register adds a service with its weights, tags and addresses', async () => {
    assert.equal(await consul('services register web.json'), 'Registered service: web\n')
    await untilSrv(SRV)
    const [found] = await front.json<Record<string, unknown>[]>('http://127.0.0.1:8500/v1/catalog/service/web')
    assert.deepEqual(
      [found?.ServiceTags, found?.ServiceTaggedAddresses, found?.ServiceEnableTagOverride],
      [service.tags, { wan: { Address: '203.0.113.7', Port: 80 } }, true]
    )
  })

  it('consul catalog and DNS show the metadata of another node', async () => {
    const rows = await front.run(`${program('consul')} catalog nodes -node-meta=rack=r7`)
    assert.match(rows, /^Node .*\nback .*\n$/)
    assert.match(await front.run('dig @127.0.0.1 -p 8600 +short back.node.consul TXT'), /^"rack=r7"$/m)
  })

  it('Prometheus and Traefik find the service, and drop it when its check fails', async () => {
    const prometheus = front.start(`${program('prometheus')} --web.listen-address=127.0.0.1:9090`)
    const traefik = front.start(`${program('traefik')} ${TRAEFIK}`)
    await Promise.all([untilTraefik(200), untilPrometheus(['http://10.0.0.2:3000/metrics up'])])
    await back.run('touch ill')
    await Promise.all([untilTraefik(404), untilPrometheus([])])
    await back.run('rm ill')
    await untilTraefik(200)
    await Promise.all([prometheus.stop('SIGKILL'), traefik.stop('SIGKILL')])
  })

  it('consul maint takes a node and a service out, also after the agent was killed', async () => {
    await consul('maint -enable -reason "new disk"')
    await untilSrv('')
    await consul('maint -enable -service web -reason upgrade')
    await client.stop('SIGKILL')
    await back.start(CLIENT).ready()
    const listed = await consul('maint')
    assert.match(listed, /Node:\s+Name:\s+back\s+Reason: new disk/)
    assert.match(listed, /Service:\s+ID:\s+web\s+Reason: upgrade/)
    await consul('maint -disable')
    const { status, body } = await back.http('http://127.0.0.1:8500/v1/agent/health/service/name/web?format=text')
    assert.deepEqual([status, body], [503, 'maintenance'])
    await consul('maint -disable -service web')
    await untilSrv(SRV)
  })

  it('consul services deregister removes the service', async () => {
    assert.equal(await consul('services deregister web.json'), 'Deregistered service: web\n')
    await untilSrv('')
  })
})
