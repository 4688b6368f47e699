/**
 * Durations in Go's format, such as `1m30s`, `200ms` or `24h0m0s`. They occur in query parameters (`expire-in`), on the
 * command line and in the configuration of the service. In the code, a duration is a number of milliseconds, which may
 * have a fraction.
 *
 * @see https://pkg.go.dev/time#ParseDuration
 */

const msPerUnit: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3,
  μs: 1e-3,
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000
}

const msPerHumanUnit: Readonly<Record<string, number>> = { ...msPerUnit, d: 86_400_000, w: 604_800_000 }

/** The longest duration that Go supports, about 292 years. It is the largest signed 64-bit number of nanoseconds. */
const maxDurationMs = Number(2n ** 63n / 1_000_000n)

/**
 * Parses a duration such as `1m30s`, and returns it in milliseconds.
 *
 * @throws {SyntaxError} if the text is invalid. The message quotes the text and explains the problem
 */
export function parseDuration(text: string): number {
  return parseWithUnits(text, msPerUnit)
}

/**
 * Parses a duration that a person has written on the command line or in the configuration. Besides Go's units, it
 * accepts `d` for 24 hours and `w` for 7 days. The APIs do not accept these two, so send the result of
 * {@link formatDuration}.
 *
 * @throws {SyntaxError} if the text is invalid
 */
export function parseHumanDuration(text: string): number {
  return parseWithUnits(text, msPerHumanUnit)
}

function parseWithUnits(text: string, units: Readonly<Record<string, number>>): number {
  const names = (): string => ['ns', 'us', 'ms', 's', 'm', 'h', 'd', 'w'].filter((name) => name in units).join(', ')
  const quoted = JSON.stringify(text)
  const unsigned = text.replace(/^[-+]/, '')
  if (unsigned === '0') return 0
  const part = /(\d+\.?\d*|\.\d+)([^\d.]*)/y
  let ms = 0
  do {
    const match = part.exec(unsigned)
    if (match === null) throw new SyntaxError(`invalid duration ${quoted}: expected something like "1m30s"`)
    const [, digits = '', unit = ''] = match
    if (unit === '') throw new SyntaxError(`invalid duration ${quoted}: missing unit, one of ${names()}`)
    const perUnit = Object.hasOwn(units, unit) ? units[unit] : undefined
    if (perUnit === undefined) {
      throw new SyntaxError(
        `invalid duration ${quoted}: unknown unit ${JSON.stringify(unit)}, use ${names().replace(/, (\w)$/, ' or $1')}`
      )
    }
    ms += Number(digits) * perUnit
  } while (part.lastIndex < unsigned.length)
  if (ms > maxDurationMs) throw new SyntaxError(`invalid duration ${quoted}: longer than 292 years`)
  // Rounds to nanoseconds, so that 1.1s is 1100 and not 1100.0000000000002.
  const rounded = Number.isInteger(ms) ? ms : Math.round(ms * 1e6) / 1e6
  return text.startsWith('-') && rounded !== 0 ? -rounded : rounded
}

/** Formats a duration like Go: `0s`, `1.5s`, `200ms`, `1m30s`, `24h0m0s`. @param ms - must be finite */
export function formatDuration(ms: number): string {
  const sign = ms < 0 ? '-' : ''
  // Multiply whole milliseconds as a bigint. A floating-point multiplication by 1e6 would be inexact for durations of
  // 104 days or more.
  const ns = Number.isInteger(ms) ? BigInt(Math.abs(ms)) * 1_000_000n : BigInt(Math.round(Math.abs(ms) * 1e6))
  if (ns === 0n) return '0s'
  if (ns < 1_000n) return `${sign}${ns}ns`
  if (ns < 1_000_000n) return `${sign}${decimal(ns, 3)}µs`
  if (ns < 1_000_000_000n) return `${sign}${decimal(ns, 6)}ms`
  const minutes = ns / 60_000_000_000n
  const seconds = `${decimal(ns % 60_000_000_000n, 9)}s`
  if (minutes === 0n) return sign + seconds
  if (minutes < 60n) return `${sign}${minutes}m${seconds}`
  return `${sign}${minutes / 60n}h${minutes % 60n}m${seconds}`
}

/** Formats `value` divided by 10^`places`, without trailing zeros. For example, 1500 with 3 places gives `1.5`. */
function decimal(value: bigint, places: number): string {
  const digits = value.toString().padStart(places + 1, '0')
  const fraction = digits.slice(-places).replace(/0+$/, '')
  return digits.slice(0, -places) + (fraction === '' ? '' : `.${fraction}`)
}
