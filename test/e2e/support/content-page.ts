/**
 * The tests of what the web page does with stored content. `reverse-proxy.e2e.ts` runs them on its peer, so they also
 * show that the page works behind nginx, under a path prefix and with a rate limit.
 */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { before, it } from 'node:test'
import { type AddSource, createClient, type QuorateClient } from '@quorate/client'
import type { Browser, Page } from 'playwright-core'
import { openPage, problemsOf } from './browser.ts'
import { until } from './daemon.ts'

export interface ContentPageSetup {
  readonly browser: Browser
  /** The address of the REST API. */
  readonly baseUrl: string
  readonly adminToken: string
  /** The public URL of the gateway. */
  readonly gatewayUrl: string
  /** A folder for the files of these tests. */
  readonly folder: string
}

const PHONE = { width: 360, height: 740 }
const DESKTOP = { width: 1440, height: 900 }
const SCRIPT = '<script>sessionStorage.setItem("hacked", "1")</script>'
/** A PNG file of one pixel. */
const PICTURE = Buffer.from(
  'iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNkYPhfDwAChwGA60e6kgAAAABJRU5ErkJggg==',
  'base64'
)
/** A WAV file with one second of sound, at 8,000 samples of one byte. */
const SOUND = Buffer.concat([
  Buffer.from('52494646641f000057415645666d74201000000001000100401f0000401f00000100080064617461401f0000', 'hex'),
  Buffer.alloc(8000, 128)
])

/** Returns the content of each file below a folder, by its path. */
async function filesIn(folder: string): Promise<Record<string, Buffer>> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true })
  const paths = entries.filter((entry) => !entry.isDirectory()).map(({ parentPath, name }) => join(parentPath, name))
  return Object.fromEntries(await Promise.all(paths.map(async (at) => [at.slice(folder.length), await readFile(at)])))
}

/** @param setUp - returns the running peer and browser, once the first test is due */
export function contentPageTests(setUp: () => ContentPageSetup): void {
  let admin: QuorateClient
  let owner: QuorateClient
  let page: Page
  const errors: string[] = []

  const link = (name: string) => page.getByRole('link', { name, exact: true })
  const button = (name: string) => page.getByRole('button', { name, exact: true })
  const submit = (name: string) => page.getByRole('dialog').getByRole('button', { name, exact: true }).click()
  const open = (hash: string) => page.evaluate(`location.hash = ${JSON.stringify(hash)}`)
  const rows = () => page.getByRole('table').getByRole('link').allTextContents()
  const add = async (name: string, sources: readonly AddSource[]): Promise<string> =>
    (await Array.fromAsync(owner.add(sources, { name, cidVersion: 1 }))).at(-1)!.cid!
  /** Waits until the browser has decoded a picture or a sound, so that it has a width or a duration. */
  const waitUntilLoaded = (selector: string, measure: string) =>
    until(`${selector} is loaded`, () =>
      page.locator(selector).evaluate((element, name) => Number(Reflect.get(element, name)) > 0, measure)
    )
  /** Checks the view on a phone and on a large screen. `QUORATE_SCREENSHOTS` names a folder for pictures of both. */
  async function check(name: string): Promise<void> {
    for (const viewport of [PHONE, DESKTOP]) {
      await page.setViewportSize(viewport)
      assert.deepEqual(await problemsOf(page), [], `${name} at ${viewport.width} pixels`)
      const folder = process.env.QUORATE_SCREENSHOTS
      if (folder !== undefined) await page.screenshot({ path: join(folder, `${name}-${viewport.width}.png`) })
    }
  }
  async function signIn(token: string): Promise<void> {
    await page.getByLabel('Access token').fill(token)
    await button('Sign in').click()
    await button('Sign out').waitFor()
  }

  before(async () => {
    const { browser, baseUrl, adminToken } = setUp()
    const clientOf = (token: string) =>
      createClient({ baseUrl, token, verifyCertificate: false, rateLimitWaitMs: 30_000 })
    admin = clientOf(adminToken)
    await admin.ownerCreate('ana')
    const { token } = await admin.tokenCreate({ role: 'pin', owner: 'ana' })
    owner = clientOf(token)
    page = await openPage(browser, `${baseUrl}/ui/sign-in`, DESKTOP, errors)
    await page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
    await signIn(token)
  })

  it('lets an owner upload a folder, find it, look at a picture, share it, and get the folder back', async () => {
    const { folder, gatewayUrl } = setUp()
    const files = { 'July #1/sea 100%.png': PICTURE, 'film.bin': randomBytes(3e6), '.notes': 'Grüße', empty: '' }
    for (const [file, content] of Object.entries(files)) {
      await mkdir(dirname(join(folder, 'holiday', file)), { recursive: true })
      await writeFile(join(folder, 'holiday', file), content)
    }
    await add('another', [{ path: 'another', content: 'another' }])
    await page.getByLabel('Folder').setInputFiles(join(folder, 'holiday'))
    await page.getByRole('region', { name: 'Added' }).getByRole('button', { name: 'Close' }).click()
    await page.getByRole('searchbox').fill('holi')
    await page.getByText('1 pin', { exact: true }).waitFor()
    await link('holiday').click()
    await link('Browse').click()
    await page.getByRole('row', { name: /^film.bin 3.0 MB/ }).waitFor()
    await check('folder')
    await link('July #1').click()
    await link('sea 100%.png').click()
    await page.getByRole('heading', { name: 'sea 100%.png' }).waitFor()
    await page.reload()
    await waitUntilLoaded('.preview img', 'naturalWidth')

    await button('Copy link').click()
    await page.getByText('Link copied').waitFor()
    const shared = await page.evaluate<string>('navigator.clipboard.readText()')
    assert.ok(shared.startsWith(`${gatewayUrl}/ipfs/`), shared)
    assert.deepEqual(Buffer.from(await (await fetch(shared)).arrayBuffer()), PICTURE)

    await page.goBack()
    await page.getByRole('heading', { name: 'July #1' }).waitFor()
    await page.getByRole('navigation', { name: 'Breadcrumbs' }).getByRole('link', { name: 'holiday' }).click()
    await link('film.bin').waitFor()
    const [download] = await Promise.all([page.waitForEvent('download'), button('Download').click()])
    assert.equal(download.suggestedFilename(), 'holiday.zip')
    await mkdir(join(folder, 'back'))
    execFileSync('unzip', ['-q', await download.path(), '-d', join(folder, 'back')])
    const { '/.notes': _hidden, ...visible } = await filesIn(join(folder, 'holiday'))
    assert.deepEqual(await filesIn(join(folder, 'back/holiday')), visible)
  })

  it('previews sound and text, and runs no script of a page, of an SVG file or of a false picture', async () => {
    const svg = `<svg xmlns="http://www.w3.org/2000/svg" width="99" height="99">${SCRIPT}<circle r="99"/></svg>`
    const files = { 'a.wav': SOUND, 'a.html': SCRIPT, 'a.svg': svg, 'a.png': SCRIPT, 'a.log': 'line\n'.repeat(99_999) }
    const sources = Object.entries(files).map(([name, content]) => ({ path: `mixed/${name}`, content }))
    const cid = await add('mixed', sources)
    const show = (name: string) => open(`#/pins/${cid}?path=/ipfs/${cid}/${name}`)
    await show('a.wav')
    await waitUntilLoaded('.preview audio', 'duration')
    await show('a.log')
    await page.getByText('These are the first 256 kB of 500 kB.').waitFor()
    assert.equal((await page.locator('.preview pre').textContent())?.length, 256_000)
    await show('a.html')
    await page.getByText(SCRIPT).waitFor()
    await check('text')
    await show('a.png')
    await page.getByText('The browser cannot show this file').waitFor()
    await show('nothing')
    await page.getByRole('alert').getByText('nothing').waitFor()
    await show('a.svg')
    await waitUntilLoaded('.preview img', 'naturalWidth')

    // Open the pictures as "Open image in new tab" would. This tab is the one that has the token.
    const address = page.url()
    await page.goto((await page.locator('.preview img').getAttribute('src'))!)
    assert.equal(await page.evaluate('origin'), 'null')
    await page.goto(new URL(setUp().baseUrl + (await owner.content.url(`${cid}/a.png`, { inline: true })).path).href)
    await page.goto(address)
    assert.equal(await page.evaluate('sessionStorage.getItem("hacked")'), null)
    // The script of the SVG file has failed in its own origin.
    errors.splice(0, errors.length, ...errors.filter((error) => !/sessionStorage/.test(error)))
  })

  it('shows a large folder in pages, which the back button follows', async () => {
    const names = Array.from({ length: 230 }, (_, at) => `file ${1000 + at}`)
    const cid = await add(
      'many',
      names.map((name) => ({ path: `many/${name}`, content: 'same' }))
    )
    await open(`#/pins/${cid}?path=/ipfs/${cid}`)
    const seen: string[] = []
    for (const range of ['1 to 100', '101 to 200', '201 to 230']) {
      if (seen.length > 0) await button('Next').click()
      await page.getByText(range, { exact: true }).waitFor()
      seen.push(...(await page.locator('.entries a').allTextContents()))
    }
    assert.deepEqual(seen.sort(), names)
    assert.ok(await button('Next').isDisabled())
    await check('pages')
    await page.goBack()
    await page.getByText('101 to 200').waitFor()
    await page.getByPlaceholder('Open by exact name').fill('file 1007')
    await page.keyboard.press('Enter')
    await page.getByText('same', { exact: true }).waitFor()
  })

  it('lets an owner rename a pin, which keeps its other options, and sort by date', async () => {
    const cid = await add('draft', [{ path: 'draft', content: 'a draft' }])
    const options = { metadata: { a: 'b' }, expireAtMs: Date.UTC(2100, 0), replicationFactorMin: 1 }
    await owner.pin(cid, { ...options, replicationFactorMax: 2, name: 'draft' })
    const { pin: first } = await owner.allocation(cid)
    await open(`#/pins/${cid}`)
    await page.getByText('a draft').waitFor()
    await button('Rename').click()
    await page.getByRole('dialog').getByLabel('Name').fill('final')
    await submit('Rename')
    await link('final').waitFor()
    await check('pin')
    const { pin } = await owner.allocation(cid)
    assert.deepEqual(pin, { ...first, name: 'final', timestampMs: pin.timestampMs })

    const { pins } = await owner.searchPins({})
    for (const order of ['oldest', 'newest']) {
      await Promise.all([page.waitForResponse(`**/ui/pins?*${order}*`), page.getByLabel('Order').selectOption(order)])
      await link('final').waitFor()
      const times = (await rows()).map((row) => pins.find(({ name }) => name === row)!.timestampMs)
      const sorted = pins.map(({ timestampMs }) => timestampMs).sort((a, b) => (order === 'oldest' ? a - b : b - a))
      assert.deepEqual(times, sorted)
    }
  })

  it('lets an owner change the copies of several pins, and unpin them', async () => {
    await open('#/pins')
    await button('Select').click()
    for (const name of ['final', 'many']) await page.getByLabel(`Select ${name}`).check()
    await check('selection')
    await button('Change copies').click()
    await page.getByRole('dialog').getByLabel('At most').fill('3')
    await submit('Change')
    await page.getByText('2 pins changed.', { exact: true }).waitFor()
    const changed = (await owner.searchPins({})).pins.filter(({ replicationFactorMax }) => replicationFactorMax === 3)
    assert.deepEqual(changed.map(({ name }) => name).sort(), ['final', 'many'])
    await page.getByLabel('Select all loaded pins').check()
    await page.getByLabel('Select holiday').uncheck()
    await button('Unpin').click()
    await submit('Unpin')
    await page.getByText('4 pins unpinned.', { exact: true }).waitFor()
    assert.deepEqual(await rows(), ['holiday'])
  })

  it('gives the history of the charts to an admin, and not to an owner', async () => {
    const { baseUrl, adminToken } = setUp()
    const { token } = await admin.tokenCreate({ role: 'pin', owner: 'ana' })
    const refused = await page.request.get(`${baseUrl}/ui/activity`, { headers: { Authorization: `Bearer ${token}` } })
    assert.equal(refused.status(), 403)
    await button('Sign out').click()
    const answer = page.waitForResponse('**/ui/activity')
    // Put an old sample before the real ones. Its value sets the top of the chart.
    await page.route('**/ui/activity', async (route) => {
      const old = { timeMs: Date.now() - 3_000_000, pinsPerSecond: 4321, commitLatencyMs: null, usedBytes: null }
      await route.fulfill({ json: [old, ...(await (await route.fetch()).json())] })
    })
    await signIn(adminToken)
    assert.ok((await (await answer).json()).length > 1)
    await page.getByRole('figure').getByText('5,000').waitFor()
    await page.locator('.chart canvas').first().scrollIntoViewIfNeeded()
    await check('charts')
    await page.unrouteAll()
  })

  it('says for which of the selected pins an action has failed, and tries only those again', async () => {
    const cids = ['f015500020f01', 'f015500020f02', 'f015500020f03']
    for (const [at, cid] of cids.entries()) await admin.pin(cid, { name: `batch ${at}`, protected: at === 1 })
    await open('#/pins?search=batch')
    await button('Select').click()
    await page.getByLabel('Select all loaded pins').check()
    await button('Unpin').click()
    await submit('Unpin')
    const dialog = page.getByRole('dialog')
    await dialog.getByText('2 of 3 pins unpinned. 1 failed').waitFor()
    assert.match((await dialog.getByRole('listitem').allTextContents()).join('\n'), /^batch 1.*protected[^\n]*$/)
    await check('failures')
    await admin.unprotect(cids[1]!)
    await submit('Unpin')
    await page.getByRole('heading', { name: 'No pin matches' }).waitFor()
    assert.deepEqual(errors, [])
  })
}
