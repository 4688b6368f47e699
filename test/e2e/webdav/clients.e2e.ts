/** Real WebDAV clients work on an owner's tree, at a follower of two real peers: litmus, rclone and Chromium. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdir, mkdtemp, readdir, readFile, rename, rm, stat, utimes, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { createClient } from '@quorate/client'
import type { Browser, Page } from 'playwright-core'
import { findChromium, openBrowser } from '../support/browser.ts'
import { bootstrapCluster, cleanUp, type Daemon, run } from '../support/daemon.ts'
import { leaderOf } from '../support/leader.ts'
import { outsideProgram } from '../support/outside-programs.ts'
import { basic, createOwner, send } from './owner.ts'

const litmus = outsideProgram('litmus')
const rclone = outsideProgram('rclone')
const chromium = findChromium()

/** Each test that fails here stores a property, or reads one back. */
const LITMUS_RESULTS = {
  basic: { passed: 16 },
  copymove: { passed: 13 },
  props: {
    passed: 11,
    failed: ['propset', 'propmanyns', 'propget'],
    // litmus skips these because `propset` has failed.
    skipped: [
      'propmove',
      'propdeletes',
      'propreplace',
      'propnullns',
      'prophighunicode',
      'propremoveset',
      'propsetremove',
      'propvalnspace'
    ].flatMap((name) => ['propget', name])
  },
  locks: { passed: 38, failed: ['owner_modify', 'owner_modify', 'owner_modify'] },
  http: { passed: 4 }
}
const NAMES = [
  'two words',
  '100% of %20 and %2F',
  '#1?dc=b&c=d+e;f',
  `<b>&amp; "double" 'single'`,
  'back\\slash:*|',
  '😀',
  // These two look the same, and are different files.
  'caf\u00e9',
  'cafe\u0301',
  '.hidden',
  '..two dots',
  'trailing dot.',
  ' outer spaces '
]
const FOLDER = ' a%2Fb #?&<"😀e\u0301. '
const SCRIPT = '<script>document.documentElement.setAttribute("data-ran", "yes")</script>'
const PAGES = {
  'page.html': `<!doctype html><p>page</p>${SCRIPT}`,
  'picture.svg': `<svg xmlns="http://www.w3.org/2000/svg">${SCRIPT}</svg>`,
  'page.xhtml': `<html xmlns="http://www.w3.org/1999/xhtml">${SCRIPT}</html>`,
  'no-extension': `<!doctype html>${SCRIPT}`
}

let peers: readonly Daemon[] = []
let follower: Daemon
let token: string
let scratch: string

before(async () => {
  scratch = await mkdtemp(join(tmpdir(), 'quorate-webdav-'))
  peers = await bootstrapCluster(2)
  token = await createOwner(peers, 1e9)
  const leader = await leaderOf(peers)
  follower = peers.findLast((peer) => peer !== leader)!
})
after(async () => {
  await cleanUp(peers)
  await rm(scratch, { recursive: true, force: true })
})

for (const [suite, expected] of Object.entries(LITMUS_RESULTS))
  it(`passes the tests of litmus in ${suite} that need no stored properties`, { skip: litmus.skip }, async () => {
    // litmus writes its logs into the current folder.
    const command = ['env', '-C', scratch, `TESTS=${suite}`, ...litmus.command]
    const { stdout } = await run(command, [`${follower.api}/dav/`, 'alice', token])
    const namesWith = (result: string): string[] =>
      Array.from(stdout.matchAll(new RegExp(`\\d+\\. (\\w+)\\.* ${result}`, 'g')), ([, name]) => name!)
    const results = {
      passed: Number(/(\d+) passed/.exec(stdout)?.[1]),
      failed: namesWith('FAIL'),
      skipped: namesWith('SKIPPED'),
      warned: namesWith('WARNING')
    }
    assert.deepEqual(results, { failed: [], skipped: [], warned: [], ...expected }, stdout)
  })

/** Returns the content and the modification time of each file below a folder. */
async function filesIn(folder: string): Promise<Map<string, { content: Buffer; mtimeMs: number }>> {
  const files = new Map()
  for (const name of await readdir(folder, { recursive: true })) {
    const stats = await stat(join(folder, name))
    if (stats.isFile()) files.set(name, { content: await readFile(join(folder, name)), mtimeMs: stats.mtimeMs })
  }
  return files
}

for (const vendor of ['other', 'owncloud'])
  it(`copies, syncs and moves awkward names with rclone's vendor ${vendor}`, { skip: rclone.skip }, async () => {
    const [source, back] = [join(scratch, vendor), join(scratch, `${vendor}-back`)]
    const remote = `:webdav:${vendor}`
    const env = {
      RCLONE_CONFIG: join(scratch, 'rclone.conf'),
      RCLONE_WEBDAV_URL: `${follower.api}/dav/`,
      RCLONE_WEBDAV_VENDOR: vendor,
      RCLONE_WEBDAV_USER: 'alice',
      RCLONE_WEBDAV_PASS: (await run(rclone.command, ['obscure', token])).stdout.trim()
    }
    // Without these options, rclone would hide a failed request by repeating it, and take the two cafés for one file.
    const strict = ['--retries=1', '--low-level-retries=1', '--no-unicode-normalization', '--verbose']
    async function rcloneRuns(...args: string[]): Promise<string> {
      const { code, stderr } = await run(rclone.command, [...args, ...strict], { env })
      assert.equal(code, 0, `rclone ${args.join(' ')}: ${stderr}`)
      return stderr
    }
    let seconds = 1_600_000_000
    async function write(name: string, content: string | Buffer): Promise<void> {
      await mkdir(dirname(join(source, name)), { recursive: true })
      await writeFile(join(source, name), content)
      seconds += 1000
      await utimes(join(source, name), seconds, seconds)
    }
    async function move(from: string, to: string): Promise<void> {
      assert.match(await rcloneRuns('moveto', `${remote}/${from}`, `${remote}/${to}`), /server.side/i)
      await rename(join(source, from), join(source, to))
    }

    for (const name of NAMES) await write(name, `content of ${name}`)
    await write(`${FOLDER}/empty`, '')
    await write(`${FOLDER}/${FOLDER}/large`, randomBytes(2_500_000))
    await rcloneRuns('copy', source, remote)
    await rcloneRuns('check', '--download', source, remote)
    // rclone would not notice a name that is changed on its way in, and changed back on its way out.
    const { entries } = await createClient({ baseUrl: peers[0]!.api, token }).files.list(`/${vendor}`)
    assert.deepEqual(entries.map(({ name }) => name).sort(), [...NAMES, FOLDER].sort())

    await write(NAMES[1]!, 'a version of another size')
    await write(`${FOLDER}/new?`, 'new')
    await rm(join(source, NAMES[2]!))
    // With the same size, only the time shows the change.
    if (vendor === 'owncloud') await write(NAMES[0]!, `CONTENT OF ${NAMES[0]}`)
    await rcloneRuns('sync', source, remote)
    await move(NAMES[3]!, `${FOLDER}/${NAMES[2]}`)
    await move(NAMES[5]!, NAMES[1]!)
    await move(FOLDER, `moved ${FOLDER}`)
    await rcloneRuns('check', '--download', source, remote)
    if (vendor !== 'owncloud') return
    assert.match(await rcloneRuns('sync', source, remote), /nothing to transfer/)
    await rcloneRuns('copy', remote, back)
    assert.deepEqual(await filesIn(back), await filesIn(source))
  })

describe('a browser that has logged in', { skip: !chromium && 'Chromium is not installed' }, () => {
  let browser: Browser

  before(async () => {
    browser = await openBrowser(chromium!)
    for (const [name, body] of Object.entries(PAGES))
      assert.equal((await send(follower, token, 'PUT', `/${name}`, { body })).status, 201)
  })
  after(() => browser?.close())

  /** Answers the first challenge as a user would, and cancels the others. Playwright's own option answers them all. */
  async function logIn(path: string): Promise<Page> {
    const page = await browser.newPage()
    const session = await page.context().newCDPSession(page)
    let isAnswered = false
    const ignore = (): void => undefined
    session.on('Fetch.requestPaused', ({ requestId }) => {
      session.send('Fetch.continueRequest', { requestId }).catch(ignore)
    })
    session.on('Fetch.authRequired', ({ requestId }) => {
      const authChallengeResponse = isAnswered
        ? ({ response: 'CancelAuth' } as const)
        : ({ response: 'ProvideCredentials', username: 'alice', password: token } as const)
      isAnswered = true
      session.send('Fetch.continueWithAuth', { requestId, authChallengeResponse }).catch(ignore)
    })
    await session.send('Fetch.enable', { handleAuthRequests: true })
    await page.goto(follower.api + path)
    assert.ok(isAnswered, `${path} asks for credentials`)
    return page
  }

  /** Sends a request from the page, and returns its status and the credentials that the browser has added. */
  async function sendFrom(page: Page, path: string): Promise<[number, string | null]> {
    const url = follower.api + path
    const [response] = await Promise.all([
      page.waitForResponse(url),
      page.evaluate(async (url) => (await fetch(url)).text(), url)
    ])
    return [response.status(), await response.request().headerValue('authorization')]
  }

  it('runs no script of a stored file', async () => {
    const page = await logIn('/dav/')
    for (const name of Object.keys(PAGES)) {
      const url = `${follower.api}/dav/${name}`
      const download = page.waitForEvent('download').catch(() => undefined)
      const response = await page.goto(url).catch(() => undefined)
      if (response === undefined) assert.equal((await download)?.url(), url)
      else assert.equal(response?.status(), 200)
      assert.equal(await page.evaluate('document.documentElement.getAttribute("data-ran")'), null, name)
    }
    await page.close()
  })

  for (const first of ['/dav/', '/dav'])
    it(`sends its credentials to no other route after opening ${first}`, async () => {
      const page = await logIn(first)
      await page.goto(`${follower.api}/ui/`)
      // A browser that is challenged at `/dav` answers by itself, and from then on sends the credentials to every path.
      for (const method of ['GET', 'HEAD', 'POST'])
        await page.evaluate((method) => fetch('/dav', { method }).then((answer) => answer.text()), method)
      assert.deepEqual(await sendFrom(page, '/dav/page.html'), [200, basic(token)])
      assert.deepEqual(await sendFrom(page, '/pins'), [200, null])
      assert.deepEqual(await sendFrom(page, '/files/stat?path=/page.html'), [404, null])
      await page.close()
    })
})
