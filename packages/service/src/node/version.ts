/** Provides the version of this package, which `version`, `--version` and `GET /version` report. */

import { existsSync, readFileSync } from 'node:fs'

/** Reads `package.json`. It is one folder above this file in the bundle, and two in a checkout and in the library. */
export function packageVersion(): string {
  const besideBundle = new URL('../package.json', import.meta.url)
  const file = existsSync(besideBundle) ? besideBundle : new URL('../../package.json', import.meta.url)
  const json: unknown = JSON.parse(readFileSync(file, 'utf8'))
  if (typeof json === 'object' && json !== null && 'version' in json && typeof json.version === 'string')
    return json.version
  throw new Error('package.json of this program has no version')
}
