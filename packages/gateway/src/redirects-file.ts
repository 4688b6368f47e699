/**
 * The rules in the file `_redirects` of a web site on IPFS: where a path leads that does not exist. Called by `content-answer.ts`, only for sites with a host
 * name of their own.
 *
 * @see https://specs.ipfs.tech/http-gateways/web-redirects-file/
 */

import { posix } from 'node:path'
import { escapeName, unescapeName } from '@quorate/base/byte-names'

export const MAX_REDIRECTS_BYTES = 64 * 1024
/** A rule can repeat a long placeholder thousands of times. No client takes a longer address. */
const MAX_TARGET_CHARACTERS = 256 * 1024

export interface Rule {
  /** 200, 404, 410 and 451 send the page `to` with this status. The others lead the browser there. */
  readonly status: number
  /** A path, or the URL of another site, with placeholders. */
  readonly to: string
  /** What the placeholders stand for, not escaped. */
  readonly values: ReadonlyMap<string, string>
}

const STATUSES = [200, 301, 302, 303, 307, 308, 404, 410, 451]

/**
 * Returns the first rule that matches. As in Kubo, `/app/*` needs a name after `/app`. It takes `/app` itself only if no rule matches.
 *
 * @param names - of the path, decoded and not empty
 * @throws {Error} if any rule is invalid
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

/** The values of the placeholders; undefined if the path does not match. */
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

/** Replaces the placeholders in a part of a target. A name may be followed by any text, so the longest one counts. */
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

/** Slashes stay. */
const escapeValue = (value: string): string => escapeName(value).replaceAll('%2F', '/')
const escapeInPath = (value: string): string => escapeValue(value).replace(/%(?:2[46BC]|3[ABD]|40)/g, unescapeName)

/** The origin, the path, the query and the fragment of a target. Each may be empty. */
const partsOf = (to: string): string[] =>
  /^((?:[a-z]+:\/*|\/\/)[^/?#]*)?([^?#]*)([^#]*)(.*)$/is
    .exec(to)!
    .slice(1)
    .map((part = '') => part)

/**
 * Where a rule leads the browser.
 *
 * @param search - the query of the request, which is added to that of the rule
 */
export function locationOf(rule: Rule, search: string): string {
  const [origin = '', path = '', query = '', fragment = ''] = partsOf(rule.to)
  const filledPath = fill(path, rule, escapeInPath)
  const ownQuery = fill(query, rule, escapeValue)
  const location =
    // An empty placeholder must not leave two slashes at the beginning, because the next name would be a host.
    (origin === '' ? posix.normalize(filledPath) : fill(origin, rule, escapeValue) + filledPath) +
    (search.length > 1 ? mergedQuery(`${ownQuery.slice(1)}&${search.slice(1)}`) : ownQuery) +
    fill(fragment, rule, escapeValue)
  // A header can only have ASCII.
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

/** The paths that the page of a rule may have: the target as it is written, which is what Kubo takes, and the target as a URL. */
export function pagesOf(rule: Rule): [string, string] {
  if (!rule.to.startsWith('/'))
    throw new Error(`_redirects leads to ${rule.to} with the status ${rule.status}, which needs a page of this site`)
  const asUrl = unescapeName(fill(rule.to.split(/[?#]/, 1)[0]!, rule, escapeValue))
  return [posix.normalize(fill(rule.to, rule, (value) => value)), posix.normalize(asUrl)]
}
