/** Takes the pictures of the overview and of the pins for the README and the manual, on three real peers. */

import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { findChromium, openBrowser, openPage } from '../e2e/support/browser.ts'
import { absentCid } from '../e2e/support/content.ts'
import { cleanUp, initPeers } from '../e2e/support/daemon.ts'

const megabytes = {
  'annual report 2026.pdf': 3.2,
  'backup-2026-11-03.tar.zst': 86,
  'interview.mp3': 24,
  'lecture 12.mp4': 61,
  'site plan.png': 1.4,
  'survey results.csv': 0.42
}

const peers = await initPeers(3, { env: { CLUSTER_EMBEDDED_PINTIMEOUT: '10s' } })
try {
  const first = peers[0]!
  await first.start().ready()
  await Promise.all(peers.slice(1).map((peer) => peer.start(['--bootstrap', first.address]).ready()))
  await using browser = await openBrowser(findChromium()!)
  const page = await openPage(browser, `${first.api}/ui/`, { width: 1440 }, [])
  const save = (name: string) =>
    page.screenshot({ path: join(import.meta.dirname, `../../docs/images/ui-${name}.png`) })
  for (const [name, size] of Object.entries(megabytes))
    await Array.fromAsync(first.client.add([{ path: name, content: randomBytes(size * 1e6) }], { name }))
  await page.getByText('18 copies pinned').waitFor()
  await page.getByText('176 MB of').nth(2).waitFor()
  for (const colorScheme of ['dark', 'light'] as const) {
    await page.emulateMedia({ colorScheme })
    await save(colorScheme === 'dark' ? 'overview-dark' : 'overview')
  }
  const { cid } = await first.client.pin(absentCid(), { name: 'conference talk.mp4' })
  await page.goto(`${first.api}/ui/#/pins/${cid}`)
  await page.getByText('0 of 3, failed').waitFor()
  await page.getByRole('complementary').getByText('Failed').nth(2).waitFor()
  await save('pins')
} finally {
  await cleanUp(peers)
}
