/** The web page for an admin and for an owner, in a real browser, on a peer whose REST API is closed. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { createClient, type QuorateClient } from '@quorate/client'
import type { Browser, Page } from 'playwright-core'
import { drop, findChromium, openBrowser, openPage, problemsOf } from '../support/browser.ts'
import { cleanUp, type Daemon, freePort, initPeers, run } from '../support/daemon.ts'
import { PageUser } from '../support/page-user.ts'

const chromium = findChromium()
const script = '<img src=x onerror=document.title="hacked">'

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true })
const links = (page: Page) => page.getByRole('navigation', { name: 'Pages' }).getByRole('link')
const visit = (page: Page, title: string): Promise<void> => links(page).getByText(title).click()
async function check(page: Page, name: string): Promise<void> {
  assert.deepEqual(await problemsOf(page), [], name)
}

/** Fills in the open dialog by the names of its fields, and presses its button. */
async function submit(page: Page, action: string, values: Readonly<Record<string, string>> = {}): Promise<void> {
  const dialog = page.getByRole('dialog')
  for (const [name, value] of Object.entries(values)) await dialog.locator(`[name=${name}]`).fill(value)
  await dialog.getByRole('button', { name: action, exact: true }).click()
}

async function signIn(page: Page, token: string): Promise<void> {
  await page.getByLabel('Access token').fill(token)
  await button(page, 'Sign in').click()
}

/** Reads the token in the open dialog, and closes that. */
async function takeSecret(page: Page): Promise<string> {
  const token = (await page.getByText(/^quorate_/).textContent())!
  await check(page, 'secret')
  await submit(page, 'Close')
  // A dialog is hidden at once, but its `close` event removes it only with the next frame.
  await page.getByText(token).waitFor({ state: 'detached' })
  return token
}

describe('the web page with owners', { skip: chromium === undefined && 'Chromium is not installed' }, () => {
  let peers: readonly Daemon[] = []
  let browser: Browser
  let client: QuorateClient
  let admin: Page
  /** The page of a user who is no admin. */
  let guest: Page
  let files = ''
  let adminToken = ''
  let ownerToken = ''
  const errors: string[] = []
  /** The requests of the guest's page that the peer has refused. */
  const refused: string[] = []

  const dropOnName = async (page: Page, path: string): Promise<void> => {
    const { x, y } = (await page.getByRole('heading', { name: 'www', exact: true }).boundingBox())!
    await drop(page, [join(files, path)], { x: x + 9, y: y + 9, text: '' })
  }

  before(async () => {
    peers = await initPeers(1)
    const peer = peers[0]!.start([], {
      CLUSTER_RESTAPI_ANONYMOUSROLE: 'none',
      CLUSTER_GATEWAY_ANONYMOUSROLE: 'none',
      CLUSTER_KEEPREMOVED: '1h',
      CLUSTER_IPFSPROXY_ANONYMOUSROLE: 'admin',
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: '/ip4/127.0.0.1/tcp/0'
    })
    browser = await openBrowser(chromium!)
    await peer.ready()
    const token = (await run(peer.programs.service, ['--config', peer.folder, 'admin-token'])).stdout.trim()
    adminToken = token
    client = createClient({ baseUrl: peer.api, token })
    files = await mkdtemp(join(tmpdir(), 'quorate-ui-'))
    const contents = {
      'one/index.html': 'one',
      'one/.env': 'secret',
      'keys/id_rsa': 'secret',
      'two/index.html': 'two',
      'empty/.keep': ''
    }
    for (const [file, content] of Object.entries(contents)) {
      await mkdir(dirname(join(files, file)), { recursive: true })
      await writeFile(join(files, file), content)
    }
    admin = await openPage(browser, `${peer.api}/ui/sign-in`, { width: 1440 }, errors)
    await signIn(admin, token)
  })
  after(async () => {
    await browser?.close()
    await cleanUp(peers)
    await rm(files, { recursive: true, force: true })
  })

  it('tells nothing of the cluster without credentials, and asks for them', async () => {
    const page = await fetch(`${peers[0]!.api}/ui/`)
    assert.equal(page.status, 401)
    assert.match(page.headers.get('WWW-Authenticate') ?? '', /Basic/)
    assert.match(await page.text(), /data-needs-token/)
    assert.equal((await fetch(`${peers[0]!.api}/ui/session`)).status, 401)
  })

  it('protects a pin and changes its copies, and keeps its other options', async () => {
    const options = {
      name: 'of the operators',
      metadata: { a: 'b' },
      expireAtMs: Date.UTC(2100, 0),
      mode: 'direct'
    } as const
    const { cid } = await client.pin('f015500020fff', options)
    const { pin: first } = await client.allocation(cid)
    await visit(admin, 'Pins')
    await admin.getByRole('link', { name: options.name }).click()
    await button(admin, 'Protect').click()
    await button(admin, 'Unprotect').waitFor()
    assert.ok(await button(admin, 'Unpin').isDisabled())
    await button(admin, 'Change copies').click()
    await admin.getByLabel('On every peer').uncheck()
    await submit(admin, 'Change', { min: '2', max: '2' })
    await admin
      .getByRole('dialog')
      .getByText(/Not enough/)
      .waitFor()
    await check(admin, 'copies')
    await submit(admin, 'Change', { min: '1' })
    await admin.getByText('Copies wanted: 1 to 2').waitFor()
    const { pin } = await client.allocation(cid)
    const changed = { replicationFactorMin: 1, replicationFactorMax: 2, allocations: [peers[0]!.id], protected: true }
    assert.deepEqual(pin, { ...first, ...changed, timestampMs: pin.timestampMs })
    await button(admin, 'Unprotect').click()
    await button(admin, 'Protect').waitFor()
  })

  it('shows 10,000 owners a page at a time, and sorts and searches them', async () => {
    const limits = { quota: 9_000_000, max_pins: 0, max_copies: 0, created: '2026-01-01T00:00:00Z' }
    const lines = Array.from({ length: 10_000 }, (_, at) =>
      JSON.stringify({ name: `o${10_000 + at}`, ...limits, pins: at, bytes: at * 1000 })
    )
    await admin.route('**/owners', (route) => route.fulfill({ body: `${lines.join('\n')}\n` }))
    await visit(admin, 'Owners')
    await button(admin, 'Next').click()
    await admin.getByText('51 to 100 of 10,000').waitFor()
    await button(admin, 'Storage').click()
    await admin.getByRole('row', { name: /^o19999 10 MB of 9.0 MB/ }).waitFor()
    await admin.getByRole('searchbox').fill('o12345')
    await button(admin, 'Limits: o12345').waitFor()
    await check(admin, 'an owner')
    await admin.getByRole('searchbox').fill('')
    await admin.unrouteAll()
  })

  it('shows a new token once, and only its names to a token for some names', async () => {
    await Promise.all(['www', 'shop'].map((label) => client.names.create(label)))
    await visit(admin, 'Tokens')
    await button(admin, 'Create a token').click()
    await submit(admin, 'Create', { name: script, names: 'www, docs', days: '2' })
    const token = await takeSecret(admin)
    await admin.getByRole('row', { name: script }).getByText('publishes www, docs').waitFor()
    assert.ok(!(await admin.content()).includes(token))
    const made = (await Array.fromAsync(client.tokens())).find(({ name }) => name === script)!
    assert.equal(Math.round((made.expireAtMs! - Date.now()) / 3_600_000), 48)
    await admin.setViewportSize({ width: 360, height: 740 })
    await check(admin, 'tokens')

    // The browser sends the token as a password.
    const credentials = { username: '', password: token }
    guest = await openPage(browser, `${peers[0]!.api}/ui/#/cluster`, { width: 1200, credentials }, errors)
    // The page may ask for a pin that has just been removed.
    guest.on(
      'response',
      (answer) =>
        answer.status() >= 400 && answer.status() !== 404 && refused.push(`${answer.status()} ${answer.url()}`)
    )
    await button(guest, 'Upload a folder to www').waitFor()
    await guest.getByRole('link', { name: 'Change user' }).click()
    await signIn(guest, token.slice(0, -1))
    await guest.getByText('This is not a whole access token').waitFor()
    await check(guest, 'sign-in')
    await signIn(guest, token)
    await button(guest, 'Upload a folder to www').waitFor()
    assert.deepEqual(await links(guest).allTextContents(), ['Names'])
    assert.deepEqual(await guest.getByRole('heading', { level: 2 }).allTextContents(), ['www'])
    assert.equal(await button(guest, 'Remove www').count(), 0)
  })

  it('publishes a dropped and a chosen folder without hidden files, and marks the live version', async () => {
    await dropOnName(guest, 'one/index.html')
    await guest.getByText('drop one folder').waitFor()
    await dropOnName(guest, 'empty')
    await guest.getByText('it has only hidden files').waitFor()
    await dropOnName(guest, 'keys')
    await guest.getByText('id_rsa may be a secret').waitFor()
    await dropOnName(guest, 'one')
    await guest.getByText('Published as version 1 of www').waitFor()
    const chooser = guest.waitForEvent('filechooser')
    await button(guest, 'Upload a folder to www').press('Enter')
    await (await chooser).setFiles(join(files, 'two'))
    await guest.getByText('Published as version 2 of www').waitFor()
    await check(guest, 'names')

    const { cid } = (await client.versions.list('www')).versions[1]!
    const get = (path: string) =>
      fetch(`${peers[0]!.api}/ipfs/${cid}/${path}`, { headers: { Authorization: `Bearer ${adminToken}` } })
    assert.equal(await (await get('index.html')).text(), 'one')
    assert.ok(!(await get('.env')).ok)
    await button(guest, 'Versions www').click()
    await guest.getByRole('radio', { name: /^Version 2 Live/ }).waitFor()
    await guest.getByRole('radio', { name: /^Version 1/ }).check()
    await submit(guest, 'Switch')
    await guest.getByText(`/ipfs/${cid}`).waitFor()
    await visit(admin, 'Pins')
    assert.equal(
      await admin
        .getByRole('row', { name: /^www Live/ })
        .locator('code')
        .getAttribute('title'),
      cid
    )
    await check(admin, 'live')

    await admin.getByLabel('Folder', { exact: true }).setInputFiles(join(files, 'one'))
    await admin.getByText('Without 1 hidden file').waitFor()
    // It is the same content as the first version, which has no `.env`.
    const added = admin.getByRole('region', { name: 'Added' }).getByRole('link', { name: 'one' })
    assert.ok((await added.getAttribute('href'))?.includes(cid))
    await button(admin, 'Close').click()
  })

  it('signs out when the token is revoked', async () => {
    assert.deepEqual(refused, [])
    await visit(admin, 'Tokens')
    await button(admin, `Revoke ${script}`).click()
    await submit(admin, 'Revoke')
    await admin.getByText('The token is revoked.').waitFor()
    await guest.getByRole('alert').getByText('invalid token').waitFor()
    await guest.getByLabel('Access token').waitFor()
    refused.length = 0
  })

  it('downloads a file with the token, which a link could not carry', async () => {
    await visit(admin, 'Pins')
    await admin.getByLabel('Files').setInputFiles({ name: script, mimeType: 'text/html', buffer: Buffer.from('hello') })
    await admin.getByRole('table').getByRole('link', { name: script }).click()
    await admin.getByRole('region', { name: 'Added' }).getByRole('button', { name: 'Close' }).click()
    const [download] = await Promise.all([admin.waitForEvent('download'), button(admin, 'Download').click()])
    assert.equal(await readFile(await download.path(), 'utf8'), 'hello')
  })

  it('says what must be configured instead of copying a link that others cannot open', async () => {
    await button(admin, 'Copy link').click()
    await admin.getByText(/set api.gateway.public_url .* set api.gateway.anonymous_role/).waitFor()
    await admin.getByRole('status').getByRole('button', { name: 'Close' }).click()
  })

  it('creates an owner, changes its limits, and gives it a token', async () => {
    await visit(admin, 'Owners')
    await admin.getByText(/accepts requests without a token in .*ipfsproxy/).waitFor()
    await button(admin, 'Create an owner').click()
    await submit(admin, 'Create', { name: script })
    await admin.getByRole('alert').getByText('<img src=x').waitFor()
    await submit(admin, 'Create', { name: 'blog', quota: '1.5', pins: '100' })
    await button(admin, 'Limits: blog').click()
    assert.equal((await client.owner('blog')).quotaBytes, 1.5e9)
    await admin.getByLabel('Unit').selectOption('MB')
    await check(admin, 'limits')
    await submit(admin, 'Change', { copies: '1' })
    await admin.getByRole('row', { name: /blog .*0 B of 1.5 MB .*0 of 100 .*at most 1/ }).waitFor()

    await button(admin, 'New token: blog').click()
    await submit(admin, 'Create')
    ownerToken = await takeSecret(admin)
    await signIn(guest, ownerToken)
    await guest.getByRole('region', { name: 'Usage' }).getByText('0 B of 1.5 MB').waitFor()
    await guest.getByRole('heading', { name: 'No pins yet' }).waitFor()
    assert.deepEqual(await links(guest).allTextContents(), ['Pins', 'Files', 'Names', 'Trash'])
  })

  it('lets an owner publish, add and unpin without a refused request, and shows the error of its quota', async () => {
    await visit(guest, 'Names')
    await button(guest, 'Create a name').click()
    await submit(guest, 'Create', { label: 'www' })
    await guest.getByRole('dialog').waitFor({ state: 'detached' })
    await dropOnName(guest, 'two')
    await guest.getByText('Published as version 1 of www').waitFor()
    await visit(guest, 'Pins')
    await guest.getByText('Live: www').waitFor()
    await guest.getByRole('table').getByRole('link', { name: 'www' }).click()
    await button(guest, 'Change copies').click()
    await submit(guest, 'Change')
    await guest.getByText('Copies wanted: 1').waitFor()
    const owner = createClient({ baseUrl: peers[0]!.api, token: ownerToken })
    assert.deepEqual(
      (await owner.searchPins({})).pins.map(({ name }) => name),
      ['www']
    )
    await guest.getByLabel('Files').setInputFiles(join(files, 'one/index.html'))
    await guest.getByRole('table').getByRole('link', { name: 'index.html' }).click()
    await guest.getByRole('complementary').getByText('Pinned').waitFor()
    assert.equal(await button(guest, 'Protect').count(), 0)
    await check(guest, 'pins')
    await admin.goto(guest.url())
    await admin.getByRole('complementary').getByText('blog', { exact: true }).waitFor()
    await button(guest, 'Unpin').click()
    await submit(guest, 'Unpin')
    await guest.getByRole('complementary').waitFor({ state: 'detached' })
    await visit(guest, 'Trash')
    await button(guest, 'Restore index.html').waitFor()
    const { bytes } = await client.owner('blog')
    await button(guest, 'Empty the trash').click()
    await submit(guest, 'Empty')
    await guest
      .getByRole('region', { name: 'Usage' })
      .getByText(`${bytes - 'one'.length} B of 1.5 MB`)
      .waitFor()
    assert.deepEqual(refused, [])
    await writeFile(join(files, 'film'), randomBytes(20e6))
    await drop(guest, [join(files, 'film')])
    await guest
      .getByRole('region', { name: 'Added' })
      .getByText(/1\.5 MB/)
      .waitFor()
  })

  it('uploads, replaces, moves, copies, deletes and restores in the tree, as an admin and as an owner', async () => {
    const owner = createClient({ baseUrl: peers[0]!.api, token: ownerToken })
    for (const [page, { files: tree }] of [
      [admin, client],
      [guest, owner]
    ] as const) {
      const entry = (name: string) =>
        page.getByRole('table', { name: 'Entries' }).getByRole('link', { name, exact: true })
      const user = new PageUser(page, true)
      const change = async (name: string, action: string, values = {}): Promise<void> => {
        await user.act(name, action)
        await submit(page, action, values)
      }
      const closed = () => page.getByRole('dialog').waitFor({ state: 'detached' })
      const upload = (text: string) =>
        page
          .getByLabel('Files to upload')
          .setInputFiles({ name: script, mimeType: 'text/plain', buffer: Buffer.from(text) })
      await visit(page, 'Files')
      await page.getByRole('heading', { name: 'No entries' }).waitFor()
      await button(page, 'New folder').click()
      // A folder with this name must not be mistaken for the start of a content path.
      await submit(page, 'Create', { name: 'ipfs' })
      await entry('ipfs').click()
      await page.getByRole('heading', { name: 'No entries' }).waitFor()
      await upload('first')
      await entry(script).waitFor()
      await upload('second')
      await button(page, 'Replace').click()
      await page.getByRole('row', { name: / 6 B/ }).waitFor()
      await drop(page, [join(files, 'one')])
      await entry('one').waitFor()
      await page.getByRole('region', { name: 'Added' }).getByRole('button', { name: 'Close' }).click()
      await user.act(script, 'Copy')
      await user.submit('Copy here')
      await change(`Copy of ${script}`, 'Rename', { name: script })
      await page.getByRole('alert').getByText('exists already').waitFor()
      await check(page, 'renaming')
      await submit(page, 'Rename', { name: 'copy.txt' })
      await closed()
      await user.act('copy.txt', 'Move')
      await user.submit('↑ Up to Files', 'Move here')
      await change('one', 'Delete')
      await entry('one').waitFor({ state: 'detached' })
      await page.getByRole('link', { name: 'Deleted' }).click()
      const search = async (text: string): Promise<void> => {
        await page.getByRole('searchbox').fill(text)
        await page.getByRole('searchbox').blur()
      }
      await search('.ENV')
      await button(page, 'Restore /ipfs/one/.env').waitFor()
      await search('')
      await tree.write('/undone/a', 'a', { create: true, parents: true })
      await tree.rm('/undone/a')
      await button(page, 'Undo changes').click()
      await submit(page, 'Restore', { folder: '/undone' })
      await closed()
      assert.equal((await tree.stat('/undone/a')).size, 1)
      await button(page, 'Restore /ipfs/one').click()
      await submit(page, 'Restore', { to: '/back' })
      await closed()
      await check(page, 'removed files')
      await page.getByRole('link', { name: 'My files' }).click()
      await entry('back').waitFor()
      await change('back', 'Rename', { name: 'a\u202egpj.exe' })
      await closed()
      await change('a\\u202egpj.exe', 'Rename', { name: 'back' })
      await closed()
      await check(page, 'files')
      assert.equal((await tree.stat('/back/.env')).size, 'secret'.length)
      await entry('copy.txt').click()
      await page.getByRole('region', { name: 'Preview' }).getByText('second').waitFor()
      const [download] = await Promise.all([page.waitForEvent('download'), button(page, 'Download').click()])
      assert.equal(await readFile(await download.path(), 'utf8'), 'second')
    }
  })

  it('removes an owner only if it has nothing', async () => {
    await client.ownerCreate('idle')
    const idle = createClient({
      baseUrl: peers[0]!.api,
      token: (await client.tokenCreate({ role: 'pin', owner: 'idle' })).token
    })
    await idle.unpin((await Array.fromAsync(idle.add([{ path: 'a', content: new Blob(['kept']) }]))).at(-1)!.cid!)
    await visit(admin, 'Owners')
    await button(admin, 'Remove: blog').click()
    await submit(admin, 'Remove')
    await admin.getByRole('dialog').getByRole('alert').waitFor()
    await submit(admin, 'Cancel')
    await button(admin, 'Remove: idle').click()
    await submit(admin, 'Remove')
    await admin.getByRole('dialog').getByRole('alert').getByText('its trash keeps').waitFor()
    await admin.getByRole('dialog').getByRole('checkbox').check()
    await submit(admin, 'Remove')
    await button(admin, 'Remove: idle').waitFor({ state: 'detached' })
    assert.deepEqual(
      (await Array.fromAsync(client.owners())).map(({ name }) => name),
      ['blog']
    )
  })

  it('denies content, shows its reason as text, and allows it again', async () => {
    const cid = (await Array.fromAsync(client.add([{ path: 'a', content: new Blob(['a notice']) }]))).at(-1)!.cid!
    await visit(admin, 'Denials')
    await button(admin, 'Deny content').click()
    await submit(admin, 'Deny', { content: 'no CID', reason: script })
    await admin.getByRole('alert').waitFor()
    await submit(admin, 'Deny', { content: cid })
    await admin.getByRole('table').getByText(script).waitFor()
    await check(admin, 'denials')
    const listed = async () => (await Array.fromAsync(client.denials.list())).map((one) => [one.cid, one.reason])
    assert.deepEqual(await listed(), [[cid, script]])
    await button(admin, `Allow ${cid}`).click()
    await submit(admin, 'Allow')
    await admin.getByRole('heading', { name: 'No denials' }).waitFor()
    assert.deepEqual(await listed(), [])
  })

  it('forgets the token when the user signs out', async () => {
    await button(admin, 'Sign out').click()
    await admin.getByLabel('Access token').waitFor()
    assert.doesNotMatch(await admin.evaluate<string>('JSON.stringify(sessionStorage)'), /quorate_/)
  })

  it('runs no script of a name, and loads nothing from elsewhere', () => {
    assert.deepEqual(errors, [])
  })

  it('links to content by the public URL of the gateway, with a subdomain for each CID and name', async () => {
    const peer = peers[0]!
    const port = await freePort()
    const { cid } = (await Array.fromAsync(client.add([{ path: 'linked', content: new Blob(['linked']) }]))).at(-1)!
    assert.match(cid!, /^Qm/)
    await client.pin(cid!, { name: 'linked' })
    const { name } = (await client.names.list()).find(({ label }) => label === 'www')!
    await Promise.all([admin.goto('about:blank'), guest.goto('about:blank')])
    await peer.stop()
    const env = {
      CLUSTER_RESTAPI_ANONYMOUSROLE: 'none',
      CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}`,
      // Browsers resolve these names to loopback.
      CLUSTER_GATEWAY_PUBLICURL: `http://sites.localhost:${port}`,
      CLUSTER_GATEWAY_SUBDOMAINHOSTS: 'sites.localhost'
    }
    await peer.start([], env).ready()
    const page = await openPage(browser, `${peer.api}/ui/sign-in`, { width: 1440 }, errors)
    await signIn(page, adminToken)
    await visit(page, 'Names')
    await page.locator(`a[href="http://${name}.ipns.sites.localhost:${port}/"]`).waitFor()
    await visit(page, 'Pins')
    await page.getByRole('table').getByRole('link', { name: 'linked' }).click()
    const link = (await page.getByRole('link', { name: 'Open' }).getAttribute('href'))!
    assert.match(link, /^http:\/\/bafybei\w+\.ipfs\.sites\.localhost:\d+\/$/)
    assert.equal(await (await page.goto(link))!.text(), 'linked')
  })
})
