/**
 * Handles options that a command does not declare, such as those that a later release of Kubo adds. Used by
 * `ipfs-proxy.ts`.
 *
 * The `ipfs` program sends only options that its release of Kubo implements, so the proxy refuses such a request.
 * Libraries also send parameters that no release of Kubo reads, and rely on Kubo ignoring them. For them, the proxy
 * ignores the parameter too, and reports that in a response header and in the log.
 */

import type { Logger } from '@quorate/base'
import { BadRequestError } from '@quorate/client/api'
import type { Declared, RawCall } from './commands.ts'
import { namesOf, quoted } from './options.ts'
import { GLOBAL_OPTIONS } from './read-call.ts'

/** The newest release of Kubo whose options the commands declare. */
const KUBO_RELEASE = '0.42'

/** Global options that only the `ipfs` program reads. It sends them nevertheless. */
export const OF_COMMAND_LINE = ['repo-dir', 'config-file', 'config', 'c', 'debug', 'D', 'help', 'h', 'api', 'api-auth']

const EVERYWHERE = new Set(['arg', ...OF_COMMAND_LINE, ...namesOf(GLOBAL_OPTIONS)])

/**
 * The `ipfs` program also sends default values that the user never typed. These are the defaults of a flag that is off,
 * and those of `dag put` before Kubo 0.10, which equal today's behaviour.
 */
const UNSET = /^(?:[^=]*=(?:false|0|)|format=cbor|input-enc=json)$/

/** At most this many names are reported for one request, and ten times as many are logged while the peer runs. */
const MAX_REPORTED = 10

/** Whether the `ipfs` program has sent a request. */
export const isFromProgram = ({ headers }: RawCall['request']): boolean =>
  headers['user-agent']?.startsWith('go-ipfs-cmds/') === true

/**
 * Returns a function that checks a request, and returns the headers to add to its response. That function throws a
 * `BadRequestError` if the `ipfs` program has sent an unknown option.
 */
export function unknownOptions(logger: Logger) {
  const logged = new Set<string>()
  return (command: string, declared: Declared, { query, request }: RawCall): Record<string, string> => {
    const own = namesOf(declared.options)
    const unknown = [...query].filter(
      ([name]) => !EVERYWHERE.has(name) && !own.includes(name) && !declared.clusterOptions?.test(name)
    )
    const [refused] = (isFromProgram(request) && unknown.find((pair) => !UNSET.test(pair.join('=')))) || []
    if (refused !== undefined)
      throw new BadRequestError(
        `the option ${quoted(refused)} is not supported: this peer knows the options of Kubo ${KUBO_RELEASE}. Leave it out, or use that release of ipfs`
      )
    const ignored = [...new Set(unknown.map(([name]) => name))]
      .slice(0, MAX_REPORTED)
      .map((name) => encodeURIComponent(name.slice(0, 40).toWellFormed()))
    for (const option of ignored) {
      if (logged.size >= 10 * MAX_REPORTED || logged.has(option)) continue
      logged.add(option)
      logger.info(
        { command: command.slice(0, 80), option },
        `ignoring an option that Kubo ${KUBO_RELEASE} does not have`
      )
    }
    return ignored.length === 0 ? {} : { 'X-Ignored-Options': ignored.join(', ') }
  }
}
