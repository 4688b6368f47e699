/**
 * Lets `npm pack` bundle the private packages into the library in the current folder. npm bundles only what it finds in the library's own
 * `node_modules`, but workspaces are linked at the root. The links that this adds lead to the same files, so they can stay.
 *
 * @see docs/decisions/0026-one-bundle.md
 */

import { mkdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'

for (const name of JSON.parse(readFileSync('package.json', 'utf8')).bundleDependencies) {
  const link = join('node_modules', name)
  mkdirSync(dirname(link), { recursive: true })
  rmSync(link, { force: true })
  symlinkSync(join('..', '..', '..', basename(name)), link, 'junction')
}
