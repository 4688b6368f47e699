/** Denylist files on two peers. A real Kubo with the same file judges generated rules and requests. */

import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { appendFile, mkdir, readFile, writeFile } from 'node:fs/promises'
import { type IncomingMessage, request } from 'node:http'
import { dirname, join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { parseCid } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import { sha256 } from 'multiformats/hashes/sha2'
import { randomOf } from '../../../packages/ipfs/test/embedded/store/churn.ts'
import { serveDns } from '../../../packages/service/test/features/names/fixtures.ts'
import { cleanUp, Daemon, freePort, secret, until } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'
import { tier } from '../support/tier.ts'

const SEED = Number(process.env.QUORATE_SEED ?? 1)
const SITES = tier === 'release' ? 200 : 12
const FILES = ['a', 'ab', 'b c', 'ä', 'd/a', 'd/e/f', 'de']
const PATHS = ['', 'd', ...FILES]
/** Further sites, for the cases that are written out. */
const [OWN, ODD] = [SITES, SITES + 1]

const legacy = (text: string): string => `//${hash('sha256', text)} of=${encodeURI(text)}`
const modern = async (text: string): Promise<string> =>
  `//${CID.createV0(await sha256.digest(Buffer.from(text)))} of=${encodeURI(text)}`

async function statusOf(port: number | string, path: string, host = '127.0.0.1', method = 'GET'): Promise<number> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request({ host: '127.0.0.1', port, path, method, headers: { host } }, resolve).on('error', reject).end()
  })
  return response.resume().statusCode!
}

describe('denylist files', { skip: withoutKubo }, () => {
  const random = randomOf(SEED)
  const pick = <T>(items: readonly T[]): T => items[Math.floor(random() * items.length)]!
  /** By the path below the folder of all sites. */
  const cids = new Map<string, string>()
  const cidOf = (site: number, path = ''): string => cids.get(path === '' ? `${site}` : `${site}/${path}`)!
  const rulesOf = new Map<number, readonly string[]>()
  const peers: Daemon[] = []
  let kubo: Kubo
  let peer: Daemon
  let dns: Awaited<ReturnType<typeof serveDns>>
  let gateway: number
  let proxy: number
  let file: string

  /** Avoids the intended differences. For example, only a site whose rules all have one form gets `!` rules. */
  async function generateRules(site: number): Promise<string[]> {
    const [root, domain] = [cidOf(site), `site${site}.test`]
    const spelled = (cid: string): string => pick([cid, `${parseCid(cid).toV0()}`])
    const tail = (path: string): string => `/${encodeURI(path)}${pick(['', '', '/', '*', '/*'])}`.replace('//', '/')
    const forms: readonly ((path: string, file: string) => string | Promise<string>)[] = [
      (path) => `/ipfs/${spelled(root)}${tail(path)}`,
      (_path, file) => `/ipns/${domain}${tail(file)}`,
      (path) => legacy(`${root}/${path}`),
      (_path, file) => legacy(`${domain}/${file}`),
      (path) => modern(`${parseCid(root).toV0()}${path && `/${path}`}`),
      (_path, file) => modern(`/ipns/${domain}/${file}`),
      (_path, file) => pick([`/ipfs/${cidOf(site, file)}`, legacy(`${cidOf(site, file)}/`)])
    ]
    const only = site % 2 === 0 ? forms[(site / 2) % 6] : undefined
    const rules: string[] = []
    for (let left = only ? 6 : 3; left > 0; left--) {
      const path = pick(PATHS)
      const isRootDenied = rules.some((rule) => /^\/ipfs\/\w+[/*]*$|of=\w+\/?$/.test(rule))
      const allows = only !== undefined && !isRootDenied && !path.includes('/') && random() < 0.5
      rules.push(`${allows ? '!' : ''}${await (only ?? pick(forms))(path, pick(FILES))}`)
    }
    rulesOf.set(site, rules)
    return rules
  }

  /** The reason, the rules, the request, and the statuses of Kubo and of Quorate. docs/reference/denylists.md lists them too. */
  function differences(): readonly (readonly [string, string, string, number, number])[] {
    const at = `/ipfs/${cidOf(ODD)}`
    const raw = CID.createV1(0x55, parseCid(cidOf(ODD, 'd/e')).multihash)
    return [
      ['a name with its paths', '/ipns/whole.test', '/ipns/whole.test/ab', 200, 410],
      ['a name behind a name', '/ipns/inner.test/ab', '/ipns/outer.test/ab', 200, 410],
      ['the case of a domain', '/ipns/UPPER.test/ab', '/ipns/upper.test/ab', 200, 410],
      ['a folder below a name', '/ipns/upper.test/page', '/ipns/upper.test/page/index.html?format=raw', 200, 410],
      ['a path through a denied block', `/ipfs/${cidOf(ODD, 'g')}`, `${at}/g/h/i`, 200, 410],
      ['an exception in a denied folder', `${at}/l*\n!${at}/l/m`, `${at}/l/m`, 410, 200],
      [
        'an exception in a denied root',
        `/ipfs/${cidOf(ODD, 'j')}/*\n!/ipfs/${cidOf(ODD, 'j')}/k`,
        `/ipfs/${cidOf(ODD, 'j')}/k`,
        410,
        200
      ],
      ['a plain path', '/plain', `${at}/plain`, 200, 410],
      ['a plus', `${at}/x+y`, `${at}/x+y`, 200, 410],
      ['a later rule of another form', `!${at}/a\n${legacy(`${cidOf(ODD)}/a`)}`, `${at}/a`, 200, 410],
      ['a minus', `${at}/de\n-${at}/de`, `${at}/de`, 200, 410],
      ['another codec', legacy(`${cidOf(ODD, 'd/e')}/`), `/ipfs/${raw}?format=raw`, 200, 410]
    ]
  }

  before(async () => {
    const zone: Record<string, string[][]> = {}
    dns = await serveDns(zone)
    kubo = await Kubo.init()
    const top = join(kubo.folder, 'sites')
    for (let site = 0; site <= ODD; site++) {
      for (const path of [
        ...FILES,
        ...(site < OWN ? [] : ['plain', 'x+y', 'g/h/i', 'j/k', 'l/m', 'page/index.html', '_redirects'])
      ]) {
        const file = join(top, `${site}`, path)
        await mkdir(dirname(file), { recursive: true })
        await writeFile(file, path === '_redirects' ? '/moved /ab 200\n' : `${site} ${path}`)
      }
    }
    const added = await kubo.ipfs('add', '-r', '--cid-version=1', top)
    for (const [, cid, path] of added.matchAll(/^added (\S+) sites\/?(.*)$/gm)) cids.set(path!, cid!)
    const links = [
      ...Array.from({ length: ODD }, (_, site) => [`site${site}.test`, `/ipfs/${cidOf(site)}`]),
      ...['whole', 'inner', 'upper'].map((name) => [`${name}.test`, `/ipfs/${cidOf(ODD)}`]),
      ['outer.test', '/ipns/inner.test'],
      ['below.test', `/ipfs/${cidOf(OWN)}/d`]
    ]
    for (const [name, path] of links) zone[`_dnslink.${name}`] = [[`dnslink=${path}`]]
    // With this, Kubo asks no DNS server.
    process.env.IPFS_NS_MAP = links.map((link) => link.join(':')).join()
    // Kubo also reads the denylists of the user.
    process.env.XDG_CONFIG_HOME = kubo.folder
    const lines = ['version: 1', 'name: generated', '---', '# Sites']
    for (let site = 0; site < SITES; site++) lines.push(...(await generateRules(site)), '')
    lines.push(...differences().map(([, rules]) => rules), `/ipfs/${cidOf(SITES - 1, 'de')}`, '')
    rulesOf.set(SITES - 1, [...rulesOf.get(SITES - 1)!, 'the block of de'])
    file = join(kubo.folder, 'denylists', 'generated.deny')
    await mkdir(dirname(file))
    await writeFile(file, '')
    ;[gateway, proxy] = [await freePort(), await freePort()]
    const shared = { CLUSTER_MONITORPINGINTERVAL: '1s', CLUSTER_SECRET: secret(), CLUSTER_DNSSERVERS: dns.address }
    const env = {
      ...shared,
      CLUSTER_DENYLISTFILES: file,
      CLUSTER_GATEWAY_ALLOWEDHOSTS: '*',
      CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${gateway}`,
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${proxy}`
    }
    peers.push(await Daemon.init({ name: 'peer', env }))
    peer = await peers[0]!.start().ready()
    peers.push(await Daemon.init({ name: 'other', env: { ...shared, CLUSTER_ROLE: 'client' } }))
    peers[1]!.start(['--bootstrap', peer.address])
    const { stdout } = await peer.ctl('add', '-r', '-Q', '--cid-version=1', top)
    assert.equal(stdout.trim(), cids.get(''))
    await writeFile(file, lines.join('\n'))
    await Promise.all([kubo.start(), peers[1]!.ready()])
    for (const port of [gateway, new URL(kubo.gateway).port])
      await until('the last rule holds', async () => (await statusOf(port, `/ipfs/${cidOf(SITES - 1, 'de')}`)) === 410)
  })
  after(async () => {
    await cleanUp(peers)
    await kubo?.remove()
    dns?.[Symbol.dispose]()
  })

  const ofBoth = (path: string, host?: string): Promise<number[]> =>
    Promise.all([new URL(kubo.gateway).port, gateway].map((port) => statusOf(port, path, host)))

  it('deny the same generated requests as Kubo', async (t) => {
    const wrong: string[] = []
    const counts = new Map<number, number>()
    for (const [site, rules] of rulesOf) {
      for (const path of PATHS) {
        const tail = `/${encodeURI(path)}${path === 'd' ? '/' : ''}${pick(['', '', '?format=raw'])}`
        const requests: readonly (readonly [string, string?])[] = [
          [`/ipfs/${pick([cidOf(site), parseCid(cidOf(site)).toV0()])}${tail}`],
          [`/ipfs/${cidOf(site, path)}/`],
          [`/ipns/site${site}.test${tail}`],
          [tail, `${cidOf(site)}.ipfs.localhost:8080`],
          [tail, `site${site}.test`]
        ]
        for (const [url, host] of requests) {
          const [theirs, ours] = await ofBoth(url, host)
          counts.set(ours!, (counts.get(ours!) ?? 0) + 1)
          if (ours !== theirs) wrong.push(`${host ?? ''}${url}: ${ours}, Kubo ${theirs}, with ${rules.join(' | ')}`)
        }
      }
    }
    t.diagnostic(`statuses: ${[...counts].join(' ')}`)
    assert.deepEqual(wrong.slice(0, 10), [], `QUORATE_SEED=${SEED}`)
    assert.ok(counts.get(200)! > SITES && counts.get(410)! > SITES)
  })

  it('differ from Kubo as intended', async () => {
    const found = differences().map(async ([reason, , path]) => [reason, ...(await ofBoth(path))])
    const intended = differences().map(([reason, , , ...statuses]) => [reason, ...statuses])
    assert.deepEqual(await Promise.all(found), intended)
  })

  it('hold for paths and names at every endpoint once they are appended, also for cached answers', async () => {
    const [root, domain] = [cidOf(OWN), `site${OWN}.test`]
    const { name: key } = await peer.client.names.create('denied')
    assert.equal((await peer.ctl('name', 'publish', 'denied', root)).code, 0)
    const paths = [
      `/ipfs/${root}/ab`,
      `/ipns/${domain}/ab`,
      `/ipns/${domain}/de`,
      '/ipns/below.test/a',
      `/ipns/${key}/a`
    ]
    const requests: readonly Parameters<typeof statusOf>[] = [
      ...paths.flatMap((path): Parameters<typeof statusOf>[] => [
        [gateway, path],
        [gateway, `${path}?format=car`],
        [peer.apiPort, `/pins${path}`, undefined, 'POST'],
        ...['cat', 'get', 'ls', 'block/get', 'dag/export', 'resolve', 'pin/add'].map(
          (command): Parameters<typeof statusOf> => [proxy, `/api/v0/${command}?arg=${path}`, undefined, 'POST']
        )
      ]),
      [gateway, `/ipfs/${root}/d/..//a%62/`],
      [gateway, `/ipfs/${root}/page/`],
      [gateway, '/moved', domain],
      [gateway, '/de', `site${OWN}-test.ipns.localhost`],
      [gateway, '/a', `${key}.ipns.localhost`],
      [gateway, `/ipns/${key}?format=ipns-record`],
      [peer.apiPort, `/ipfs/${root}/ab`],
      [peer.apiPort, `/follows/ipns/${domain}/de`, undefined, 'POST'],
      [proxy, `/api/v0/cat?arg=${root}/ab`, undefined, 'POST'],
      [proxy, `/api/v0/name/resolve?arg=${key}`, undefined, 'POST']
    ]
    async function without(status: number): Promise<string[]> {
      const others: string[] = []
      for (const asked of requests) {
        const found = await statusOf(...asked)
        if (found !== status) others.push(`${asked.join(' ')}: ${found}`)
      }
      return others
    }
    assert.deepEqual(await without(200), [])
    const rules = ['ab', 'd/a', 'page/index.html'].map((path) => `/ipfs/${root}/${path}`)
    await appendFile(file, [...rules, `/ipns/${domain}/de`, `/ipns/${key}`, ''].join('\n'))
    await until('the new rules hold', async () => (await statusOf(gateway, `/ipns/${key}/a`)) === 410)
    assert.deepEqual(await without(410), [])
    assert.equal(await statusOf(gateway, `/ipfs/${root}/de`), 200)
    assert.equal(await statusOf(peer.apiPort, `/pins/ipfs/${root}/ab`, undefined, 'DELETE'), 200)
  })

  it('serve only the allowed file of a denied folder, at every endpoint', async () => {
    const root = cidOf(OWN, 'd')
    await appendFile(file, `/ipfs/${root}/*\n!/ipfs/${root}/e/f\n`)
    await until('the new rules hold', async () => (await statusOf(gateway, `/ipfs/${root}/`)) === 410)
    const statuses = (path: string) =>
      Promise.all([
        statusOf(gateway, `/ipfs/${root}${path}`),
        statusOf(gateway, `${path}?format=raw`.replace(/^\?/, '/?'), `${root}.ipfs.localhost`),
        statusOf(peer.apiPort, `/ipfs/${root}${path}`),
        ...['cat', 'block/get'].map((command) =>
          statusOf(proxy, `/api/v0/${command}?arg=${root}${path}`, undefined, 'POST')
        )
      ])
    assert.deepEqual(await statuses('/e/f'), Array(5).fill(200))
    for (const path of ['', '/a', '/e']) assert.deepEqual(await statuses(path), Array(5).fill(410), path)
    assert.equal(await statusOf(peer.apiPort, `/pins/ipfs/${root}/e/f`, undefined, 'POST'), 200)
    assert.equal(await statusOf(gateway, `/ipfs/${root}/e/f?format=car`), 410)
  })

  it('show their faults in the log, in workers and in doctor, and follow the key at a reload', async () => {
    const other = peers[1]!
    const settings = join(other.folder, 'service.json')
    const config = JSON.parse(await readFile(settings, 'utf8')) as { cluster: object }
    await writeFile(join(other.folder, 'own.deny'), `/ipfs/Qmistake\n/ipfs/${cidOf(OWN, 'a')}\n`)
    await writeFile(
      settings,
      JSON.stringify({ ...config, cluster: { ...config.cluster, denylist_files: ['own.deny'] } })
    )
    assert.match((await other.ctl('reload')).stdout, /cluster\.denylist_files/)
    assert.equal(await statusOf(other.apiPort, `/ipfs/${cidOf(OWN, 'a')}`), 410)
    const fault = /own\.deny, line 1: \\?"Qmistake\\?" is not a CID/
    const [workers, here, there] = await Promise.all([other.ctl('workers'), other.ctl('doctor'), peer.ctl('doctor')])
    for (const text of [other.log, workers.stdout, here.stdout]) assert.match(text, fault)
    assert.match(there.stdout, /other: a denylist file cannot be read, or has an invalid line/)

    await writeFile(join(other.folder, 'own.deny'), '<html>503</html>')
    await until('an alert is raised', async () =>
      (await peer.client.healthAlerts()).some(({ name, peer }) => name === 'unusable_denylists' && peer === other.id)
    )
    assert.equal(await statusOf(other.apiPort, `/ipfs/${cidOf(OWN, 'a')}`), 410)
  })
})
