/** `name/resolve` of the IPFS proxy. With a Kubo daemon, it answers only for the names of the cluster (`shared-names.ts`). */

import { ApiError, BadRequestError, formatContentPath, parseDuration } from '@quorate/client/api'
import type { Names } from '../../ports.ts'
import { needed } from './cluster-commands.ts'
import type { Commands } from './commands.ts'
import { flagOf, optionOf } from './name-options.ts'

/** The name, and the segments of the path below it. */
export const splitName = (path: string): readonly string[] => path.replace(/^\/ipns\//, '').split('/')

export function nameCommands(names: Pick<Names, 'resolve'>): Commands {
  return {
    'name/resolve': async ({ args, query, signal }) => {
      if (!flagOf(query, ['recursive', 'r'], true))
        throw new BadRequestError('recursive=false is not supported: a name is followed to its end')
      // `ipfs` always sends its default.
      if (!['', '16'].includes(optionOf(query, 'dht-record-count', 'dhtrc')))
        throw new BadRequestError('dht-record-count is not supported: the peer takes the newest record that it finds')
      const [name = '', ...below] = splitName(needed(args, 'name')[0]!)
      const isFresh = flagOf(query, ['nocache', 'n'], false)
      const timeoutMs = timeoutOf(query)
      const timeout = timeoutMs === 0 ? [] : [AbortSignal.timeout(timeoutMs)]
      const { root, segments } = await names
        .resolve(name, { signal: AbortSignal.any([signal, ...timeout]), isFresh })
        .catch((error) => {
          if (timeout[0]?.aborted !== true) throw error
          throw new ApiError(
            'ipfs-timeout',
            `${JSON.stringify(name)} was not resolved in the dht-timeout of ${timeoutMs} ms`
          )
        })
      return { Path: formatContentPath({ namespace: 'ipfs', root, segments: [...segments, ...below] }) }
    }
  }
}

/** No lookup takes so long, and timers cannot wait for more than 24 days. */
const LONGEST_TIMEOUT_MS = 86_400_000

/** 0: no limit. */
function timeoutOf(query: URLSearchParams): number {
  const text = optionOf(query, 'dht-timeout', 'dhtt') || '0'
  try {
    const ms = parseDuration(text)
    if (ms >= 0) return Math.min(Math.ceil(ms), LONGEST_TIMEOUT_MS)
  } catch {
    // Reported below.
  }
  throw new BadRequestError(`dht-timeout must be a duration such as 30s, not ${JSON.stringify(text.slice(0, 40))}`)
}
