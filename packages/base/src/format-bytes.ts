/** Sizes for people. It has an entry of its own, because the web page uses it too. */

/** SI units as IPFS Cluster prints them, with a decimal only below ten: `1.2 kB`, `59 kB`. Binary units always have one: `59.0 KiB`. */
export function formatBytes(bytes: number, units: 'si' | 'binary' = 'si'): string {
  const [step, prefixes, suffix] = units === 'si' ? [1000, 'kMGTPE', 'B'] : [1024, 'KMGTPE', 'iB']
  let [value, power] = [Math.max(0, bytes), 0]
  for (; value >= step && power < prefixes.length; power++) value /= step
  if (power === 0) return `${Math.round(value)} B`
  const hasDecimal = units === 'binary' || Math.round(value * 10) < 100
  return `${value.toFixed(hasDecimal ? 1 : 0)} ${prefixes[power - 1]}${suffix}`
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
