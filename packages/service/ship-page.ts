/** Writes the web page into `dist`, where `src/api/dashboard/files.ts` looks for it. `npm pack` runs this, and with `remove` afterwards. */

import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { buildDashboard } from '@quorate/dashboard'

const folder = new URL('dist/api/dashboard/ui/', import.meta.url)
rmSync(folder, { recursive: true, force: true })
if (process.argv[2] !== 'remove') {
  mkdirSync(folder, { recursive: true })
  for (const [name, content] of (await buildDashboard()).files) writeFileSync(new URL(name, folder), content)
}
