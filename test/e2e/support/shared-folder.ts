/** What the recipient of a shared folder does in a browser. It runs on the peer of `ui-files.e2e.ts`. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readdir, readFile } from 'node:fs/promises'
import { join, relative } from 'node:path'
import type { QuorateClient } from '@quorate/client'
import type { Browser } from 'playwright-core'
import { openPage, problemsOf } from './browser.ts'
import type { Daemon } from './daemon.ts'

const PICTURE = Buffer.from(
  'iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNkYPhfDwAChwGA60e6kgAAAABJRU5ErkJggg==',
  'base64'
)
const HOSTILE = '<img src=x onerror=alert(1)> "#?%.html'
const files = {
  'Beach.png': PICTURE,
  [HOSTILE]: Buffer.from('<script>document.title = "ran"</script>'),
  'Day 1/Grüße.txt': Buffer.from('greetings'),
  'Day 1/Film.mp4': randomBytes(700_000),
  [`Day 1/${'long'.repeat(40)}`]: Buffer.alloc(0)
}

async function filesIn(folder: string): Promise<Record<string, Buffer>> {
  const found = (await readdir(folder, { recursive: true, withFileTypes: true })).filter((entry) => entry.isFile())
  const paths = found.map(({ parentPath, name }) => join(parentPath, name))
  return Object.fromEntries(
    await Promise.all(paths.map(async (path) => [relative(folder, path), await readFile(path)]))
  )
}

export async function receiveFolder(
  browser: Browser,
  peer: Daemon,
  token: string,
  owner: QuorateClient
): Promise<void> {
  const ctl = async (...words: string[]) => (await peer.ctl('--token', token, ...words)).stdout.trim()
  const sources = Object.entries(files).map(([path, content]) => ({ path: `Confidential/Holiday/${path}`, content }))
  await Array.fromAsync(owner.files.add('/', [...sources, { path: 'Confidential/salary.txt', content: 'private' }]))
  const cids = await Promise.all(
    ['/', '/Confidential', '/Confidential/salary.txt', '/Confidential/Holiday', '/Confidential/Holiday/Beach.png'].map(
      (at) => owner.files.flush(at)
    )
  )
  const secrets = [...cids, 'Confidential', 'salary']
  const link = await ctl('link', '--keep', '--expire-in', '7d', '/Confidential/Holiday')

  const toFile = await ctl('link', '--keep', '/Confidential/Holiday/Beach.png')
  assert.match(toFile, /\/share\/\w+\/Beach\.png$/)
  assert.deepEqual(Buffer.from(await (await fetch(toFile)).arrayBuffer()), PICTURE)

  const errors: string[] = []
  const visited = new Set<string>()
  await using desktop = await openPage(browser, link, { width: 1280 }, errors)
  await using phone = await openPage(browser, link, { width: 360, isDark: true }, errors)
  for (const [way, page] of Object.entries({ desktop, phone })) {
    const note = (request: { url(): string }) => visited.add(request.url())
    page.on('request', note)
    await page.reload()
    await page.getByRole('heading', { name: 'Holiday' }).waitFor()
    await page.getByText(/The link expires on \d+ \w+ 2\d{3}/).waitFor()
    assert.equal(await page.evaluate('document.images[0].decode().then(() => document.images[0].naturalWidth)'), 1)
    assert.deepEqual(await problemsOf(page), [], way)

    const [saved] = await Promise.all([page.waitForEvent('download'), page.getByText('Download all').click()])
    assert.equal(saved.suggestedFilename(), 'Holiday.zip')
    const unpacked = join(peer.folder, `received-${way}`)
    execFileSync('unzip', ['-q', await saved.path(), '-d', unpacked], { env: { ...process.env, LC_ALL: 'C.UTF-8' } })
    assert.deepEqual(await filesIn(join(unpacked, 'Holiday')), files)

    await page.getByRole('link', { name: 'Day 1' }).click()
    await page.getByRole('heading', { name: 'Day 1' }).waitFor()
    assert.deepEqual(await problemsOf(page), [], way)
    const film = page.getByRole('link', { name: 'Download Film.mp4' })
    const [one] = await Promise.all([page.waitForEvent('download'), film.click()])
    assert.deepEqual(await readFile(await one.path()), files['Day 1/Film.mp4'])
    await page.getByRole('navigation', { name: 'Breadcrumbs' }).getByText('Holiday').click()
    await page.getByText(HOSTILE).waitFor()
    await page.goto(`${link}/${encodeURIComponent(HOSTILE)}`)
    await page.getByText('<script>').waitFor()
    assert.notEqual(await page.title(), 'ran')
    page.off('request', note)
  }
  assert.deepEqual(errors, [])

  const site = {
    'index.html': '<link rel="stylesheet" href="a.css"><script type="module" src="js/app.js"></script><h1></h1>',
    'a.css': 'h1 { color: rgb(1, 2, 3) }',
    'js/app.js': "import { text } from './text.js'\ndocument.querySelector('h1').append(text)",
    'js/text.js': "export const text = 'The origin is ' + origin"
  }
  await Array.fromAsync(
    owner.files.add(
      '/',
      Object.entries(site).map(([path, content]) => ({ path: `Site/${path}`, content }))
    )
  )
  await desktop.goto(await ctl('link', '/Site'))
  await desktop.getByRole('heading', { name: 'The origin is null' }).waitFor()
  assert.equal(await desktop.evaluate("getComputedStyle(document.querySelector('h1')).color"), 'rgb(1, 2, 3)')

  const ask = (url: string) => fetch(url, { headers: { accept: 'text/html' }, redirect: 'manual' })
  visited.delete(new URL('/favicon.ico', link).href)
  for (const url of [...visited, `${link}/missing`, `${link}/..%2Fmissing`]) {
    assert.ok(url.startsWith(`${link}/`), url)
    const answer = await ask(url)
    assert.equal(answer.headers.get('cache-control'), 'no-store')
    const seen = [url, ...answer.headers, await answer.text()].join()
    for (const secret of secrets) assert.ok(!seen.includes(secret), `${url} reveals ${secret}`)
  }

  await ctl('pin', 'rm', link.split('/').at(-1)!)
  for (const url of visited) assert.equal((await ask(url)).status, 410, url)
  await phone.goBack()
  await phone.getByRole('heading', { name: 'This is no longer shared' }).waitFor()
  assert.deepEqual(await problemsOf(phone), [])
}
