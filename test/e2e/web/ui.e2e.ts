/** The web page in a real browser: every function on a phone and on a large screen, and an accessibility check of each view. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { type ClusterEvent, clusterEventCodec, encodeJson } from '@quorate/client'
import type { Browser, Page } from 'playwright-core'
import { drop, findChromium, openBrowser, openPage, problemsOf } from '../support/browser.ts'
import { cleanUp, type Daemon, initPeers, until } from '../support/daemon.ts'

const chromium = findChromium()
const script = '<img src=x onerror=document.title="hacked">'
/** No IPFS node has this block. */
const missing = 'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy'
const sizes = { phone: { width: 360, height: 740 }, desktop: { width: 1440, height: 900 } }

describe('the web page', { skip: chromium === undefined && 'Chromium is not installed' }, () => {
  let peers: readonly Daemon[] = []
  let browser: Browser
  /** One page for all tests, because opening one takes seconds on a busy machine. */
  let page: Page
  let files = ''
  let websiteCid = ''
  const errors: string[] = []

  const visit = async (title: 'Overview' | 'Pins' | 'Names' | 'Trash' | 'Cluster'): Promise<void> =>
    page.getByRole('navigation', { name: 'Pages' }).getByRole('link', { name: title }).click()
  const check = async (name: string): Promise<void> => assert.deepEqual(await problemsOf(page), [], name)

  before(async () => {
    const env = { CLUSTER_EMBEDDED_PINTIMEOUT: '3s', CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: '/ip4/127.0.0.1/tcp/0' }
    peers = await initPeers(3, { env })
    peers[0]!.start()
    browser = await openBrowser(chromium!)
    await peers[0]!.ready()
    await Promise.all(peers.slice(1).map((peer) => peer.start(['--bootstrap', peers[0]!.address]).ready()))
    files = await mkdtemp(join(tmpdir(), 'quorate-ui-'))
    for (const file of ['photos/2026/sea.txt', 'photos/index.txt', 'letters/to/you.txt', 'report.pdf', 'dropped.txt']) {
      await mkdir(dirname(join(files, file)), { recursive: true })
      await writeFile(join(files, file), `content of ${file.replace(/^(photos|letters)\//, '')}`)
    }
    const { client } = peers[0]!
    const add = async (name: string): Promise<void> => {
      for await (const _ of client.add([{ path: 'file', content: `content of ${name}` }], { name }));
    }
    await client.pin(missing, { name: 'lost film' })
    await add(script)
    for (const name of ['website', 'invoices 2026', 'backup-2026-11-03.tar.zst', 'lectures']) await add(name)
    page = await openPage(browser, `${peers[0]!.api}/ui/`, { width: 1440 }, errors)
  })
  after(async () => {
    await browser?.close()
    await cleanUp(peers)
    await rm(files, { recursive: true, force: true })
  })

  for (const [size, viewport] of Object.entries(sizes)) {
    it(`shows how the cluster is, and the reason of a failed copy, on a ${size}`, async () => {
      await page.setViewportSize(viewport)
      await visit('Cluster')
      // The peers of this test have one datacenter.
      const far = { name: 'far', reachable: false, servers: 0 }
      const near = { name: 'near', reachable: true, servers: 3, round_trip_ms: 0 }
      await page.route('**/datacenters', (route) => route.fulfill({ body: [near, far].map(toLine).join('') }))
      await visit('Overview')
      await page.getByRole('row', { name: /far.*No answer/ }).waitFor()
      await page.unrouteAll()
      await page.getByRole('heading', { name: /failed/ }).waitFor()
      await page.getByRole('link', { name: 'lost film' }).waitFor()
      assert.equal(await page.getByText('Healthy').count(), 3)
      await page.getByText('Every peer sees every other.').waitFor()
      await check(`overview on a ${size}`)
      await page.emulateMedia({ colorScheme: 'dark' })
      await check(`dark overview on a ${size}`)
      await page.emulateMedia({ colorScheme: 'light' })
    })

    it(`finds, pins, opens, retries and unpins on a ${size}`, async () => {
      await visit('Pins')
      await page.getByText('3 of 3').first().waitFor()
      await check(`pins on a ${size}`)
      await page.getByRole('link', { name: 'Largest' }).click()
      await page.getByRole('link', { name: 'lost film' }).waitFor({ state: 'detached' })
      await page.getByRole('row', { name: /^website .* 26 B$/ }).waitFor()
      await page.getByRole('link', { name: 'Content', exact: true }).click()
      await page.getByRole('row', { name: /^lost film .* unknown$/ }).waitFor()
      await page.getByRole('link', { name: script }).focus()
      await page.keyboard.press('ArrowDown')
      assert.notEqual(await page.locator(':focus').textContent(), script)

      // The list is read while the user still types.
      await page.getByRole('searchbox').fill('LOST ')
      await page.getByText('1 pin', { exact: true }).waitFor()
      await page.getByRole('searchbox').pressSequentially('film')
      await page.waitForURL(/search=LOST.film$/)
      await page.getByText('1 pin', { exact: true }).waitFor()
      await page.getByRole('link', { name: 'lost film' }).press('Enter')
      const details = page.getByRole('complementary')
      await details.getByText('Failed').first().waitFor()
      await check(`a pin on a ${size}`)
      await details.getByRole('button', { name: 'Retry' }).click()
      await page.getByText('The peers try again now.').waitFor()
      await details.getByRole('link', { name: 'Close' }).click()
      await page.getByRole('searchbox').fill('')
      await page.getByRole('link', { name: 'website' }).waitFor()
      await page.getByRole('link', { name: 'lost film' }).click()
      await details.getByText('Failed').first().waitFor()
      await details.getByRole('link', { name: 'Close' }).click()

      const { cid } = await firstPin(peers[0]!, 'website')
      await peers[0]!.client.pin(cid, { name: 'website', metadata: { team: 'web' } })
      await page.getByRole('button', { name: 'Pin a CID' }).click()
      const dialog = page.getByRole('dialog')
      await dialog.getByLabel('CID or path').fill('nonsense')
      await dialog.getByRole('button', { name: 'Pin' }).click()
      await dialog.getByRole('alert').waitFor()
      await check(`a dialog on a ${size}`)
      await dialog.getByLabel('CID or path').fill(cid)
      await dialog.getByLabel('Name').fill(`renamed ${size}`)
      await dialog.getByRole('button', { name: 'Pin' }).click()
      await details.getByRole('heading', { name: `renamed ${size}` }).waitFor()
      assert.deepEqual((await peers[0]!.client.allocation(cid)).pin.metadata, { team: 'web' })
      const link = await details.getByRole('link', { name: 'Open' }).getAttribute('href')
      assert.equal(await (await fetch(link!)).text(), 'content of website')

      await details.getByRole('button', { name: 'Unpin' }).click()
      await dialog.getByRole('button', { name: 'Unpin' }).click()
      await until('the pin is gone', async () => (await firstPin(peers[0]!, `renamed ${size}`, false)) === undefined)

      await peers[0]!.client.unpin((await firstPin(peers[0]!, script)).cid)
      await visit('Trash')
      await page.getByRole('cell', { name: script, exact: true }).waitFor()
      await check(`the trash on a ${size}`)
      await page.getByRole('button', { name: `Restore ${script}` }).click()
      await page.getByText('1 pin restored.').waitFor()
      await page.getByText('1 pin', { exact: true }).waitFor()
      await page.getByRole('button', { name: 'Restore all of these' }).click()
      await dialog.getByRole('button', { name: 'Restore' }).click()
      await page.getByRole('heading', { name: 'No removed pins' }).waitFor()
      assert.equal((await firstPin(peers[0]!, `renamed ${size}`)).cid, cid)
      // For the other screen.
      await peers[0]!.client.pin(cid, { name: 'website' })
    })

    it(`creates, publishes, exports, removes and imports a name on a ${size}`, async () => {
      const { client } = peers[1]!
      const dialog = page.getByRole('dialog')
      const open = (name: string) => page.getByRole('button', { name, exact: true }).click()
      const submit = async (name: string): Promise<void> => {
        await dialog.getByRole('button', { name, exact: true }).click()
        await dialog.waitFor({ state: 'detached' })
      }
      await visit('Names')
      await open('Create a name')
      await dialog.getByLabel('Label').fill(script)
      await dialog.getByRole('button', { name: 'Create' }).click()
      await dialog.getByRole('alert').getByText('<img src=x').waitFor()
      await check(`a new name on a ${size}`)
      await dialog.getByLabel('Label').fill(size)
      await submit('Create')
      await open(`Publish ${size}`)
      await dialog.getByLabel('CID or path').fill(`/ipfs/${missing}/<b>`)
      await submit('Publish')
      await page.getByText(`/ipfs/${missing}/<b>`).waitFor()
      await check(`names on a ${size}`)

      const { cid: older } = await firstPin(peers[0]!, 'invoices 2026')
      await client.versions.publish(size, older)
      await client.versions.publish(size, (await firstPin(peers[0]!, 'backup-2026-11-03.tar.zst')).cid)
      await open(`Versions ${size}`)
      await dialog.getByRole('radio', { name: /^Version 1 / }).check()
      await check(`versions on a ${size}`)
      await submit('Switch')
      await page.getByText(`/ipfs/${older}`).waitFor()

      await open(`Export ${size}`)
      const [download] = await Promise.all([page.waitForEvent('download'), submit('Download')])
      const file = await download.path()
      assert.deepEqual(new Uint8Array(await readFile(file)), await client.names.export(size))
      const [before] = await client.names.list()
      await open(`Remove ${size}`)
      await dialog.getByLabel('Type the label').fill(size)
      await submit('Remove')
      await page.getByRole('heading', { name: 'No names' }).waitFor()
      await open('Import a key')
      await dialog.getByLabel('Label').fill('back')
      await dialog.getByLabel('Key file').setInputFiles(file)
      await submit('Import')
      await page.getByText(`/ipns/${before!.name}`).waitFor()
      await client.names.remove('back')
    })

    it(`adds chosen and dropped files, and folders, on a ${size}`, async () => {
      await visit('Pins')
      const sending = Promise.withResolvers<void>()
      await page.route('**/add?*', async (route) => {
        await sending.promise
        await route.continue()
      })
      await page.getByLabel('Files').setInputFiles(join(files, 'report.pdf'))
      await page.getByRole('progressbar', { name: 'Upload of report.pdf' }).waitFor()
      sending.resolve()
      const added = page.getByRole('region', { name: 'Added' })
      await added.getByRole('link', { name: 'report.pdf' }).waitFor()
      await page.unrouteAll()
      await page.getByLabel('Folder').setInputFiles(join(files, 'photos'))
      await drop(page, [join(files, 'dropped.txt'), join(files, 'letters')])
      await added.getByRole('link', { name: 'dropped.txt' }).waitFor()
      await check(`added files on a ${size}`)
      for (const [folder, file] of [
        ['photos', '2026/sea.txt'],
        ['letters', 'to/you.txt']
      ]) {
        await added.getByRole('link', { name: folder! }).click()
        const details = page.getByRole('complementary')
        await details.getByRole('heading', { name: folder! }).waitFor()
        const link = await details.getByRole('link', { name: 'Open' }).getAttribute('href')
        assert.equal(await (await fetch(`${link}/${file}`)).text(), `content of ${file}`)
      }
      await added.getByRole('button', { name: 'Close' }).click()
    })

    it(`leaves dropped text to the text field on a ${size}`, async () => {
      await visit('Pins')
      const search = page.getByRole('searchbox')
      const { x, y } = (await search.boundingBox())!
      await drop(page, [], { x: x + 9, y: y + 9, text: 'website' })
      await page.waitForURL(/search=website$/)
      await search.fill('')
    })

    it(`invites a machine, moves the leadership, and drains a peer on a ${size}`, async () => {
      await visit('Cluster')
      await page.getByRole('button', { name: 'Invite a machine' }).click()
      await page.getByText(/^quorate-service join \S+$/).waitFor()
      await check(`cluster on a ${size}`)
      const dialog = page.getByRole('dialog')
      const button = page.getByRole('button', { name: /^Make leader: peer\d$/ }).first()
      const name = /peer\d/.exec((await button.getAttribute('aria-label')) ?? '')?.[0]
      await button.click()
      await dialog.getByRole('button', { name: 'Make leader' }).click()
      await page.getByText(`${name} leads the cluster.`).waitFor()
      await page.getByRole('button', { name: 'Drain peer2' }).click()
      await dialog.getByRole('button', { name: 'Drain' }).click()
      await page.getByRole('button', { name: 'End draining peer2' }).click()
      await page.getByRole('button', { name: 'Drain peer2' }).waitFor()
    })
  }

  it('stays on the page that the user opened just before a search was due', async () => {
    await visit('Pins')
    await page.getByRole('searchbox').waitFor()
    // The script keeps the page busy until the search is due, so the search runs before the page is drawn again.
    await page.evaluate(`new Promise((resolve) => {
      const field = document.querySelector('[type=search]')
      field.value = 'late'
      field.dispatchEvent(new Event('input'))
      setTimeout(resolve, 300)
      location.hash = '#/cluster'
      for (const end = performance.now() + 300; performance.now() < end; );
    })`)
    assert.equal(await page.evaluate('location.hash'), '#/cluster')
  })

  it('shows names of any length and direction without disturbing the text around them', async () => {
    await visit('Overview')
    const failed = page.getByRole('listitem').filter({ hasText: 'no provider found' })
    await peers[0]!.client.pin(missing, { name: 'x'.repeat(5_000) })
    await failed.getByRole('link', { name: 'xxx' }).waitFor()
    assert.ok((await failed.boundingBox())!.height < 200)
    await peers[0]!.client.pin(missing, { name: '\u202egpj.film' })
    const link = failed.getByRole('link', { name: 'film' })
    await link.waitFor()
    const isBeforeText = await link.evaluate((element) => {
      const { document } = globalThis as unknown as { document: { createRange(): TextRange } }
      const text = document.createRange()
      text.selectNode((element as unknown as { nextSibling: unknown }).nextSibling)
      return element.getBoundingClientRect().right <= text.getBoundingClientRect().left + 1
    })
    assert.ok(isBeforeText)
  })

  it('says when all pins have all their copies', async () => {
    await peers[0]!.client.unpin(missing)
    await visit('Overview')
    await page.getByRole('heading', { name: 'All pins have all their copies.' }).waitFor()
  })

  it('shows new failures, new names and other pins in the list without a reload', async () => {
    const { client } = peers[0]!
    await visit('Pins')
    await page.getByRole('link', { name: 'Failed' }).click()
    await page.getByRole('heading', { name: 'No pin matches' }).waitFor()
    await client.pin(missing, { name: 'lost film' })
    await page.getByRole('link', { name: 'lost film' }).waitFor()
    await page.getByRole('link', { name: 'Content', exact: true }).click()
    await page.getByRole('link', { name: 'lost film' }).waitFor()
    await client.pin(missing, { name: 'found film' })
    await page.getByRole('link', { name: 'found film' }).waitFor()
    // The number of pins stays the same.
    const other = 'f015500020fff'
    await Promise.all([client.unpin(missing), client.pin(other, { name: 'new film' })])
    await page.getByRole('link', { name: 'new film' }).waitFor()
    await page.getByRole('link', { name: 'found film' }).waitFor({ state: 'detached' })
    await client.unpin(other)
    await visit('Overview')
  })

  it('keeps the place in a long list while a pin is open on a phone', async () => {
    const { client } = peers[0]!
    // These CIDs contain their content, so the peers need not fetch it.
    const cids = Array.from({ length: 300 }, (_, at) => `f01550002${(0x1000 + at).toString(16)}`)
    for await (const _ of client.pinMany(cids.map((cid) => ({ cid }))));
    await page.setViewportSize(sizes.phone)
    await visit('Pins')
    const list = page.locator('.scroller')
    const scrollTo = (top: number) => list.evaluate((element, to) => Object.assign(element, { scrollTop: to }), top)
    await until('all pins are loaded', async () => {
      await scrollTo(1e6)
      return /^3\d\d pins$/.test((await page.locator('.count').textContent()) ?? '')
    })
    await scrollTo(9_000)
    await page.getByRole('row').nth(12).getByRole('link').click()
    // The page asks for the open pin again when it knows that the number of pins has changed.
    const known = page.waitForRequest('**/allocations/*')
    await client.unpin(cids[0]!)
    await known
    await page.getByRole('complementary').getByRole('link', { name: 'Close' }).click()
    assert.equal(await list.evaluate((element) => (element as unknown as { scrollTop: number }).scrollTop), 9_000)
    await page.setViewportSize(sizes.desktop)
  })

  it('works with many tabs in the background', async () => {
    // A browser opens six connections to a peer.
    const tabs = await Promise.all(Array.from({ length: 6 }, () => page.context().newPage()))
    const load = async (tab: Page): Promise<void> => {
      await tab.addInitScript('Object.defineProperty(document, "hidden", { value: true })')
      await tab.goto(`${peers[0]!.api}/ui/`)
      await tab.getByText('Connecting…').waitFor()
    }
    await Promise.all(tabs.map(load))
    await page.reload()
    await page.getByText('Live').waitFor()
    await Promise.all(tabs.map((tab) => tab.close()))
  })

  it('reads failed copies again, because no event tells the time of the next attempt', async () => {
    const { cid } = await firstPin(peers[0]!, 'website')
    const numbers = { pins: 1, pinsPerSecond: 0, unpinsPerSecond: 0, commitLatencyMs: undefined, peers: [] }
    const stats = (timeMs: number): ClusterEvent => ({ type: 'stats', timeMs, copies: { pin_error: 1 }, ...numbers })
    const state: ClusterEvent = { type: 'state', pins: 1, leader: peers[0]!.id, members: [], alerts: [] }
    const answers = [[state, stats(1_000)], [stats(20_000)]]
    const tab = await page.context().newPage()
    const firstRead = tab.waitForRequest(`**/allocations/${cid}`)
    await tab.route('**/events?*', async (route) => {
      const events = answers.shift()
      // The code for the details of a pin is loaded late.
      if (answers.length === 0) await firstRead
      const body = events?.map((event) => `data: ${encodeJson(clusterEventCodec.encode(event))}\n\n`).join('')
      // Later requests get no answer.
      if (body !== undefined) await route.fulfill({ body })
    })
    let reads = 0
    tab.on('request', (request) => (reads += Number(request.url().endsWith(`/allocations/${cid}`))))
    await tab.goto(`${peers[0]!.api}/ui/#/pins/${cid}`)
    await until('the pin is read twice', () => reads === 2)
    await tab.close()
  })

  it('says when a peer is stopped, and when too few servers are left', async () => {
    await visit('Overview')
    await peers[2]!.stop()
    await page.getByRole('heading', { name: 'peer3 is stopped.' }).waitFor()
    await peers[1]!.stop()
    await visit('Cluster')
    await page.getByText('The cluster accepts no changes until more of them are up.').waitFor()
    // The second peer comes back with TLS and a password for a later test, which saves that test a restart.
    await Promise.all([peers[1]!.start([], withTls()).ready(), peers[2]!.start().ready()])
    await page.getByText('One of the 3 servers may fail without an interruption.').waitFor()
  })

  it('removes a peer, and says when the peer that serves it is gone', async () => {
    await visit('Cluster')
    await page.getByRole('button', { name: 'Remove peer3' }).click()
    await page.getByRole('dialog').getByRole('button', { name: 'Remove' }).click()
    await page.getByText('peer3 is not a member any more.').waitFor()
    await page.getByRole('button', { name: 'Remove peer3' }).waitFor({ state: 'detached' })
    websiteCid = (await firstPin(peers[0]!, 'website')).cid
    await peers[0]!.stop()
    await page.getByText('No connection').waitFor()
  })

  it('reads again what it could not read while the peer was gone', async () => {
    await page.goto(`${peers[0]!.api}/ui/#/pins/${websiteCid}`)
    const details = page.getByRole('complementary')
    await details.getByRole('alert').waitFor()
    await peers[0]!.start().ready()
    await details.getByRole('heading', { name: 'website' }).waitFor()
  })

  function withTls(): NodeJS.ProcessEnv {
    const [cert, key] = [join(files, 'cert.pem'), join(files, 'key.pem')]
    // Chromium does not know the shorter Ed25519.
    const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -days 2'.split(
      ' '
    )
    execFileSync('openssl', [...request, '-out', cert, '-keyout', key], { stdio: 'ignore' })
    return {
      CLUSTER_RESTAPI_SSLCERTFILE: cert,
      CLUSTER_RESTAPI_SSLKEYFILE: key,
      CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: 'ana:secret',
      CLUSTER_RESTAPI_BASICAUTHROLES: 'ana:read'
    }
  }

  it('works over TLS with a password, and says what the role of the user does not allow', async () => {
    const credentials = { username: 'ana', password: 'secret' }
    const url = `${peers[1]!.api.replace('http:', 'https:')}/ui/#/cluster`
    const secured = await openPage(browser, url, { width: 1440, credentials }, errors)
    await secured.getByText('Live').waitFor()
    await secured.getByRole('button', { name: 'Invite a machine' }).click()
    await secured.getByText(/role/).waitFor()
  })

  it('runs no script of a name, and loads nothing from elsewhere', () => {
    assert.deepEqual(errors, [])
  })
})

interface TextRange {
  selectNode(node: unknown): void
  getBoundingClientRect(): { readonly left: number }
}

const toLine = (value: object): string => `${JSON.stringify(value)}\n`

async function firstPin(peer: Daemon, name: string, isNeeded?: true): Promise<{ readonly cid: string }>
async function firstPin(peer: Daemon, name: string, isNeeded: false): Promise<{ readonly cid: string } | undefined>
async function firstPin(peer: Daemon, name: string, isNeeded = true): Promise<{ readonly cid: string } | undefined> {
  for await (const pin of peer.client.allocations()) if (pin.name === name) return pin
  assert.ok(!isNeeded, `no pin is called ${name}`)
  return undefined
}
