/** Parses the options that take a point in time, such as `--since` and `--mtime`. */

import { parseHumanDuration, parseTime } from '@quorate/client'

/**
 * Parses a date, a time, or a duration that counts back from `nowMs`. A time without a time zone is local time. A
 * number of at least nine digits counts seconds since 1970. A shorter one is refused, because it is probably a duration
 * whose unit was forgotten.
 *
 * @throws {SyntaxError} if the text is invalid
 */
export function parseMoment(text: string, nowMs: number): number {
  const date = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?))?$/i.exec(text)
  let ms = Number.NaN
  if (date !== null) {
    const [, day, time = '00:00'] = date
    // Check that the day exists, because `Date` would read 30 February as a day in March.
    if (new Date(`${day}T00:00Z`).toJSON()?.startsWith(day!)) ms = Date.parse(`${day}T${time}`)
  } else if (/^\d{4}-/.test(text)) ms = parseTime(text) ?? 0
  else if (/^\d{9,12}$/.test(text)) ms = Number(text) * 1000
  else if (/^(?:(?:\d+(?:\.\d*)?|\.\d+)(?:[nuµμm]s|[smhdw]))+$/.test(text)) ms = nowMs - parseHumanDuration(text)
  if (!Number.isNaN(ms)) return ms
  throw new SyntaxError(
    `${JSON.stringify(text)} is neither a duration such as 2h or 3d, nor a time such as "2026-01-31 14:00"`
  )
}

/** Returns the seconds since 1970. As in `ipfs add`, every integer is such a number already. */
export function parseMtime(text: string): number {
  if (/^(?:[-+]?\d{1,15})?$/.test(text)) return Number(text)
  if (/:\d\d[.,]0*[1-9]/.test(text))
    throw new SyntaxError(`${JSON.stringify(text)} has a fraction of a second. Give it with --mtime-nsecs`)
  return Math.floor(parseMoment(text, Date.now()) / 1000)
}
