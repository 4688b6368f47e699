/**
 * Lets `npm pack` bundle the private packages into the library in the current folder. npm bundles only what it finds in
 * the library's own `node_modules`, but workspaces are linked at the root. The links that this adds lead to the same
 * files, so they can stay.
 *
 * If the library needs a single entry of a private package, it names that entry under `bundleOnly` in its manifest. It
 * then gets a copy of the built files that the entry loads, and need not declare what the other files import. That copy
 * can stay too, as long as the library's own sources do not import the package.
 *
 * @see docs/decisions/0026-one-bundle.md
 */

import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'

const manifestOf = (folder) => JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))

function copyEntry(from, to, entry) {
  const { name, version, license, type, exports } = manifestOf(from)
  const files = new Set([join(exports[entry].default)])
  for (const file of files) {
    cpSync(join(from, file), join(to, file))
    for (const [, path] of readFileSync(join(from, file), 'utf8').matchAll(/(?:from |import\(? ?)['"](\.[^'"]+)['"]/g))
      files.add(join(dirname(file), path))
  }
  const manifest = { name, version, license, type, exports: { [entry]: exports[entry].default } }
  writeFileSync(join(to, 'package.json'), JSON.stringify(manifest, undefined, 2))
}

const { bundleDependencies, bundleOnly = {} } = manifestOf('.')
for (const name of bundleDependencies) {
  const place = join('node_modules', name)
  mkdirSync(dirname(place), { recursive: true })
  rmSync(place, { force: true, recursive: true })
  if (name in bundleOnly) copyEntry(join('..', basename(name)), place, bundleOnly[name])
  else symlinkSync(join('..', '..', '..', basename(name)), place, 'junction')
}
