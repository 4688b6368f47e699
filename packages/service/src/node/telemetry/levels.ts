/**
 * Parses log levels such as `info,raft:debug,http:error`: a general level, and levels for single components. The format
 * is that of `--loglevel` in IPFS Cluster. Called by `logger.ts`, and by the command line to reject invalid levels
 * early.
 */

type LogLevel = 'debug' | 'info' | 'warn' | 'error' | 'fatal'

export interface LogLevels {
  /** The level for components that have no level of their own. */
  readonly base: LogLevel
  readonly components: ReadonlyMap<string, LogLevel>
}

/** Maps each accepted name to its level. This includes names that only IPFS Cluster or Consul uses. */
const levels: ReadonlyMap<string, LogLevel> = new Map([
  ['trace', 'debug'],
  ['debug', 'debug'],
  ['info', 'info'],
  ['warn', 'warn'],
  ['warning', 'warn'],
  ['err', 'error'],
  ['error', 'error'],
  ['dpanic', 'fatal'],
  ['panic', 'fatal'],
  ['fatal', 'fatal']
])

/**
 * Parses a list of log levels.
 *
 * @param text - a comma-separated list of `level` and `component:level` entries. Later entries override earlier ones.
 *   An empty text selects the default, `info`
 * @throws {RangeError} if an entry is invalid. The message names the entry and the allowed values
 */
export function parseLogLevels(text: string): LogLevels {
  let base: LogLevel = 'info'
  const components = new Map<string, LogLevel>()
  for (const entry of text.split(',').map((part) => part.trim())) {
    if (entry === '') continue
    const at = entry.lastIndexOf(':')
    const component = at < 0 ? undefined : entry.slice(0, at)
    const level = levels.get(entry.slice(at + 1).toLowerCase())
    if (level === undefined || component === '') {
      throw new RangeError(
        `cannot read the log level "${entry}": it must be debug, info, warn, error or fatal, or component:level`
      )
    }
    if (component === undefined || component === '*') base = level
    else components.set(component, level)
  }
  return { base, components }
}
