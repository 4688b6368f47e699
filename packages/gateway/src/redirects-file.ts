/**
 * Applies the `_redirects` file of a web site, whose rules say what to do when a requested path does not exist. Called
 * by `content-answer.ts`, and only for content that is served under its own host name.
 *
 * @see https://specs.ipfs.tech/http-gateways/web-redirects-file/
 */

import { posix } from 'node:path'
import { escapeName, unescapeName } from '@quorate/base/byte-names'

export const MAX_REDIRECTS_BYTES = 64 * 1024
/**
 * Maximum length of a rule's target after the placeholders are filled in. A limit is needed because a rule could repeat
 * a long placeholder thousands of times. No HTTP client would accept a longer URL anyway.
 */
const MAX_TARGET_CHARACTERS = 256 * 1024

/** A rule of the `_redirects` file that matches the requested path. */
export interface Rule {
  /**
   * The response status. With 200, 404, 410 or 451, the page at `to` is sent in place of the requested path. Any other
   * status redirects the browser to `to`.
   */
  readonly status: number
  /** The target: a path, or the URL of another site. It may contain placeholders. */
  readonly to: string
  /** The unescaped value of each placeholder, by name. */
  readonly values: ReadonlyMap<string, string>
}

const STATUSES = [200, 301, 302, 303, 307, 308, 404, 410, 451]

/**
 * Returns the first rule that matches a path. As in Kubo, a pattern such as `/app/*` matches the paths below `/app`.
 * For the path `/app` itself, that rule is used only if no other rule matches.
 *
 * @param text - the content of the `_redirects` file
 * @param names - the segments of the path, decoded and without empty segments
 * @throws {Error} if any rule in the file is invalid
 */
export function findRule(text: string, names: readonly string[]): Rule | undefined {
  let found: Rule | undefined
  let withEmptySplat: Rule | undefined
  for (const [at, line] of text.split(/\r\n?|\n/).entries()) {
    const rule = line.trim()
    if (rule === '' || rule.startsWith('#')) continue
    const [from = '', to = '', status = '301', ...more] = rule.split(/\s+/)
    if (
      !from.startsWith('/') ||
      !/^(?:\/|(?:https?|ipfs|ipns):)/i.test(to) ||
      more.length > 0 ||
      !STATUSES.includes(Number(status))
    )
      throw new Error(`could not parse _redirects: line ${at + 1} is invalid: ${JSON.stringify(rule.slice(0, 200))}`)
    const values = found === undefined ? match(from, names) : undefined
    if (values === undefined) continue
    const matched = { status: Number(status), to, values }
    if (values.get('splat') === '') withEmptySplat ??= matched
    else found = matched
  }
  return found ?? withEmptySplat
}

/**
 * Matches a path against a pattern. Returns the values of the placeholders, or undefined if the path does not match.
 */
function match(pattern: string, names: readonly string[]): Rule['values'] | undefined {
  const parts = pattern.split('/').filter((part) => part !== '')
  const hasSplat = parts.at(-1) === '*'
  if (hasSplat) parts.pop()
  if (hasSplat ? names.length < parts.length : names.length !== parts.length) return undefined
  const values = new Map<string, string>()
  for (const [at, part] of parts.entries()) {
    if (part.startsWith(':')) values.set(part.slice(1), names[at]!)
    else if (part !== names[at]) return undefined
  }
  if (hasSplat) values.set('splat', names.slice(parts.length).join('/'))
  return values
}

/**
 * Replaces the `:name` placeholders in one part of a rule's target. Other text may follow a placeholder directly, so
 * several names can match at one place, such as `:id` and `:idx`. The longest matching name is used.
 */
function fill(text: string, { values }: Rule, escaped: (value: string) => string): string {
  const lengths = [...new Set(values.keys().map((name) => name.length))].sort((a, b) => b - a)
  let [filled = '', ...pieces] = text.split(':')
  for (const piece of pieces) {
    const length = lengths.find((count) => count <= piece.length && values.has(piece.slice(0, count)))
    filled += length ? escaped(values.get(piece.slice(0, length))!) + piece.slice(length) : `:${piece}`
    if (filled.length > MAX_TARGET_CHARACTERS) throw new Error('_redirects leads to an address that is too long')
  }
  return filled
}

/** URL-escapes the value of a placeholder, except for its slashes. */
const escapeValue = (value: string): string => escapeName(value).replaceAll('%2F', '/')
const escapeInPath = (value: string): string => escapeValue(value).replace(/%(?:2[46BC]|3[ABD]|40)/g, unescapeName)

/** Splits a rule's target into origin, path, query and fragment. Each part may be empty. */
const partsOf = (to: string): string[] =>
  /^((?:[a-z]+:\/*|\/\/)[^/?#]*)?([^?#]*)([^#]*)(.*)$/is
    .exec(to)!
    .slice(1)
    .map((part = '') => part)

/**
 * Returns the URL to which a rule redirects the browser.
 *
 * @param search - the query string of the request, which is merged with the query in the rule's target
 */
export function locationOf(rule: Rule, search: string): string {
  const [origin = '', path = '', query = '', fragment = ''] = partsOf(rule.to)
  const filledPath = fill(path, rule, escapeInPath)
  const ownQuery = fill(query, rule, escapeValue)
  const location =
    // If the target is only a path, normalize it. An empty placeholder could leave `//` at the start of the path, and
    // the browser would then take the next segment for a host name.
    (origin === '' ? posix.normalize(filledPath) : fill(origin, rule, escapeValue) + filledPath) +
    (search.length > 1 ? mergedQuery(`${ownQuery.slice(1)}&${search.slice(1)}`) : ownQuery) +
    fill(fragment, rule, escapeValue)
  // A header value may contain only ASCII.
  return location.replace(/[^\x21-\x7e]+/gu, escapeName)
}

/** Sorts and escapes the parameters as Kubo does. */
function mergedQuery(query: string): string {
  const pairs = query
    .split('&')
    .filter((pair) => pair !== '')
    .map((pair) => /^([^=]*)=?(.*)$/s.exec(pair.replaceAll('+', ' '))!.slice(1).map(unescapeName))
    .sort(([a = ''], [b = '']) => Number(a > b) - Number(a < b))
  return `?${pairs.map((pair) => pair.map(escapeName).join('=').replaceAll('%20', '+')).join('&')}`
}

/**
 * For a rule that serves another page instead of redirecting, returns the two paths at which to look for that page. The
 * first path is the rule's target taken literally, as in Kubo. The second path is the target read as a URL: unescaped,
 * and without query and fragment.
 */
export function pagesOf(rule: Rule): [string, string] {
  if (!rule.to.startsWith('/'))
    throw new Error(`_redirects leads to ${rule.to} with the status ${rule.status}, which needs a page of this site`)
  const asUrl = unescapeName(fill(rule.to.split(/[?#]/, 1)[0]!, rule, escapeValue))
  return [posix.normalize(fill(rule.to, rule, (value) => value)), posix.normalize(asUrl)]
}
