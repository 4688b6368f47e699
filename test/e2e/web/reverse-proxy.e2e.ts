/** A peer behind nginx, with the configurations of docs/secure/reverse-proxy.md. Only ports and files are replaced. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import type { IncomingMessage } from 'node:http'
import { Agent, type RequestOptions, request } from 'node:https'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { after, before, describe, it } from 'node:test'
import { createClient } from '@quorate/client'
import type { Browser } from 'playwright-core'
import { findChromium, openBrowser, openPage } from '../support/browser.ts'
import { contentCommandTests } from '../support/content-commands.ts'
import { contentPageTests } from '../support/content-page.ts'
import { type Daemon, defaultPrograms, run, until } from '../support/daemon.ts'
import { Section } from '../support/manual.ts'
import { withoutNginx } from '../support/nginx.ts'
import { example, ProxiedPeer } from '../support/proxied-peer.ts'

const chromium = findChromium()

describe('a peer behind nginx', { skip: withoutNginx }, () => {
  let peer: Daemon
  const proxied = new ProxiedPeer()
  let [token, base, gatewayUrl] = ['', '', '']
  const file = (name: string): string => join(peer.folder, name)
  const ctl = (...words: string[]) =>
    run(defaultPrograms.ctl, ['--host', base, '--no-check-certificate', '--token', token, ...words])

  async function ask(path: string, options: RequestOptions = { auth: `:${token}` }) {
    const sent = request(base + path, { rejectUnauthorized: false, agent: false, ...options }).end()
    const [answer] = (await once(sent, 'response')) as [IncomingMessage]
    return { status: answer.statusCode, headers: answer.headers, body: await buffer(answer) }
  }

  before(async () => {
    await proxied.start()
    ;({ peer, token, baseUrl: base, gatewayUrl } = proxied)
  })
  after(() => proxied.remove())

  it('takes a folder from quorate-ctl, whose first files are added long before the last is sent', async () => {
    const content = randomBytes(6_000_000)
    await mkdir(file('upload'))
    for (const name of ['a', 'b', 'c', 'd']) await writeFile(file(`upload/${name}`), content)
    const { code, stdout, stderr } = await ctl('--timeout', '40', 'add', '-r', '--quieter', file('upload'))
    assert.equal(code, 0, stdout + stderr)
    assert.ok((await ask(`/ipfs/${stdout.trim()}/d`)).body.equals(content))
    assert.match((await ctl('status')).stdout, new RegExp(stdout.trim()))
  })

  contentCommandTests(() => ({ baseUrl: base, adminToken: token, gatewayUrl, folder: peer.folder }))

  it('answers each line of a long list of pins, and sends events', async () => {
    const client = createClient({ baseUrl: `${base}/`, token, verifyCertificate: false, timeoutMs: 40_000 })
    let answers = 0
    for await (const _ of client.pinMany(Array(5000).fill(JSON.stringify({ cid: 'x'.repeat(4000) })))) answers++
    assert.equal(answers, 5000)
    for await (const { event } of client.events({ signal: AbortSignal.timeout(40_000) }))
      if (event.type === 'stats') break
  })

  it('keeps the prefix in redirects', async () => {
    assert.equal((await ask('/pins/?local=true')).headers.location, '/quorate/pins?local=true')
  })

  it('logs and limits each client by its own address, whatever it claims', async (t) => {
    let claimed = 0
    // With a handshake for each guess, a busy machine stays below the limit.
    const agent = new Agent({ keepAlive: true })
    t.after(() => agent.destroy())
    const guess = () =>
      ask('/id', {
        agent,
        localAddress: '127.0.0.2',
        auth: 'a:b',
        headers: { 'X-Forwarded-For': `10.0.0.${claimed++ % 250}` }
      })
    const refused = await until('a guess is refused', async () =>
      (await Promise.all(Array.from({ length: 60 }, guess))).find(({ status }) => status === 429)
    )
    assert.equal(refused.headers['retry-after'], '1')
    assert.match(String(refused.body), /too many requests from address 127\.0\.0\.2/)
    assert.equal((await ask('/id', { localAddress: '127.0.0.3' })).status, 401)
    assert.equal((await ask('/id', { localAddress: '127.0.0.2', auth: `:${token}` })).status, 200)
    await until('the log has it', async () => /^127\.0\.0\.2 .* 429/m.test(await readFile(file('access.log'), 'utf8')))
  })

  describe('the web page', { skip: !chromium && 'Chromium is not installed' }, () => {
    let browser: Browser
    before(async () => {
      browser = await openBrowser(chromium!)
    })
    after(() => browser?.close())

    contentPageTests(() => ({ browser, baseUrl: base, adminToken: token, gatewayUrl, folder: peer.folder }))

    it('adds and links a file, and shows the WebDAV address, for an admin whose browser sends the token as a password', async () => {
      const errors: string[] = []
      const tab = await openPage(
        browser,
        `${base}/ui`,
        { width: 1440, credentials: { username: '', password: token } },
        errors
      )
      tab.on('response', (answer) => {
        if (answer.status() >= 400 || !answer.url().startsWith(`${base}/`))
          errors.push(`${answer.status()} ${answer.url()}`)
      })
      await tab.reload()
      await tab.getByText('Healthy').first().waitFor()
      await tab.getByRole('navigation', { name: 'Pages' }).getByRole('link', { name: 'Pins' }).click()
      await tab
        .getByLabel('Files')
        .setInputFiles({ name: 'note.txt', mimeType: 'text/plain', buffer: Buffer.from('hello') })
      await tab.getByRole('region', { name: 'Added' }).getByRole('link', { name: 'note.txt' }).click()
      const button = tab.getByRole('complementary').getByRole('button', { name: 'Download' })
      const link = (await Promise.all([tab.waitForEvent('download'), button.click()]))[0].url()
      assert.ok(link.startsWith(`${base}/download/`), link)
      assert.equal(String((await ask(link.slice(base.length))).body), 'hello')

      await tab.getByRole('navigation', { name: 'Pages' }).getByRole('link', { name: 'Files' }).click()
      await tab.getByRole('button', { name: 'Connect with WebDAV' }).click()
      assert.equal(await tab.getByRole('dialog').getByLabel('Address').inputValue(), `${base}/dav/`)
      const guide = await tab.getByRole('link', { name: 'The guide' }).getAttribute('href')
      assert.match(String((await ask(`/ui/${guide}`)).body), /Open a tree with WebDAV/)
      assert.deepEqual(errors, [])
    })
  })

  it('serves an owner at the address that docs/start/host-for-others.md gives', async () => {
    const guide = new Section('docs/start/host-for-others.md')
    const address = /QUORATE_HOST=(\S+)/.exec(guide.take('export QUORATE_HOST'))![1]!
    assert.equal(address, JSON.parse(example('json')).public_url)
    assert.ok(!guide.left.some((line) => line.includes('api.restapi.')), 'the guide overrides proxy.json')
    const admin = (beginning: string) => ctl(...guide.take(beginning).split(' ').slice(1))
    await admin('quorate-ctl owner create')
    const owner = (await admin('quorate-ctl token create --role pin')).stdout.trim()
    const host = new URL(base).origin + new URL(address).pathname
    await writeFile(file('photo.jpg'), randomBytes(1000))
    const words = ['--host', host, '--no-check-certificate', '--token', owner, 'add', file('photo.jpg')]
    assert.match((await run(defaultPrograms.ctl, words)).stdout, /^added Qm/)
    assert.ok(
      (await ctl('upload-url', '--owner', 'blog', '--max-size', '20MB')).stdout.startsWith(`${address}/upload/`)
    )
  })
})
