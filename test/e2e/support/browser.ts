/** Drives the web page in Chromium. Users have it in different places, so it is looked for on the PATH, or in `CHROMIUM`. */

import { accessSync, constants, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { delimiter, join } from 'node:path'
import { type Browser, chromium, type Page } from 'playwright-core'

/**
 * The popups of the address bar are two web pages in each window, and loading them takes longer than most tests.
 * Chromium obeys only the last `--disable-features`, so this list repeats what Playwright turns off on Linux.
 */
const disabledFeatures = [
  ...['WebUIOmniboxPopup', 'WebUIOmniboxAimPopup', 'WebUIOmniboxFullPopup'],
  // These would contact other machines.
  ...['AimEnabled', 'MediaRouter', 'NetworkTimeServiceQuerying', 'OptimizationHints', 'PreconnectToSearch'],
  ...['AvoidCorsURLLoaderRestartOnRedirect', 'AvoidUnnecessaryBeforeUnloadCheckSync', 'DestroyProfileOnBrowserClose'],
  ...['HttpsFirstBalancedModeAutoEnable', 'HttpsUpgrades', 'LensOverlay', 'PaintHolding'],
  ...['SuppressFullscreenFromUnfocusedView', 'ThirdPartyStoragePartitioning']
]

const flags = [
  `--disable-features=${disabledFeatures}`,
  '--disable-gpu',
  '--disable-quic',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync'
]

/** @returns undefined if Chromium is not installed */
export function findChromium(): string | undefined {
  const folders = (process.env.PATH ?? '').split(delimiter)
  const named = ['chromium', 'chromium-browser', 'google-chrome'].flatMap((name) =>
    folders.map((folder) => join(folder, name))
  )
  return [process.env.CHROMIUM ?? '', ...named].find((file) => {
    try {
      accessSync(file, constants.X_OK)
      return file !== ''
    } catch {
      return false
    }
  })
}

export const openBrowser = (executablePath: string): Promise<Browser> =>
  chromium.launch({ executablePath, args: flags, timeout: 120_000 })

export interface PageOptions {
  readonly width: number
  readonly isDark?: boolean
  readonly credentials?: { readonly username: string; readonly password: string }
}

/** Opens a page. `errors` gets what the page reports, such as violations of its content security policy. */
export async function openPage(browser: Browser, url: string, options: PageOptions, errors: string[]): Promise<Page> {
  const context = await browser.newContext({
    viewport: { width: options.width, height: options.width < 600 ? 740 : 900 },
    colorScheme: options.isDark === true ? 'dark' : 'light',
    ignoreHTTPSErrors: true,
    ...(options.credentials && { httpCredentials: options.credentials })
  })
  const page = await context.newPage()
  // The machine may be busy with other tests.
  page.setDefaultTimeout(60_000)
  page.on('pageerror', (error) => errors.push(error.message))
  page.on('console', (message) => {
    if (/content security|trusted/i.test(message.text())) errors.push(message.text())
  })
  page.on('request', (request) => {
    if (!request.url().startsWith(new URL(url).origin)) errors.push(`the page asks ${request.url()}`)
  })
  await page.goto(url)
  return page
}

/** The accessibility problems that axe finds, and whether the page is wider than the screen. */
export async function problemsOf(page: Page): Promise<readonly string[]> {
  if (await page.evaluate("typeof axe === 'undefined'"))
    await page.evaluate(readFileSync(createRequire(import.meta.url).resolve('axe-core'), 'utf8'))
  return page.evaluate(async () => {
    const { axe, document } = globalThis as unknown as {
      document: { documentElement: { scrollWidth: number; clientWidth: number } }
      axe: {
        run(
          options: object
        ): Promise<{ violations: { id: string; nodes: { html: string; failureSummary: string }[] }[] }>
      }
    }
    // All rules run. Without the option, axe also describes each element that passes, which takes most of its time.
    const { violations } = await axe.run({ resultTypes: ['violations'] })
    const found = violations.flatMap(({ id, nodes }) =>
      nodes.map(({ html, failureSummary }) => `${id}: ${html.slice(0, 200)}: ${failureSummary}`)
    )
    const root = document.documentElement
    if (root.scrollWidth > root.clientWidth)
      found.push(`the page is ${root.scrollWidth - root.clientWidth} pixels too wide`)
    return found
  })
}

/** Drops files and folders of this machine, as from a file manager, or a text. */
export async function drop(
  page: Page,
  paths: readonly string[],
  { x, y, text } = { x: 100, y: 300, text: '' }
): Promise<void> {
  const session = await page.context().newCDPSession(page)
  const items = text === '' ? [] : [{ mimeType: 'text/plain', data: text }]
  const data = { items, files: [...paths], dragOperationsMask: 1 }
  for (const type of ['dragEnter', 'dragOver', 'drop'] as const)
    await session.send('Input.dispatchDragEvent', { type, x, y, data })
}
