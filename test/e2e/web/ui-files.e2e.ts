/**
 * An owner's work in the Files tab, behind the manual's nginx with a limit of 100 MB for a request. With
 * `QUORATE_UPDATE_DOCS=1`, the test also takes the screenshots of that tab for the manual.
 */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { after, before, describe, it } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { createClient, deleteShare, listShares, type QuorateClient } from '@quorate/client'
import type { Browser, Page } from 'playwright-core'
import { drop, findChromium, openBrowser, openPage, problemsOf } from '../support/browser.ts'
import { until } from '../support/daemon.ts'
import { withoutNginx } from '../support/nginx.ts'
import { PageUser } from '../support/page-user.ts'
import { ProxiedPeer } from '../support/proxied-peer.ts'
import { receiveFolder } from '../support/shared-folder.ts'
import { startSlowTraefik, withoutTraefik } from '../support/traefik.ts'

const chromium = findChromium()
const ways = { desktop: 1280, phone: 360, keyboard: 1280 }
const sizes = {
  'Documents/Lease.pdf': 480_000,
  'Documents/Tax return 2026.pdf': 210_000,
  'Photos/Beach.jpg': 2_400_000,
  'Photos/Harbour.jpg': 1_900_000,
  'Budget.ods': 31_000,
  'Invoice 9.pdf': 88_000,
  'Invoice 10.pdf': 92_000,
  'Notes.txt': 1200
}

const PICTURE = '<svg xmlns="http://www.w3.org/2000/svg" width="600" height="400"><circle r="300" fill="teal"/></svg>'
const SCRIPT = '<script>localStorage.ran = 1</script>'
const PDF = `%PDF-1.4
%${SCRIPT}
1 0 obj<</Type/Catalog/Pages 2 0 R>>endobj
2 0 obj<</Type/Pages/Kids[3 0 R]/Count 1>>endobj
3 0 obj<</Type/Page/Parent 2 0 R/MediaBox[0 0 200 200]>>endobj
trailer<</Root 1 0 R>>`

describe('the Files tab', { skip: withoutNginx || (!chromium && 'Chromium is not installed') }, () => {
  const proxied = new ProxiedPeer()
  const errors: string[] = []
  let browser: Browser
  let admin: QuorateClient
  const local = (path: string): string => join(proxied.peer.folder, 'local', path)
  const clientOf = (token: string) =>
    createClient({ baseUrl: proxied.baseUrl, token, verifyCertificate: false, rateLimitWaitMs: 30_000 })
  const collect = () =>
    proxied.peer.ctl('--token', proxied.token, 'ipfs', 'gc').then(({ code }) => assert.equal(code, 0))
  /** Checks that a tree has a local file or folder, with the time of each file. */
  async function assertStored(files: ReturnType<typeof clientOf>['files'], path: string): Promise<void> {
    const stats = statSync(local(path))
    if (stats.isDirectory()) {
      for (const name of readdirSync(local(path))) await assertStored(files, `${path}/${name}`)
      return
    }
    assert.ok(readFileSync(local(path)).equals(await buffer(files.read(`/${path}`))), path)
    const { mtime, mtimeNsecs = 0 } = await files.stat(`/${path}`)
    assert.ok(Math.abs(1000 * mtime! + mtimeNsecs / 1e6 - stats.mtimeMs) < 2, path)
  }
  async function signIn(token: string, way: keyof typeof ways, baseUrl = proxied.baseUrl): Promise<PageUser> {
    const page = await openPage(browser, `${baseUrl}/ui/sign-in`, { width: ways[way] }, errors)
    await page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
    const user = new PageUser(page, way !== 'keyboard')
    await user.type('Access token', token)
    await user.button('Sign in')
    return user
  }

  before(async () => {
    await proxied.start('100m')
    admin = clientOf(proxied.token)
    browser = await openBrowser(chromium!)
    const files = {
      'Documents/Lease.pdf': 'renewed',
      'Documents/2027/Letter.txt': 'a letter',
      'Sunset.jpg': 'a sunset',
      'notes.md': 'other notes',
      'Old/good.txt': 'good',
      'Films/Wedding.mp4': randomBytes(110e6),
      'Films/About.txt': 'our films',
      'Slow/Clip.mp4': randomBytes(1_300_000),
      ...Object.fromEntries(['a', 'b', 'c', 'd'].map((name) => [`Slow/${name}`, randomBytes(200_000)])),
      // Two equal parts, each of equal chunks, and a last part of one byte.
      'Disk.img': Buffer.alloc(2 * 174 * 262_144 + 1)
    }
    for (const [path, content] of Object.entries(files)) {
      await mkdir(dirname(local(path)), { recursive: true })
      await writeFile(local(path), content)
    }
  })
  after(async () => {
    await browser?.close()
    await proxied.remove()
  })

  // The keyboard has a large screen. `ui-owners.e2e.ts` uses a pointer on one.
  for (const way of ['phone', 'keyboard'] as const)
    describe(`with a ${way}`, () => {
      const ownerName = { phone: 'club', keyboard: 'family' }[way]
      const contents = Object.fromEntries(Object.entries(sizes).map(([path, size]) => [path, randomBytes(size)]))
      let owner: QuorateClient
      let user: PageUser
      let page: Page
      const see = (text: string | RegExp) => page.getByText(text).first().waitFor()
      const read = async (path: string) => Buffer.concat(await Array.fromAsync(owner.files.read(path)))
      const namesIn = async (path: string) => (await owner.files.list(path)).entries.map(({ name }) => name)
      const shows = (...names: string[]) =>
        until(`the page lists ${names.join()}`, async () =>
          isDeepStrictEqual(await page.locator('.entries a').allTextContents(), names)
        )
      const clipboard = () => page.evaluate<string>('navigator.clipboard.readText()')
      const onSelection = (name: string) => user.button(name, page.getByRole('region', { name: 'Selection' }))
      const closeUploads = () => user.button('Close', page.getByRole('region', { name: 'Added', exact: true }))
      const usedBytes = async () => (await owner.ownOwner()).bytes
      async function open(...names: string[]): Promise<void> {
        for (const name of ['My files', ...names]) {
          await user.link(name)
          await page
            .getByRole('button', { name: `Actions for ${name.replace('My files', 'Files')}` })
            .and(page.locator('.heading button'))
            .waitFor()
        }
      }
      async function check(name: string): Promise<void> {
        assert.deepEqual(await problemsOf(page), [], name)
        const { QUORATE_UPDATE_DOCS, QUORATE_SCREENSHOTS } = process.env
        if (QUORATE_SCREENSHOTS) await page.screenshot({ path: join(QUORATE_SCREENSHOTS, `${name}-${way}.png`) })
        if (QUORATE_UPDATE_DOCS === '1' && way === 'keyboard' && name === 'files')
          await page.screenshot({
            path: join(import.meta.dirname, '../../../docs/images/ui-files.png'),
            clip: { x: 0, y: 0, width: 1280, height: 720 }
          })
      }

      before(async () => {
        await admin.ownerCreate(ownerName, { quotaBytes: 150e6 })
        const { token } = await admin.tokenCreate({ role: 'pin', owner: ownerName })
        owner = clientOf(token)
        await Array.fromAsync(
          owner.files.add(
            '/',
            Object.entries(contents).map(([path, content]) => ({ path, content }))
          )
        )
        user = await signIn(token, way)
        page = user.page
      })
      after(() => page?.close())

      it('sorts and filters a folder, and selects only what it shows', async () => {
        await shows('Documents', 'Photos', 'Budget.ods', 'Invoice 9.pdf', 'Invoice 10.pdf', 'Notes.txt')
        await check('files')
        assert.ok((await page.locator('.entries a').first().boundingBox())!.y < 370)
        await user.choose('Sort', 'Largest first')
        await shows('Photos', 'Documents', 'Invoice 10.pdf', 'Invoice 9.pdf', 'Budget.ods', 'Notes.txt')
        await user.tick('Select all shown entries')
        await user.type('Search this folder', 'INVO')
        await shows('Invoice 10.pdf', 'Invoice 9.pdf')
        await user.type('Search this folder', '')
        await see('2 selected')
        await check('selection')
      })

      it('downloads the selection, and moves it into a chosen folder', async () => {
        const [saved] = await Promise.all([page.waitForEvent('download'), onSelection('Download')])
        const unzip = async (option: string, ...names: string[]) =>
          execFileSync('unzip', [option, await saved.path(), ...names])
        assert.deepEqual(String(await unzip('-Z1')).match(/(?<=\/).+/g), ['Invoice 10.pdf', 'Invoice 9.pdf'])
        assert.deepEqual(await unzip('-p', 'Files/Invoice 9.pdf'), contents['Invoice 9.pdf'])
        await owner.files.write('/Documents/Invoice 9.pdf', 'in the way', { create: true })
        await onSelection('Move')
        await user.button('Documents')
        await user.button('Move here')
        await see(/1 item failed.*Invoice 9.pdf exists already/)
        await check('move')
        assert.equal(String(await read('/Documents/Invoice 9.pdf')), 'in the way')
        await owner.files.rm('/Documents/Invoice 9.pdf')
        await user.submit('Move here')
        await shows('Photos', 'Documents', 'Budget.ods', 'Notes.txt')
        assert.deepEqual(await read('/Documents/Invoice 9.pdf'), contents['Invoice 9.pdf'])
      })

      it('shares the whole tree only after a confirmation, and shows its CID nowhere', async () => {
        await user.act('Files', 'Share all files')
        assert.equal(await page.getByText('While the content is stored').count(), 0)
        await user.button('Create link')
        await check('share-all')
        const root = await owner.files.flush()
        assert.ok(!(await page.content()).includes(root))
        await user.tick(/can read every file/)
        await user.submit('Create link', 'Copy link')
        const [share] = await Array.fromAsync(listShares(owner))
        assert.deepEqual([await clipboard(), share!.cid], [`${proxied.gatewayUrl}/share/${share!.id}`, root])
        await deleteShare(owner, share!.id)
      })

      it('keeps shared versions through changes and a collection, and reveals no other file', async () => {
        const [folder, photo] = [await owner.files.flush('/Photos'), await owner.files.flush('/Photos/Beach.jpg')]
        const treeBytes = await usedBytes()
        await user.act('Photos', 'Share')
        await user.choose('The link works', 'For 7 days')
        await see(/keeps showing this version.*about 4.3 MB of storage, of which 145 MB are free/)
        await check('share')
        await user.submit('Create link', 'Copy link')
        const toFolder = await clipboard()
        assert.equal((await fetch(toFolder)).url, `${toFolder}/`)
        assert.equal(Math.round(((await usedBytes()) - treeBytes) / 1e5), 43)
        const [share] = await Array.fromAsync(listShares(owner))
        assert.equal(Math.round((share!.expireAtMs! - Date.now()) / 3_600_000), 7 * 24)

        await open('Photos', 'Beach.jpg')
        await user.act('Beach.jpg', 'Copy CID')
        await see('CID of Beach.jpg copied')
        assert.equal(await clipboard(), photo)
        await user.button('Share')
        await user.submit('Create link', 'Copy link')
        const toPhoto = await clipboard()
        assert.match(toPhoto, /\/share\/\w+\/Beach\.jpg$/)
        assert.equal((await fetch(toPhoto, { method: 'HEAD', redirect: 'manual' })).status, 200)

        await admin.files.keep(0, { owner: ownerName })
        await user.button('Delete')
        await see('This cannot be undone')
        await user.submit('Delete permanently')
        await shows('Harbour.jpg')
        assert.equal(await page.getByRole('button', { name: 'Undo' }).count(), 0)
        await owner.files.write('/Photos/Later.jpg', 'private', { create: true })
        await collect()
        const get = async (url: string) => Buffer.from(await (await fetch(url)).arrayBuffer())
        assert.deepEqual(await get(`${toFolder}/Beach.jpg`), contents['Photos/Beach.jpg'])
        const archive = execFileSync('tar', ['-t'], { input: await get(`${toFolder}?format=tar`) })
        assert.deepEqual(String(archive).match(/(?<=\/).+/g), ['Beach.jpg', 'Harbour.jpg'])

        await user.link('Shared')
        await see(/4.3 MB · Works until/)
        await check('shared')
        await user.button('Stop sharing /Photos/')
        await see('cannot be taken back')
        await user.submit('Stop sharing')
        assert.equal((await fetch(toFolder)).status, 410)
        await until('the shared folder is gone', async () => {
          await collect()
          return await owner.content.list(folder).then(
            () => false,
            ({ code }) => code === 'content-not-found'
          )
        })
        assert.deepEqual(await get(toPhoto), contents['Photos/Beach.jpg'])
      })

      it('uploads a large file in parts, which it frees when the upload is cancelled', async () => {
        await open()
        const [names, bytes] = [await namesIn('/'), await usedBytes()]
        // Hold the upload before its second part.
        let asked = 0
        await page.route('**/sync/base?*', (route) => ++asked === 2 || route.continue())
        // The page sizes its parts by their duration. Its clock stands still, so that a slow machine gets the same part.
        await page.evaluate('performance.now = ((ms) => () => ms)(performance.now())')
        await user.upload('Upload files', local('Films/Wedding.mp4'))
        await until('the first part is stored', () => asked === 2)
        await see('41 % of 110 MB')
        await page.evaluate('delete performance.now')
        assert.ok((await usedBytes()) > bytes + 45e6)
        await user.button('Cancel')
        await until('the part is released', async () => (await usedBytes()) === bytes)
        assert.deepEqual(await namesIn('/'), names)
        await page.unrouteAll()

        const path = { phone: 'Films', keyboard: 'Disk.img' }[way]
        await user.upload(path === 'Films' ? 'Upload folder' : 'Upload files', local(path))
        await closeUploads()
        const inTree = `/${path.split('/').at(-1)}`
        await assertStored(owner.files, path)
        await owner.files.rm(inTree, { recursive: true })
        assert.equal(await usedBytes(), bytes)
      })

      it('merges a folder that exists, and takes a file into the folder on which it is dropped', async () => {
        await admin.files.keep({ phone: 'default' as const, keyboard: 30 * 86_400_000 }[way], { owner: ownerName })
        for (const verb of ['skip', 'replace']) {
          await (verb === 'skip' ? open('Documents') : open())
          if (way === 'keyboard') await user.upload('Upload folder', local('Documents'))
          else await drop(page, [local('Documents')], { x: 200, y: 20, text: '' })
          await see(verb === 'skip' ? 'of the same name' : 'exists already')
          await check('merge')
          await user.button(`Merge, and ${verb} files that exist`)
          await closeUploads()
          assert.equal(String(await read('/Documents/Lease.pdf')) === 'renewed', verb === 'replace')
          assert.equal(String(await read('/Documents/2027/Letter.txt')), 'a letter')
          assert.equal((await namesIn('/Documents')).length, 5)
        }
        await shows('Documents', 'Photos', 'Budget.ods', 'Notes.txt')
        if (way === 'keyboard') {
          await open('Photos')
          await user.upload('Upload files', local('Sunset.jpg'))
        } else {
          const { x, y } = (await page.getByRole('link', { name: 'Photos' }).boundingBox())!
          await drop(page, [local('Sunset.jpg')], { x: x + 5, y: y + 5, text: '' })
        }
        await closeUploads()
        assert.equal(String(await read('/Photos/Sunset.jpg')), 'a sunset')
      })

      it('renames a file, and restores an earlier version of another', async () => {
        await open('Documents')
        await user.act('Invoice 9.pdf', 'Rename')
        await user.type('New name', '../out.pdf')
        await user.button('Rename')
        await see('cannot be a name')
        await user.type('New name', 'Paid.pdf')
        await user.submit('Rename')
        await shows('2027', 'Invoice 10.pdf', 'Lease.pdf', 'Paid.pdf', 'Tax return 2026.pdf')
        await user.act('Lease.pdf', 'Versions')
        await user.button('Restore /Documents/Lease.pdf')
        await see('becomes an earlier version')
        await user.submit('Restore')
        assert.deepEqual(await read('/Documents/Lease.pdf'), contents['Documents/Lease.pdf'])
      })

      it('undoes a deletion, and leads from the trash into the old version of a folder', async () => {
        await open()
        const root = await owner.files.flush()
        for (const name of ['Documents', 'Notes.txt']) await user.tick(`Select ${name}`)
        await onSelection('Delete')
        await see(way === 'phone' ? '30 days, unless its space is needed' : '30 days. It uses storage')
        await see('delete it permanently there')
        await user.submit('Delete')
        await shows('Photos', 'Budget.ods')
        await user.button('Undo')
        await see('2 items restored')
        assert.equal(await owner.files.flush(), root)

        await user.act('Documents', 'Delete')
        await user.submit('Delete')
        await user.link('Trash')
        await user.link('Show deleted files')
        await see(way === 'phone' ? /Kept until .* at most/ : /Kept until (?!.*at most)/)
        await see(way === 'phone' ? /plus .* of deleted files/ : /including .* of deleted files/)
        await check('deleted')
        await user.link('/Documents')
        await user.link('2027')
        await shows('Letter.txt')
        await check('old-folder')
        await user.button('Restore /Documents/2027/Letter.txt')
        await user.submit('Restore')
        assert.deepEqual(await namesIn('/Documents'), ['2027'])
        await page.getByRole('region', { name: 'Preview' }).getByText('a letter').waitFor()
      })

      it('finds a picture in a subfolder, and steps through the pictures beside it', async () => {
        const pictures = ['Café 10.svg', 'Cafe\u0301 9.svg', 'readme', 'Zoo.svg']
        const sources = pictures.map((name) => ({ path: `Trip/Day 1/${name}`, content: PICTURE }))
        await Array.fromAsync(owner.files.add('/', sources))
        await open()
        await user.type('Search this folder', 'CAFÉ')
        await see('2 results in subfolders')
        await check('search')
        await user.link(pictures[1]!)
        await see('Picture 1 of 3')
        await page.keyboard.press('ArrowRight')
        await page.getByRole('img', { name: 'Preview of Café 10.svg' }).waitFor()
        await check('picture')
        await user.button('Next')
        await page.getByRole('img', { name: 'Preview of Zoo.svg' }).waitFor()
        await page.keyboard.press('ArrowLeft')
        await see('Picture 2 of 3')
        await page.goBack()
        await see('2 results in subfolders')
      })

      it('says that a folder is too large to be sorted', async () => {
        const many = Array.from({ length: 1001 }, (_, at) => ({ path: `Many/${1000 + at}`, content: 'x' }))
        await Array.fromAsync(owner.files.add('/', many, { cidVersion: 1 }))
        await open()
        await user.link('Many')
        await see('too large to be sorted')
        await user.use(page.locator('.pages').getByText('Next'))
        await shows('2000')
        await user.type('Search this folder', '177')
        await see('11 results in this folder and its subfolders')
      })
    })

  describe('for an owner with unusual files', () => {
    let owner: QuorateClient
    let user: PageUser
    let page: Page
    before(async () => {
      await admin.ownerCreate('reader', { quotaBytes: 1e6 })
      const { token } = await admin.tokenCreate({ role: 'pin', owner: 'reader' })
      owner = clientOf(token)
      const files = {
        'real.pdf': PDF,
        'html.pdf': `<html>${SCRIPT}`,
        'svg.pdf': PICTURE.replace('<circle', `${SCRIPT}<circle`),
        'notes.md': 'notes'
      }
      for (const [name, content] of Object.entries(files))
        await owner.files.write(`/${name}`, content, { create: true })
      user = await signIn(token, 'desktop')
      page = user.page
    })
    after(() => page?.close())

    it('starts with the files, also after a click on the logo', async () => {
      await user.link('Pins')
      await page.getByRole('link', { name: 'Show my files' }).waitFor()
      await user.link('Quorate')
      await page.getByRole('link', { name: 'notes.md' }).waitFor()
    })

    it('opens a PDF in the viewer of the browser, and shows other files of that name as text', async () => {
      for (const name of ['html.pdf', 'svg.pdf']) {
        await user.link(name)
        await page.locator('.preview pre').getByText(SCRIPT).waitFor()
        await user.link('My files')
      }
      await user.link('real.pdf')
      const [tab] = await Promise.all([page.context().waitForEvent('page'), user.link('Open the PDF')])
      await until('the viewer has loaded', () => tab.frames().some((it) => it.url().startsWith('chrome-extension:')))
      assert.deepEqual(await tab.evaluate('[document.contentType, sessionStorage.length, localStorage.length]'), [
        'application/pdf',
        0,
        0
      ])
      await tab.close()
      await user.link('My files')
    })

    it('replaces a file that fills nine tenths of the quota, in one request or in parts', async () => {
      for (const bytes of [5.4e6, 54e6]) {
        const name = `tight-${bytes}`
        await admin.ownerCreate(name, { quotaBytes: bytes / 0.9 })
        const { token } = await admin.tokenCreate({ role: 'pin', owner: name })
        const { files } = clientOf(token)
        await files.write('/Tight.bin', randomBytes(bytes), { create: true })
        await writeFile(local('Tight.bin'), randomBytes(bytes))
        const user = await signIn(token, 'desktop')
        await user.upload('Upload files', local('Tight.bin'))
        await user.button('Replace')
        await user.button('Close', user.page.getByRole('region', { name: 'Added', exact: true }))
        await assertStored(files, 'Tight.bin')
        await user.page.close()
      }
    })

    it('reports a conflict with the spelling of the file', async () => {
      await user.upload('Upload files', local('notes.md'))
      await page.getByText(/^\/notes\.md exists already/).waitFor()
      const style = "getComputedStyle(document.querySelector('.uploads .failure'), '::first-letter').textTransform"
      assert.equal(await page.evaluate(style), 'none')
      await user.button('Replace')
      await user.button('Close', page.getByRole('region', { name: 'Added', exact: true }))
    })

    it('uploads the rest of a folder in which a name is not UTF-8, and says where it is', async () => {
      const inLatin1 = (name: string) => Buffer.concat([Buffer.from(local('Old/')), Buffer.from(name, 'latin1')])
      await writeFile(inLatin1('café.txt'), 'x')
      await mkdir(inLatin1('été'))
      await drop(page, [local('Old')], { x: 200, y: 20, text: '' })
      await page.getByRole('region', { name: /^(Added|Not all added)$/ }).waitFor()
      assert.match(
        (await page.locator('.uploads').textContent())!,
        /an entry in Old\/ whose name is not UTF-8, and 1 more/
      )
      assert.equal((await owner.files.stat('/Old/good.txt')).size, 4)
    })
  })

  it('shows a shared folder to somebody without a token, until the share ends', async () => {
    await admin.ownerCreate('sender', { quotaBytes: 150e6 })
    const { token } = await admin.tokenCreate({ role: 'pin', owner: 'sender' })
    await receiveFolder(browser, proxied.peer, token, clientOf(token))
  })

  it('uploads through a slow link, a short timeout and a failure of Cloudflare', { skip: withoutTraefik }, async () => {
    await using traefik = await startSlowTraefik(proxied.peer.folder, proxied.peer.api)
    await admin.ownerCreate('remote', { quotaBytes: 150e6 })
    const { token } = await admin.tokenCreate({ role: 'pin', owner: 'remote' })
    const [owner, user] = [clientOf(token), await signIn(token, 'desktop', traefik.url)]
    await using page = user.page
    await page.route('**/sync/part?*', (route) => route.fulfill({ status: 524 }), { times: 1 })
    await user.link('Files')
    await user.upload('Upload folder', local('Slow'))
    await page.getByRole('region', { name: /^(Added|Not all added)$/ }).waitFor()
    assert.deepEqual(await page.locator('.uploads .failure').allTextContents(), [])
    await assertStored(owner.files, 'Slow')
    await owner.files.rm('/Slow', { recursive: true })
    assert.ok((await owner.ownOwner()).bytes < 1000)
  })

  it('lists the pins of trees and shares apart from the others, and offers no link to them', async () => {
    await Array.fromAsync(admin.add([{ path: 'report', content: 'a report' }], { name: 'report' }))
    const user = await signIn(proxied.token, 'desktop')
    await user.link('Pins')
    await user.page.getByText('1 pin', { exact: true }).waitFor()
    await user.link('Internal')
    await user.link('files of an owner')
    await user.page.getByRole('link', { name: 'Browse' }).waitFor()
    assert.equal(await user.page.getByText('Copy link').count(), 0)
    assert.deepEqual(errors, [])
  })

  it('warns that a pin of a file in the tree is private, and publishes it', async () => {
    await admin.files.write('/draft', 'a draft', { create: true })
    const { cid } = await admin.files.stat('/draft')
    const user = await signIn(proxied.token, 'desktop')
    await using page = user.page
    await user.link('Files')
    await page.getByText(/^Private · /).waitFor()
    await user.link('Pins')
    await user.button('Pin a CID')
    await user.type('CID or path', cid)
    await user.submit('Pin')
    await page.getByText(/is pinned privately/).waitFor()
    await page.getByRole('table').getByText('Private', { exact: true }).waitFor()
    await page.getByRole('button', { name: 'Download' }).waitFor()
    assert.equal(await page.getByText('Copy link').count(), 0)
    const served = async () => (await fetch(`${proxied.gatewayUrl}/ipfs/${cid}`, { method: 'HEAD' })).status
    assert.equal(await served(), 404)
    await user.button('Publish')
    await user.submit('Publish')
    await page.getByText('Copy link').waitFor()
    await until('the pin is served', async () => (await served()) === 200)
  })
})
