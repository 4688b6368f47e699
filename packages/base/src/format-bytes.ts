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
