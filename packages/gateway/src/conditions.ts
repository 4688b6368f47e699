/** The modification time of a file, and the headers that make a request depend on it (RFC 9110, section 13). Called by `content-answer.ts`. */

import type { IncomingMessage } from 'node:http'
import { isCached } from './answer.ts'

const [EARLIEST_SECONDS, LATEST_SECONDS] = [Date.UTC(1000, 0) / 1000, Date.UTC(10_000, 0) / 1000 - 1]
/** The three formats of HTTP. `Date.parse` alone would find a date in almost any text. */
const DATE_FORMATS = [
  /^\w{3}, (\d\d) \w{3} [1-9]\d{3} \d\d:\d\d:\d\d GMT$/,
  /^\w{6,9}, (\d\d)-\w{3}-\d\d \d\d:\d\d:\d\d GMT$/,
  /^\w{3} \w{3} ([ \d]\d) \d\d:\d\d:\d\d [1-9]\d{3}$/
]

/** The value of `Last-Modified`. As in Kubo, 0 means that the time is unknown. The year must have four digits. */
export function lastModified(mtimeSeconds = 0): string | undefined {
  const isUsable = mtimeSeconds !== 0 && mtimeSeconds >= EARLIEST_SECONDS && mtimeSeconds <= LATEST_SECONDS
  return isUsable ? new Date(mtimeSeconds * 1000).toUTCString() : undefined
}

/** @returns `NaN` for a missing or invalid date, so that each comparison with it is false */
function timeOf(text: string | undefined): number {
  const day = text === undefined ? undefined : DATE_FORMATS.map((format) => format.exec(text)?.[1]).find(Boolean)
  if (day === undefined) return Number.NaN
  const date = new Date(`${text!.replace(/ GMT$/, '')} GMT`)
  return date.getUTCDate() === Number(day) ? date.getTime() : Number.NaN
}

/**
 * The status that replaces the content, if a condition of the request calls for one. A condition with a tag overrides the corresponding one with a date.
 *
 * @param modified - the result of `lastModified`
 */
export function conditionalStatus(request: IncomingMessage, etag: string, modified?: string): 304 | 412 | undefined {
  const { headers } = request
  const tags = headers['if-match']?.split(',').map((tag) => tag.trim())
  const modifiedMs = timeOf(modified)
  const hasChanged =
    tags === undefined
      ? modifiedMs > timeOf(headers['if-unmodified-since'])
      : !tags.includes('*') && !tags.includes(etag)
  if (hasChanged) return 412
  const isKnown =
    headers['if-none-match'] === undefined
      ? modifiedMs <= timeOf(headers['if-modified-since'])
      : isCached(request, etag)
  return isKnown ? 304 : undefined
}
