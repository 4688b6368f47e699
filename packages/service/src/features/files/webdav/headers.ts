/** Parses the paths and headers of WebDAV requests. */

import { escapeName, unescapeName } from '@quorate/base/byte-names'
import { ApiError, BadRequestError } from '@quorate/client/api'
import type { TreeTime } from '@quorate/ipfs'
import { splitPath } from '@quorate/ipfs/edit'

/** Each resource that the header `If` names costs a look-up. */
const MAX_TAGS = 8
/** The end of the year 9999, the last time that an HTTP date can express. */
export const LAST_SECOND = 253_402_300_799

export const shown = (text: string): string => JSON.stringify(text.slice(0, 80))
export const encodePath = (path: string): string => path.split('/').map(escapeName).join('/')

/**
 * Returns the path in the tree that a URL names. The host is not compared, because a proxy may have changed it.
 *
 * @param prefix - what a proxy removes from the start of the path
 */
export function pathOfUrl(url: string, prefix = ''): string {
  // Node decodes a header as Latin-1, but some clients send the bytes of a name without escaping them.
  const escaped = url.replace(/[\x80-\xff]/g, (byte) => `%${byte.charCodeAt(0).toString(16)}`)
  const whole = escaped.replace(/^https?:\/\/[^/?#]*/i, '').replace(/\?.*/s, '')
  const base = [`${prefix}/dav`, '/dav'].find((start) => whole === start || whole.startsWith(`${start}/`))
  if (base === undefined)
    throw new ApiError('bad-request', `${shown(url)} is not below ${prefix}/dav/ on this peer`, { status: 502 })
  const names = whole.slice(base.length).split('/').map(unescapeName)
  if (whole.includes('#') || names.some((name) => /^\.\.?$|[/\0]/.test(name)))
    throw new BadRequestError(`${shown(url)} has a fragment, a name that is . or .., or a name with a slash or a zero`)
  return `/${splitPath(names.join('/') || '/').join('/')}`
}

export interface Condition {
  readonly isNot: boolean
  readonly kind: 'token' | 'etag'
  readonly value: string
}

export interface ConditionList {
  /** The URL to which the conditions apply. If it is undefined, they apply to the request's URL. */
  readonly tag: string | undefined
  readonly conditions: readonly Condition[]
}

/** Parses the header `If` (RFC 4918 §10.4). It holds if all conditions of any one list hold. */
export function parseIf(header: string): ConditionList[] {
  const lists: ConditionList[] = []
  const invalid = () => new BadRequestError(`the header If is invalid: ${shown(header)}`)
  const words = /\s*(?:([()]|not\b)|<([^<>]*)>|\[\s*((?:W\/)?"[^"]*"|[^"\]\s]*)\s*\])/giy
  let [tag, open, isNot]: [string | undefined, Condition[] | undefined, boolean] = [undefined, undefined, false]
  let rest = header.trimEnd().length
  for (const [all, mark, url, etag] of header.matchAll(words)) {
    rest -= all.length
    if (open === undefined) {
      if (mark === '(') open = []
      else if (url === undefined || rest === 0) throw invalid()
      else tag = url
    } else if (mark === undefined) {
      open.push({ isNot, kind: url === undefined ? 'etag' : 'token', value: url ?? etag! })
      isNot = false
    } else if (isNot || mark === '(' || (mark === ')' && open.length === 0)) throw invalid()
    else if (mark === ')') {
      lists.push({ tag, conditions: open })
      open = undefined
    } else isNot = true
  }
  if (rest !== 0 || open !== undefined || lists.length === 0) throw invalid()
  if (new Set(lists.map((list) => list.tag)).size > MAX_TAGS)
    throw new BadRequestError(`the header If may name ${MAX_TAGS} resources`)
  return lists
}

/** Parses seconds since 1970, which may have a fraction. */
export function parseSeconds(text: string, what: string): TreeTime {
  const [, whole, fraction = ''] = /^\s*(-?\d{1,12})(?:\.(\d+))?\s*$/.exec(text) ?? []
  const seconds = Number(whole)
  if (!(Math.abs(seconds) <= LAST_SECOND))
    throw new BadRequestError(`${what} must be a time in seconds since 1970, not ${shown(text)}`)
  return { seconds, nanoseconds: text.includes('-') ? 0 : Number(fraction.padEnd(9, '0').slice(0, 9)) }
}
