/**
 * The commands of the GitHub action ipshipyard/ipfs-deploy-action, with the real programs, through nginx with TLS. The second peer reaches its Kubo
 * through nginx too, with a password.
 */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { createClient, type QuorateClient, waitForStatus } from '@quorate/client'
import { Daemon, freePort, run, until } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'
import { startNginx, withoutNginx } from '../support/nginx.ts'
import { outsideProgram } from '../support/outside-programs.ts'

const [ipfs, clusterCtl] = [outsideProgram('ipfs'), outsideProgram('ipfs-cluster-ctl')]
const KUBO_SECRET = 'basic:peer:of-kubo'

for (const node of ['the embedded node', 'Kubo']) {
  describe(`a deployment to a peer with ${node}`, { skip: withoutKubo || withoutNginx }, () => {
    const owned = new AsyncDisposableStack()
    let runner: Kubo
    let peer: Daemon
    let client: QuorateClient
    let token = ''
    const ports = { rest: 0, proxy: 0, pinning: 0, kubo: 0 }
    const certificate = () => join(runner.folder, 'cert.pem')
    const inRunner = (command: readonly string[], ...words: string[]) =>
      run(command, words, { env: { ...runner.env, SSL_CERT_FILE: certificate() } })

    before(async () => {
      runner = owned.adopt(await Kubo.init(), (some) => some.remove())
      for (const name of ['rest', 'proxy', 'pinning', 'kubo'] as const) ports[name] = await freePort()
      const [proxyPort, pinningPort] = [await freePort(), await freePort()]
      peer = await Daemon.init({
        name: 'one',
        initArgs: node === 'Kubo' ? ['--ipfs', `/ip4/127.0.0.1/tcp/${ports.kubo}/https`] : [],
        env: {
          CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: 'ci:pass-word',
          CLUSTER_RESTAPI_TRUSTEDPROXIES: '127.0.0.1',
          CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${pinningPort}`,
          CLUSTER_PINSVCAPI_ANONYMOUSROLE: 'none',
          CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${proxyPort}`,
          CLUSTER_IPFSPROXY_ANONYMOUSROLE: 'none',
          CLUSTER_IPFSPROXY_TRUSTEDPROXIES: '127.0.0.1'
        }
      })
      owned.defer(() => peer.remove())
      let servers =
        server(ports.rest, peer.apiPort) + server(ports.proxy, proxyPort) + server(ports.pinning, pinningPort)
      if (node === 'Kubo') {
        const API = { Authorizations: { peer: { AuthSecret: KUBO_SECRET, AllowedPaths: ['/api/v0'] } } }
        const kubo = owned.adopt(await Kubo.init({ API }), (some) => some.remove())
        servers += server(ports.kubo, Number((await kubo.start()).api.split('/').at(-1)))
      }
      owned.defer(await startNginx(runner.folder, servers))
      const env = node === 'Kubo' ? { CLUSTER_IPFSHTTP_NODEAUTHSECRET: KUBO_SECRET } : {}
      await peer.start([], { ...env, NODE_EXTRA_CA_CERTS: certificate() }).ready()
      client = createClient({
        baseUrl: `https://127.0.0.1:${ports.rest}`,
        basicAuth: 'ci:pass-word',
        verifyCertificate: false
      })
      token = (await until('nginx answers', () => client.tokenCreate({ role: 'pin' }))).token
    })
    after(() => owned.disposeAsync())

    /** Makes the archive of a new site. It is larger than the buffers of nginx. */
    async function build(): Promise<{ cid: string; car: string }> {
      const site = join(runner.folder, `site-${randomBytes(4).toString('hex')}`)
      await mkdir(site)
      await writeFile(join(site, 'index.html'), site)
      await writeFile(join(site, 'video'), randomBytes(5_000_000))
      const cid = await runner.ipfs('add', '--cid-version', '1', '--chunker', 'size-1048576', '-Q', '-r', site)
      await inRunner(['sh', '-c', '"$0" dag export "$1" > "$2"'], ipfs.command[0]!, cid, `${site}.car`)
      return { cid, car: `${site}.car` }
    }
    const isPinned = (cid: string) =>
      waitForStatus(client, cid, { status: 'pinned', limit: 0, intervalMs: 50, signal: AbortSignal.timeout(20_000) })

    it('takes `ipfs-cluster-ctl add` with a password or a token', { skip: clusterCtl.skip }, async () => {
      const { cid, car } = await build()
      const add = (password: string, name: string) => {
        const host = ['--enc=json', '--host', `/dns/localhost/tcp/${ports.rest}`, '--basic-auth', `ci:${password}`]
        return inRunner(
          clusterCtl.command,
          ...host,
          'add',
          '--format=car',
          '--local',
          '--name',
          name,
          '--expire-in',
          '720h',
          car
        )
      }
      assert.notEqual((await add('wrong', 'site')).code, 0)
      for (const [password, name] of [
        ['pass-word', 'org/site/4f2a'],
        [token, 'org-site-4f2a']
      ] as const) {
        const { code, stdout, stderr } = await add(password, name)
        assert.equal(code, 0, stdout + stderr)
        assert.ok(stdout.includes(cid), stdout)
        const { pin } = await client.allocation(cid)
        assert.deepEqual([pin.name, Math.round((pin.expireAtMs! - Date.now()) / 3_600_000)], [name, 720])
      }
      await isPinned(cid)
    })

    it('takes `ipfs dag import` with a token, and then its name from `ipfs pin remote`', async () => {
      const { cid, car } = await build()
      const send = (secret: string) =>
        inRunner(
          ipfs.command,
          'dag',
          'import',
          car,
          '--api',
          `/dns/localhost/tcp/${ports.proxy}/https`,
          '--api-auth',
          secret
        )
      const refused = await send(KUBO_SECRET)
      assert.notEqual(refused.code, 0)
      assert.match(refused.stderr, /unauthorized/)
      for (const secret of [`bearer:${token}`, `basic:ci:${token}`]) {
        const { code, stdout, stderr } = await send(secret)
        assert.equal(code, 0, stdout + stderr)
        assert.match(stdout, new RegExp(`Pinned root\\s+${cid}\\s+success`))
      }
      await isPinned(cid)
      await runner.ipfs('pin', 'remote', 'service', 'add', 'pinata', `https://localhost:${ports.pinning}`, token)
      const named = await inRunner(
        ipfs.command,
        'pin',
        'remote',
        'add',
        '--service=pinata',
        '--background',
        '--name=site',
        cid
      )
      assert.equal(named.code, 0, named.stderr)
      assert.equal((await client.allocation(cid)).pin.name, 'site')
      assert.doesNotMatch(peer.log, /of-kubo/)
    })
  })
}

function server(port: number, target: number): string {
  return `server {
    listen 127.0.0.1:${port} ssl; ssl_certificate cert.pem; ssl_certificate_key key.pem;
    location / {
      proxy_pass http://127.0.0.1:${target};
      proxy_http_version 1.1;
      proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
      proxy_set_header X-Forwarded-Host $http_host;
      proxy_set_header X-Forwarded-Proto $scheme;
      client_max_body_size 0; proxy_request_buffering off; proxy_buffering off;
    }
  }`
}
