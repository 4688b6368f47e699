/** What strangers get from a peer: nothing private from the cache of a real nginx, and no script of their own in a real Chromium. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, it } from 'node:test'
import { inlineFile, inlineFolder } from '../../../packages/gateway/test/inline-cids.ts'
import { findChromium, openBrowser } from '../support/browser.ts'
import { Daemon, freePort, until } from '../support/daemon.ts'
import { startNginx, withoutNginx } from '../support/nginx.ts'

const chromium = findChromium()
const gatewayPort = await freePort()
const gateway = `http://127.0.0.1:${gatewayPort}`
let peer: Daemon
let site: string

async function ctl(...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await peer.ctl(...words)
  assert.equal(code, 0, stderr)
  return stdout.trim()
}

before(async () => {
  const env = { CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${gatewayPort}` }
  peer = await Daemon.init({ name: 'one', env })
  await peer.start().ready()
  const folder = join(peer.folder, 'site')
  await mkdir(folder)
  await writeFile(join(folder, 'page.html'), '<!doctype html><p>A stored page')
  await writeFile(join(folder, 'large'), randomBytes(600_000))
  site = await ctl('add', '-r', '--quieter', folder)
})
after(() => peer.remove())

it('runs content inside a CID only after it is pinned', {
  skip: !chromium && 'Chromium is not installed'
}, async () => {
  await using browser = await openBrowser(chromium!)
  const tab = await browser.newPage()
  const code = 'self.ran=1'
  const script = inlineFile(code)
  const html = inlineFile(`<html><script>${code}</script>`)
  const svg = inlineFile(`<svg xmlns="http://www.w3.org/2000/svg" onload="${code}"/>`)
  const xml = inlineFile(`<script xmlns="http://www.w3.org/1999/xhtml">${code}</script>`)
  const folder = inlineFolder({ 'index.html': html })
  const pages = [`${html}`, `${svg}`, `${xml}?filename=a.xml`, `${xml}?filename=a.xhtml`, `${folder}/`]
  const element = (url: string): string =>
    `new Promise((onload) => document.body.append(Object.assign(document.createElement('script'), { src: '${url}', onload, onerror: onload }))).then(() => self.ran === 1)`
  const succeeds = (call: string): string => `${call}.then(() => true, () => false)`
  const loaders = [
    element(`/ipfs/${script}?filename=a.html`),
    element(`/ipfs/${script}?filename=a.js`),
    succeeds(`import('/ipfs/${script}?filename=a.js')`),
    succeeds(`navigator.serviceWorker.register('/ipfs/${script}/?filename=a.js')`)
  ]
  async function whatRuns(): Promise<unknown[]> {
    const results: unknown[] = []
    for (const page of pages) {
      await tab.goto(`${gateway}/ipfs/${page}`)
      results.push(await tab.evaluate('self.ran === 1'))
    }
    for (const loader of loaders) {
      await tab.goto(`${gateway}/ipfs/${site}/page.html`)
      results.push(await tab.evaluate(loader))
    }
    return results
  }
  const all = (value: boolean): boolean[] => [...pages, ...loaders].map(() => value)
  assert.deepEqual(await whatRuns(), all(false))

  await tab.goto(`${peer.api}/id`)
  assert.equal(await (await fetch(`${peer.api}/ipfs/${script}`)).text(), code)
  assert.equal(await tab.evaluate(element(`/ipfs/${script}`)), false)

  // The browser keeps its cache.
  for (const cid of [script, html, svg, xml, folder]) await peer.client.pin(cid.toString())
  assert.deepEqual(await whatRuns(), all(true))
})

it('leaves nothing that needs a token in the cache of nginx', { skip: withoutNginx }, async (t) => {
  const token = await ctl('token', 'create', '--role', 'read')
  await peer.client.names.create('www')
  const [name] = /\/ipns\/k51\w+/.exec(await ctl('publish', join(peer.folder, 'site'), '--name', 'www'))!
  const [port, apiPort] = [await freePort(), await freePort()]
  const server = (from: number, to: string): string =>
    `server { listen 127.0.0.1:${from}; location / { proxy_pass ${to}; proxy_http_version 1.1; proxy_cache all; proxy_cache_valid 200 301 1h; add_header X-Cache $upstream_cache_status; } }`
  const servers = `proxy_cache_path cache keys_zone=all:1m; ${server(port, gateway)} ${server(apiPort, peer.api)}`
  t.after(await startNginx(peer.folder, servers))
  const root = `/ipfs/${site}`
  const ofGateway = [
    ...['', '/', '/page.html', '/large', '?format=raw', '?format=car', '?format=tar'].map((rest) => root + rest),
    ...[`${name}/page.html`, `${name}?format=ipns-record`, `/routing/v1${name}`]
  ].map((path) => `http://127.0.0.1:${port}${path}`)
  const urls = [...ofGateway, ...[`${root}/large`, '/allocations'].map((path) => `http://127.0.0.1:${apiPort}${path}`)]
  async function get(url: string, headers: Record<string, string> = {}): Promise<Response> {
    const answer = await fetch(url, { headers, redirect: 'manual' })
    await answer.arrayBuffer()
    return answer
  }

  // This shows that nginx keeps each of these answers if it may.
  for (const url of urls.filter((text) => !text.includes('/routing/'))) {
    const other = `${url}${url.includes('?') ? '&' : '?'}local=false`
    await until(`nginx keeps ${url}`, async () => (await get(other)).headers.get('x-cache') === 'HIT')
  }
  await peer.stop()
  await peer.start([], { CLUSTER_GATEWAY_ANONYMOUSROLE: 'none', CLUSTER_RESTAPI_ANONYMOUSROLE: 'none' }).ready()
  for (const url of urls)
    for (const Authorization of [`Bearer ${token}`, `Basic ${btoa(`:${token}`)}`]) {
      const { status, headers } = await get(url, { Authorization })
      assert.ok(status === 200 || status === 301, `${status} ${url}`)
      assert.equal((await get(url)).status, 401, url)
      assert.match(headers.get('cache-control')!, /^private(?!.*public)/, url)
    }
})
