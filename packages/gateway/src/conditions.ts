/**
 * Evaluates conditional requests (RFC 9110, section 13) against the ETag and the modification time of a response.
 */

import type { IncomingMessage } from 'node:http'

const [EARLIEST_SECONDS, LATEST_SECONDS] = [Date.UTC(1000, 0) / 1000, Date.UTC(10_000, 0) / 1000 - 1]
/**
 * The three date formats that HTTP allows. A text must match one of them before it is parsed, because `Date.parse`
 * finds a date in almost any text.
 */
const DATE_FORMATS = [
  /^\w{3}, (\d\d) \w{3} [1-9]\d{3} \d\d:\d\d:\d\d GMT$/,
  /^\w{6,9}, (\d\d)-\w{3}-\d\d \d\d:\d\d:\d\d GMT$/,
  /^\w{3} \w{3} ([ \d]\d) \d\d:\d\d:\d\d [1-9]\d{3}$/
]

/**
 * Formats a modification time for the `Last-Modified` header. Returns undefined if the year does not have four digits,
 * or if the time is 0, which means "unknown" as in Kubo.
 */
export function lastModified(mtimeSeconds = 0): string | undefined {
  const isUsable = mtimeSeconds !== 0 && mtimeSeconds >= EARLIEST_SECONDS && mtimeSeconds <= LATEST_SECONDS
  return isUsable ? new Date(mtimeSeconds * 1000).toUTCString() : undefined
}

/**
 * Parses an HTTP date into milliseconds. Returns `NaN` for a missing or invalid date, so that every comparison with it
 * is false.
 */
function timeOf(text: string | undefined): number {
  const day = text === undefined ? undefined : DATE_FORMATS.map((format) => format.exec(text)?.[1]).find(Boolean)
  if (day === undefined) return Number.NaN
  const date = new Date(`${text!.replace(/ GMT$/, '')} GMT`)
  return date.getUTCDate() === Number(day) ? date.getTime() : Number.NaN
}

export const hasConditions = ({ headers }: IncomingMessage): boolean =>
  (headers['if-none-match'] ??
    headers['if-match'] ??
    headers['if-modified-since'] ??
    headers['if-unmodified-since']) !== undefined

/**
 * Evaluates the conditional headers of a request. A condition on the ETag takes precedence over the corresponding
 * condition on the date.
 *
 * @param modified - the result of `lastModified`
 * @returns the status to send instead of the content, or undefined if the content should be sent
 */
export function conditionalStatus(request: IncomingMessage, etag: string, modified?: string): 304 | 412 | undefined {
  const { headers } = request
  const tags = headers['if-match']?.split(',').map((tag) => tag.trim())
  const modifiedMs = timeOf(modified)
  const hasChanged =
    tags === undefined
      ? modifiedMs > timeOf(headers['if-unmodified-since'])
      : !tags.includes('*') && (etag.startsWith('W/') || !tags.includes(etag))
  if (hasChanged) return 412
  const cached = headers['if-none-match']
  const isKnown = cached === undefined ? modifiedMs <= timeOf(headers['if-modified-since']) : isCached(cached, etag)
  return isKnown ? 304 : undefined
}

/**
 * Whether `If-None-Match` shows that the caller already has the version with this ETag. Weak and strong ETags are
 * treated alike.
 */
function isCached(known: string, etag: string): boolean {
  const plain = (tag: string): string => tag.trim().replace(/^W\//, '')
  return known.trim() === '*' || known.split(',').some((tag) => plain(tag) === plain(etag))
}
