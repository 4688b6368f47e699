/** Turns the pages that a message names, in the form `docs/PAGE.md`, into addresses that the user can open. */

import { existsSync } from 'node:fs'
import { routes } from '@quorate/client/api'
import type { Context } from './context.ts'

const ASK_TIMEOUT_MS = 2_000

/** Prefers the peer's manual. Its web page may be turned off, so the copy beside this program is the fallback. */
async function findManual({ client, peerUrl, signal }: Context): Promise<string | undefined> {
  const call = { signal: AbortSignal.any([signal, AbortSignal.timeout(ASK_TIMEOUT_MS)]) }
  const isServed = (): Promise<boolean> =>
    client.call({ ...routes.health, path: '/ui/has-manual' }, call).then(
      () => true,
      () => false
    )
  if (peerUrl !== undefined && (await isServed())) return `${peerUrl}/ui/manual/`
  const installed = new URL('manual/', import.meta.url)
  return existsSync(installed) ? installed.href : undefined
}

/** Returns the text unchanged if there is no site, as in a checkout, where the Markdown files are at hand. */
export async function withManualLinks(text: string, context: Context): Promise<string> {
  const page = /(?<= )docs\/((?:start|install|move-in|operate|secure|reference)\/[\w-]+)\.md/g
  const manual = page.test(text) ? await findManual(context) : undefined
  return manual === undefined ? text : text.replace(page, (_, path: string) => `${manual}${path}.html`)
}
