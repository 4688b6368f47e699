/** Writes the web page and the manual into `dist`, where `src/api/dashboard/files.ts` looks for them. `npm pack` runs this, and with `remove` afterwards. */

import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { buildDashboard } from '@quorate/dashboard'
import { writeManual } from '@quorate/manual'

const folder = new URL('dist/api/dashboard/ui/', import.meta.url)
const manual = fileURLToPath(new URL('../manual', folder))
for (const old of [folder, manual]) rmSync(old, { recursive: true, force: true })
if (process.argv[2] !== 'remove') {
  mkdirSync(folder, { recursive: true })
  for (const [name, content] of (await buildDashboard()).files) writeFileSync(new URL(name, folder), content)
  await writeManual(manual)
}
