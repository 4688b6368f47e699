/**
 * The rules in the file `_redirects` of a web site on IPFS: where a path leads that does not exist. Called by `content-answer.ts`, only for sites with a host
 * name of their own.
 *
 * @see https://specs.ipfs.tech/http-gateways/web-redirects-file/
 */

import { escapeName } from '@quorate/base/byte-names'

export const MAX_REDIRECTS_BYTES = 64 * 1024

export interface Redirect {
  /** 200, 404, 410 and 451 send the page `to` with this status. The others lead the browser there. */
  readonly status: number
  /** A path, or the URL of another site. */
  readonly to: string
}

const STATUSES = [200, 301, 302, 303, 307, 308, 404, 410, 451]

/**
 * Returns the first rule that matches.
 *
 * @param path - decoded, with a slash at its beginning and none at its end
 * @throws {Error} if any rule is invalid
 */
export function findRedirect(text: string, path: string): Redirect | undefined {
  let found: Redirect | undefined
  for (const [at, line] of text.split(/\r\n?|\n/).entries()) {
    const rule = line.trim()
    if (rule === '' || rule.startsWith('#')) continue
    const [from = '', to = '', status = '301', ...more] = rule.split(/\s+/)
    if (
      !from.startsWith('/') ||
      !/^(?:\/|https?:\/\/)/.test(to) ||
      more.length > 0 ||
      !STATUSES.includes(Number(status))
    )
      throw new Error(`could not parse _redirects: line ${at + 1} is invalid: ${JSON.stringify(rule.slice(0, 200))}`)
    if (found !== undefined) continue
    const values = match(from, path)
    if (values === undefined) continue
    found = { status: Number(status), to: to.replace(/:(\w+)/g, (whole, name) => values.get(name) ?? whole) }
  }
  return found
}

/** The values of the placeholders, escaped for a URL; undefined if the path does not match. */
function match(pattern: string, path: string): ReadonlyMap<string, string> | undefined {
  const names = path.split('/').filter((name) => name !== '')
  const parts = pattern.split('/').filter((part) => part !== '')
  const hasSplat = parts.at(-1) === '*'
  if (hasSplat) parts.pop()
  if (hasSplat ? names.length < parts.length : names.length !== parts.length) return undefined
  const values = new Map<string, string>()
  for (const [at, part] of parts.entries()) {
    if (part.startsWith(':')) values.set(part.slice(1), escapeName(names[at]!))
    else if (part !== names[at]) return undefined
  }
  if (hasSplat) values.set('splat', names.slice(parts.length).map(escapeName).join('/'))
  return values
}
