/** Reads the manual of an installed package in a browser. Used by `readme.scaled.e2e.ts`. */

import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Browser, Page } from 'playwright-core'
import { openPage, problemsOf } from './browser.ts'

/** The pages that the source names outside of comments, as paths in the site. */
function linksOfMessages(): Set<string> {
  const files = globSync(join(import.meta.dirname, '../../../packages/!(manual)/src/**/*.ts'))
  const code = files.map((file) => readFileSync(file, 'utf8').replace(/^\s*(?:\/?\*|\/\/).*/gm, '')).join('\n')
  const links = code.matchAll(/ (?:docs|\/ui\/manual)\/([\w/-]+)\.(?:md|html)(#[\w-]+)?/g)
  return new Set(links.map(([, path, anchor = '']) => `${path}.html${anchor}`))
}

async function searchAndOpen(page: Page): Promise<void> {
  await page.getByRole('searchbox').fill('keep_removed')
  await page.keyboard.press('Enter')
  await page.locator('#results a[href^="operate/undo.html"]').first().click()
  await page.waitForURL(/operate\/undo\.html#/)
}

export async function checkServedManual(browser: Browser, api: string): Promise<void> {
  const errors: string[] = []
  const site = `${api}/ui/manual/`
  const page = await openPage(browser, `${api}/ui/`, { width: 390 }, errors)
  assert.equal(await page.getByRole('link', { name: 'Manual' }).getAttribute('href'), 'manual/')
  const answer = await page.goto(`${api}/ui/manual`)
  assert.match(answer!.headers()['content-security-policy']!, /^default-src 'none'/)
  await searchAndOpen(page)
  await page.goto(`${site}concepts.html`)
  const widths = await page.evaluate<number[]>('[...document.images].map((image) => image.naturalWidth)')
  assert.ok(widths.length > 0 && !widths.includes(0), `the diagrams have the widths ${widths}`)
  assert.deepEqual(await problemsOf(page), [])

  const links = linksOfMessages()
  assert.ok(links.has('operate/lost-majority.html'))
  for (const link of links) {
    assert.equal((await page.goto(site + link))?.status(), 200, link)
    if (link.includes('#')) await page.locator(':target').waitFor()
  }
  await page.goto(`${site}search.html?q=${encodeURIComponent('<qzx>')}`)
  await page.getByText('Nothing was found for “<qzx>”').waitFor()
  assert.deepEqual(errors, [])
  for (const path of ['design/raft.html', 'operate', '..%2Fquorate-ctl.js', '__proto__'])
    assert.equal((await fetch(site + path)).status, 404, path)
}

export async function checkManualOnDisk(browser: Browser, site: URL): Promise<void> {
  const page = await browser.newPage({ offline: true })
  await page.goto(`${site}index.html`)
  await searchAndOpen(page)

  const urls = globSync('**/*.html', { cwd: fileURLToPath(site) }).map((path) => new URL(path, site))
  const pages = new Map(urls.map((url) => [url.pathname, readFileSync(url, 'utf8')]))
  for (const url of urls) {
    assert.doesNotMatch(url.pathname, /manual\/(?:design|decisions)\//)
    for (const [, link] of pages.get(url.pathname)!.matchAll(/<a href="([^":]+)"/g)) {
      const { pathname, hash } = new URL(link!, url)
      assert.ok(pages.get(pathname)?.includes(hash && ` id="${hash.slice(1)}"`), `${url} links to ${link}`)
    }
  }
}
