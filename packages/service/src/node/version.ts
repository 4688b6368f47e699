/** Provides the version of this package, which `version`, `--version` and `GET /version` report. */

import { readFileSync } from 'node:fs'
import { findPackageJSON } from 'node:module'

/**
 * Reads the version from the nearest `package.json` above this file. That works in a checkout, in the library and in
 * the bundle.
 */
export function packageVersion(): string {
  const json: unknown = JSON.parse(readFileSync(findPackageJSON(import.meta.url)!, 'utf8'))
  if (typeof json === 'object' && json !== null && 'version' in json && typeof json.version === 'string')
    return json.version
  throw new Error('package.json of this program has no version')
}
