/**
 * Parses and formats the API's RFC 3339 times. In the code, a time is the number of milliseconds since the Unix epoch.
 * Go's zero time, which is the start of the year 1, means "never" or "unknown". Some versions of IPFS Cluster wrote the
 * Unix epoch with that meaning, so both are parsed as undefined.
 */

/** Go's zero time, `time.Time{}`, which the API uses for "never" or "unknown". */
export const zeroTime = '0001-01-01T00:00:00Z'

/**
 * Matches RFC 3339, and the variations that databases and people write: a space instead of `T`, lower case, no seconds,
 * or a zone such as ` UTC`, `+01` or ` +0100 CET`.
 */
const rfc3339 =
  /^(\d{4})-(\d\d)-(\d\d)[T ](\d\d):(\d\d)(?::(\d\d)(?:[.,](\d{1,18}))?)? ?(?:Z|UTC|GMT|([+-])(\d\d)(?::?(\d\d))?(?: [A-Z]{3,5})?)$/i
const withoutZone = /^\d{4}-\d\d-\d\d(?:[T ][\d:.,]+)?$/i
const daysInMonth = [31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]
const msPer400Years = Date.UTC(2400, 0, 1) - Date.UTC(2000, 0, 1)
const minTimeMs = Date.parse(zeroTime)
/** The last millisecond that RFC 3339 can express. */
export const maxTimeMs = Date.UTC(9999, 11, 31, 23, 59, 59, 999)

/**
 * Parses a time. Fractions of a millisecond are dropped, and a leap second counts as the second after it.
 *
 * @returns undefined for the zero time and for the Unix epoch
 * @throws {SyntaxError} when it is not RFC 3339, has no zone, or not a valid date
 */
export function parseTime(text: string): number | undefined {
  if (text === zeroTime) return undefined
  const known = parsed.get(text)
  if (known !== undefined) return known
  const match = rfc3339.exec(text)
  if (match === null) {
    const hint = withoutZone.test(text)
      ? '. It needs a time of day with a zone: Z for UTC, or an offset such as +01:00'
      : ''
    throw new SyntaxError(`${JSON.stringify(text)} is not an RFC 3339 time such as "2026-01-31T23:59:59Z"${hint}`)
  }
  const [year, month, day] = [Number(match[1]), Number(match[2]), Number(match[3])]
  const [hour, minute, second] = [Number(match[4]), Number(match[5]), Number(match[6] ?? 0)]
  const leap = (year % 4 === 0 && year % 100 !== 0) || year % 400 === 0
  const [zoneHour, zoneMinute] = [Number(match[9] ?? 0), Number(match[10] ?? 0)]
  const days = month === 2 && !leap ? 28 : (daysInMonth[month - 1] ?? 0)
  const offsetMinutes = (zoneHour * 60 + zoneMinute) * (match[8] === '-' ? -1 : 1)
  const lastSecond = (hour * 60 + minute - offsetMinutes + 1) % 1440 === 0 ? 60 : 59
  if (day < 1 || day > days || hour > 23 || minute > 59 || second > lastSecond || zoneHour > 23 || zoneMinute > 59) {
    throw new SyntaxError(`${JSON.stringify(text)} is not a time of the calendar: a part is out of range`)
  }
  const fraction = match[7] === undefined ? 0 : Number(match[7].padEnd(3, '0').slice(0, 3))
  // `Date.UTC` interprets the years 0 to 99 as 1900 to 1999. The calendar repeats after 400 years.
  const ms =
    Date.UTC(year + 400, month - 1, day, hour, minute, second, fraction) - msPer400Years - offsetMinutes * 60_000
  if (ms > maxTimeMs) throw new SyntaxError(`${JSON.stringify(text)} is past the year 9999 in UTC`)
  if (ms === 0 || (year <= 1 && ms <= minTimeMs)) return undefined
  if (parsed.size >= maxCached) parsed.clear()
  parsed.set(text, ms)
  return ms
}

/**
 * Formats a time in UTC, with as many decimals as necessary. Returns the zero time for undefined, 0 and everything
 * before year 1. Returns the last possible time for everything after year 9999, because one such item must not make a
 * whole list fail.
 */
export function formatTime(ms: number | undefined): string {
  if (ms === undefined || ms === 0 || ms < minTimeMs) return zeroTime
  const known = formatted.get(ms)
  if (known !== undefined) return known
  const text = new Date(ms <= maxTimeMs ? ms : maxTimeMs).toISOString().replace(/\.?0*Z$/, 'Z')
  if (formatted.size >= maxCached) formatted.clear()
  formatted.set(ms, text)
  return text
}

/** Caches of formatted and parsed times, because the same times recur in many rows of a list. */
const formatted = new Map<number, string>()
const parsed = new Map<string, number>()
const maxCached = 1024
