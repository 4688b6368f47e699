/** Makes the process of a test load the sources with probes from the folder `QUORATE_COVERAGE`. */

import { copyFileSync, existsSync, readFileSync } from 'node:fs'
import { registerHooks } from 'node:module'
import { join, relative } from 'node:path'

const folder = process.env.QUORATE_COVERAGE!
const root = new URL('../../..', import.meta.url).href

if (process.env.QUORATE_HITS === undefined) {
  const { root: tests, members } = JSON.parse(process.env.QUORATE_SHARED_PROCESS!)
  process.env.QUORATE_HITS = join(folder, 'hits', encodeURIComponent(members?.[0] ?? relative(tests, process.argv[1]!)))
  copyFileSync(join(folder, 'no-hits'), process.env.QUORATE_HITS)
}
await import('./hits.ts')

registerHooks({
  load(url, context, next) {
    const loaded = next(url, context)
    const probed = join(folder, url.slice(root.length))
    return url.startsWith(root) && existsSync(probed) ? { ...loaded, source: readFileSync(probed, 'utf8') } : loaded
  }
})
