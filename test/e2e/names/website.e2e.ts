/**
 * Follows docs/start/website.md on the test bed, with a real Caddy and a real nginx. The bed has its own DNS server and its own certificate authority,
 * and no way to a public one. A real Kubo fetches from each proxy, and from the gateway's own TLS listener, over HTTPS alone.
 */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { after, before, describe, it, type TestContext } from 'node:test'
import { until } from '../support/daemon.ts'
import { Bed, type Host, type Running, skipWithoutHosts } from '../support/hosts.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'
import { Section } from '../support/manual.ts'
import { prepareNginx, withoutNginx } from '../support/nginx.ts'
import { outsideProgram } from '../support/outside-programs.ts'
import { quote } from '../support/running.ts'

const PAGE = 'docs/start/website.md'
const SITE = 'www.example.org'
const INDEX = `<!doctype html>${'<p>Hello'.repeat(200)}`
const caddy = outsideProgram('caddy')
const example = (heading: string, language: string): string =>
  new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, 's').exec(new Section(PAGE, heading).text)![1]!

const DNS_SERVER = `const { serveDns } = await import('${import.meta.resolve('../../../packages/service/test/features/names/fixtures.ts')}')
console.log('DNS on', (await serveDns(JSON.parse(process.argv[1]))).address)`

/** Its root stays in its home folder. */
const AUTHORITY = `{
  skip_install_trust
}
authority.test {
  tls internal
  acme_server
}`

describe('a website behind a reverse proxy', { skip: skipWithoutHosts }, () => {
  let bed: Bed
  let web: Host
  let visitor: Host
  let peer: Running
  let site: string

  before(async () => {
    bed = await Bed.create()
    web = await bed.host('web', { lan: '192.168.1.10/24' })
    visitor = await bed.host('visitor', { lan: '192.168.1.20/24' })
    await bed.addName(SITE, web.address)
    await mkdir(web.file('public', 'blog'), { recursive: true })
    await writeFile(web.file('public', 'index.html'), INDEX)
    await writeFile(web.file('public', 'blog', 'index.html'), 'blog')
    await writeFile(web.file('public', 'large'), randomBytes(2_500_000))
    await web.run('quorate-service init')
    const first = await web.start('quorate-service daemon').ready()
    const steps = new Section(PAGE)
    const create = steps.take('quorate-ctl name create')
    await web.run(create)
    const [name] = /\/ipns\/k51\w+/.exec(await web.run(steps.take('quorate-ctl publish')))!
    site = (await web.run('quorate-ctl add -r --quieter public')).trim()
    await first.stop()

    const zone = JSON.stringify({ [`_dnslink.${SITE}`]: [[`dnslink=${name}`]] })
    const dns = await web.start(`node --input-type=module -e ${quote(DNS_SERVER)} ${quote(zone)}`).logged(/DNS on .*\n/)
    const set = 'quorate-service config set'
    await web.run(new Section(PAGE, 'HTTPS with a reverse proxy').take(set).replace(SITE, `${SITE},new.example.org`))
    await web.run(`${set} cluster.dns_servers ${/DNS on (.*)/.exec(dns.log)![1]}`)
    peer = await web.start('quorate-service daemon').ready()
  })
  after(() => bed.close())

  /** @param root - the file with the only certificate that the visitor trusts */
  async function visit(root: string): Promise<void> {
    const get = (path: string, ...words: string[]) =>
      visitor.http(`https://${SITE}${path}`, ['--cacert', root, ...words])
    const page = await until('the proxy has its certificate', () => get('/', '--compressed'))
    assert.deepEqual([page.status, page.body, page.headers['content-type']], [200, INDEX, 'text/html; charset=utf-8'])
    assert.match(page.headers['content-encoding']!, /gzip|zstd/)
    assert.equal((await get('/', '--compressed', '-H', `If-None-Match: ${page.headers.etag}`)).status, 304)
    assert.equal((await get('/', '--range', '2-8')).body, 'doctype')
    assert.equal((await visitor.http(`http://${SITE}/blog/?a`)).headers.location, `https://${SITE}/blog/?a`)
    const forged = ['-H', 'X-Forwarded-Prefix: /other', '-H', 'X-Forwarded-Host: new.example.org']
    assert.equal((await get('/blog', ...forged)).headers.location, '/blog/')
    assert.equal((await get('/blog/', ...forged)).body, 'blog')
  }

  /** Kubo learns of the gateway from its `/routing/v1`, and has no libp2p connection. With `Bitswap.Libp2pEnabled` off, it would not fetch at all. */
  function fetchWithKubo(t: TestContext, root: string, origin = `https://${SITE}`): Promise<void> {
    return t.test('and Kubo fetches it over HTTPS alone', { skip: withoutKubo }, async (inner) => {
      const kubo = await Kubo.init()
      inner.after(() => kubo.remove())
      const file = `${kubo.folder}/config`
      const overHttps = {
        Routing: { Type: 'delegated', DelegatedRouters: [origin] },
        HTTPRetrieval: { Enabled: true, Allowlist: [SITE] },
        Provide: { Enabled: false }
      }
      await writeFile(file, JSON.stringify({ ...JSON.parse(await readFile(file, 'utf8')), ...overHttps }))
      const variables = Object.entries({ ...kubo.env, SSL_CERT_FILE: root }).map(([name, value]) => `${name}=${value}`)
      const ipfs = ['env', ...variables, ...outsideProgram('ipfs').command].map(quote).join(' ')
      const daemon = visitor.start(`${ipfs} daemon`)
      try {
        await daemon.logged('Daemon is ready')
        const copy = `copy-${randomBytes(4).toString('hex')}`
        await visitor.run(`${ipfs} --timeout=60s get -o ${copy} ${site}`)
        for (const name of ['large', 'index.html', 'blog/index.html'])
          assert.ok((await readFile(visitor.file(copy, name))).equals(await readFile(web.file('public', name))), name)
        assert.equal((await visitor.run(`${ipfs} swarm peers`)).trim(), '')
      } finally {
        await daemon.stop('SIGKILL')
      }
    })
  }

  async function startNginx(servers: string): Promise<Running> {
    // In a namespace of users, nginx could not give its folders to another one.
    const command = [...(await prepareNginx(web.home, servers, SITE)), '-g', 'user root;']
    return web.start(command.map(quote).join(' '))
  }

  it('is served by Caddy, which gets its certificate by ACME', { skip: caddy.skip }, async (t) => {
    const authority = await bed.host('authority.test', { lan: '192.168.1.30/24' })
    const command = new Section(PAGE, 'Caddy').take('caddy run').replace('caddy', quote(caddy.command[0]!))
    await writeFile(authority.file('Caddyfile'), AUTHORITY)
    await authority.start(command).logged('certificate obtained successfully')
    const root = authority.file('.local/share/caddy/pki/authorities/local/root.crt')
    const options = `{\nacme_ca https://authority.test/acme/local/directory\nacme_ca_root ${root}\n}\n`
    await writeFile(web.file('Caddyfile'), options + example('Caddy', 'caddyfile'))
    const proxy = web.start(command)
    t.after(() => proxy.stop('SIGKILL'))
    await proxy.logged('certificate obtained successfully')
    await visit(root)
    await fetchWithKubo(t, root)
  })

  it('is served by nginx', { skip: withoutNginx }, async (t) => {
    const proxy = await startNginx(example('nginx', 'nginx').replaceAll(`/etc/ssl/${SITE}`, web.home))
    t.after(() => proxy.stop('SIGKILL'))
    await visit(web.file('cert.pem'))
    await fetchWithKubo(t, web.file('cert.pem'))
  })

  it('names each usual mistake as the manual does', { skip: withoutNginx }, async (t) => {
    const untrusted = 'proxy_bind 127.0.0.2; proxy_set_header X-Forwarded-Host $host;'
    const mistakes = [
      [untrusted, 404, 'trusted_proxies'],
      [`${untrusted} proxy_set_header Host new.example.org;`, 404, 'trusted_proxies'],
      ['', 404, 'must pass on the Host header'],
      ['proxy_set_header Host other.example.org;', 403, 'allowed_hosts'],
      ['proxy_set_header Host new.example.org;', 404, 'has no TXT record']
    ] as const
    const servers = mistakes.map(
      ([lines], at) => `server { listen ${81 + at}; location / { proxy_pass http://127.0.0.1:8080; ${lines} } }`
    )
    const proxy = await startNginx(servers.join('\n'))
    t.after(() => proxy.stop('SIGKILL'))
    const causes = [...new Set(mistakes.map(([, , cause]) => cause))]
    for (const [at, [lines, status, cause]] of mistakes.entries()) {
      const answer = await until('nginx answers', () => visitor.http(`http://${SITE}:${81 + at}/`))
      const named = causes.filter((text) => answer.body.includes(text))
      assert.deepEqual([answer.status, named], [status, [cause]], `${lines}: ${answer.body}`)
      new Section(PAGE, 'If the site does not appear').assertShows(`| \`${cause}\` |`)
    }
    await peer.logged('api.gateway.trusted_proxies')
    assert.equal(peer.log.match(/ignores the X-Forwarded headers from 127\.0\.0\.2\b/g)?.length, 1)
  })

  it('is served by the TLS listener of the gateway', { skip: withoutNginx }, async (t) => {
    // Only for the certificate.
    await prepareNginx(web.home, '', SITE)
    await peer.stop()
    const settings = [
      'CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS=/ip4/0.0.0.0/tcp/8443',
      `CLUSTER_GATEWAY_SSLCERTFILE=${web.file('cert.pem')}`,
      `CLUSTER_GATEWAY_SSLKEYFILE=${web.file('key.pem')}`
    ]
    peer = await web.start(`env ${settings.map(quote).join(' ')} quorate-service daemon`).ready()
    const origin = `https://${SITE}:8443`
    for (const version of ['--http2', '--http1.1'])
      await until(
        'the site is served',
        async () => (await visitor.http(origin, [version, '--cacert', web.file('cert.pem')])).body === INDEX
      )
    await fetchWithKubo(t, web.file('cert.pem'), origin)
  })
})
