/**
 * Formats and parses sizes in bytes. This file is a separate entry point of the package, because the web page imports
 * it too.
 */

const UNITS = {
  si: ['B', 'kB', 'MB', 'GB', 'TB', 'PB', 'EB'],
  binary: ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB'],
  config: ['B', 'KB', 'MB', 'GB', 'TB']
}

/**
 * Formats a size in one of three styles:
 *
 * - `si` matches IPFS Cluster's output, with a decimal place only for values below ten: `1.2 kB`, `59 kB`.
 * - `binary` uses powers of 1024, with one decimal place: `59.0 KiB`.
 * - `config` gives a configuration value that {@link parseSize} accepts, with three significant digits: `59.4KB`.
 */
export function formatBytes(bytes: number, style: keyof typeof UNITS = 'si'): string {
  const [step, units] = [style === 'binary' ? 1024 : 1000, UNITS[style]]
  let [value, power] = [Math.max(0, style === 'config' ? Number(bytes.toPrecision(3)) : bytes), 0]
  for (; value >= step && power < units.length - 1; power++) value /= step
  if (style === 'config') return `${Number(value.toPrecision(3))}${units[power]}`
  const hasDecimal = power > 0 && (style === 'binary' || Math.round(value * 10) < 100)
  return `${value.toFixed(hasDecimal ? 1 : 0)} ${units[power]}`
}

const sizeUnits: ReadonlyMap<string, number> = new Map([
  ['', 1],
  ['B', 1],
  ['KB', 1e3],
  ['MB', 1e6],
  ['GB', 1e9],
  ['TB', 1e12],
  ['KIB', 2 ** 10],
  ['MIB', 2 ** 20],
  ['GIB', 2 ** 30],
  ['TIB', 2 ** 40]
])

/** Parses a size such as `10GB`, `512 MiB` or `1000`. Returns undefined if it is invalid or less than one byte. */
export function parseSize(value: string | number): number | undefined {
  const [, digits, unit] = /^(\d+(?:\.\d+)?)\s*([A-Za-z]*)$/.exec(String(value).trim()) ?? []
  const factor = sizeUnits.get((unit ?? '').toUpperCase())
  if (digits === undefined || factor === undefined) return undefined
  const bytes = Math.floor(Number(digits) * factor)
  return bytes >= 1 && Number.isSafeInteger(bytes) ? bytes : undefined
}
