/**
 * Implements `quorate-service migrate kubo` and `migrate pinning-service`. The exit code is 0 if the cluster has all
 * pins with their content, 2 if something is missing, and 1 if the command stopped early.
 */

import { errorMessage } from '@quorate/base'
import { exists } from '@quorate/base/disk'
import {
  ApiError,
  type ClientOptions,
  createClient,
  parseApiAddress,
  parseHumanDuration,
  resolveDnsaddr
} from '@quorate/client'
import { loadConfig, readTextFile } from '@quorate/config'
import { configFolder, folderLayout } from '../../../node/data-folder/paths.ts'
import { findRunningPeer } from '../../../node/data-folder/running-peer.ts'
import { type CommandIo, Questions } from '../../../node/terminal/io.ts'
import { last, UsageError } from '../../../node/terminal/values.ts'
import { copyPins } from './copy-pins.ts'
import { kuboSource } from './kubo.ts'
import type { PinSource } from './pin-source.ts'
import { pinningServiceSource } from './pinning-service.ts'

type Parsed = Readonly<Record<string, unknown>>

const EXIT_CODES = { done: 0, declined: 1, incomplete: 2 } as const

export async function runMigrateKubo(parsed: Parsed, io: CommandIo): Promise<number> {
  const secret = await readSecret(parsed, 'api-auth-file', io.env.KUBO_API_AUTH)
  using source = kuboSource(String(parsed.address), secret, {
    files: parsed['skip-files'] === true,
    names: parsed['skip-names'] === true
  })
  return await migrate(source, parsed, io)
}

export async function runMigratePinningService(parsed: Parsed, io: CommandIo): Promise<number> {
  using source = pinningServiceSource({
    url: String(parsed.url),
    token: (await readSecret(parsed, 'token-file', io.env.PINNING_SERVICE_TOKEN)).replace(/^Bearer\s+/i, ''),
    gateway: last(parsed.gateway),
    say: (message) => io.err(`${message}\n`)
  })
  return await migrate(source, parsed, io)
}

/**
 * Reads a secret from the file that an option names, or else from an environment variable. Secrets are not accepted as
 * arguments, because other users can read the arguments of a process.
 */
async function readSecret(parsed: Parsed, option: string, variable = ''): Promise<string> {
  const file = last(parsed[option])
  if (file === undefined) return variable.trim()
  const text = await readTextFile(file).catch((error: NodeJS.ErrnoException) => {
    // The path is not shown, because the user may have passed the secret itself by mistake.
    throw new UsageError(`cannot read the file of --${option}: ${error.code ?? error.message}`)
  })
  if (text.trim() === '') throw new UsageError(`cannot use --${option} ${file}: the file is empty`)
  return text.trim()
}

async function migrate(source: PinSource, parsed: Parsed, io: CommandIo): Promise<number> {
  const waitMs = readWait(last(parsed.wait)!)
  if (parsed.private === true && parsed.public === true) throw new UsageError('cannot use both --private and --public')
  const token = io.env.QUORATE_TOKEN?.trim()
  const password = io.env.QUORATE_API_PASSWORD
  const basicAuth = io.env.CLUSTER_CREDENTIALS?.trim() || (password && `admin:${password}`)
  const client = createClient(
    await clientOptions(parsed, io, { ...(token && { token }), ...(basicAuth && { basicAuth }) })
  )
  using questions = new Questions(io)
  try {
    const outcome = await copyPins(source, client, {
      dryRun: parsed['dry-run'] === true,
      isPrivate: parsed.private === true || (parsed.public === true ? false : undefined),
      waitMs,
      confirm: async () =>
        parsed.yes === true || parsed.force === true || (await questions.confirm('The source keeps its pins.')),
      print: async (line) => {
        io.out(`${line}\n`)
        await io.drained?.()
      },
      showProgress: (line) => io.err(`${line}\n`)
    })
    if (outcome === 'declined') io.err('Nothing was changed. With --yes, the command does not ask.\n')
    return EXIT_CODES[outcome]
  } catch (error) {
    if (!(error instanceof ApiError)) throw error
    const isDenied = error.code === 'unauthorized' || error.code === 'role-missing'
    const advice = isDenied ? '. Put an access token with the role pin into QUORATE_TOKEN' : ''
    throw new Error(`the cluster refuses: ${error.message}${advice}`, { cause: error })
  }
}

function readWait(text: string): number {
  try {
    return parseHumanDuration(text)
  } catch (error) {
    throw new UsageError(`cannot use --wait ${text}: ${errorMessage(error)}`)
  }
}

const DEFAULT_API_PORT = 9094
const ON_THIS_MACHINE = /^\/(?:unix\/|ip4\/127\.|ip6\/::1\/|dns[46]?\/localhost\/)/

/**
 * Returns the options for connecting to the cluster. As in `quorate-ctl`, credentials are sent to another machine over
 * HTTPS, unless its URL specifies HTTP.
 */
async function clientOptions(
  parsed: Parsed,
  { env }: CommandIo,
  credentials: Pick<ClientOptions, 'token' | 'basicAuth'>
): Promise<ClientOptions> {
  const given = (last(parsed.host) || env.QUORATE_HOST)?.trim()
  if (given) {
    const addresses = given.split(',').map((host) => parseApiAddress(host.trim(), DEFAULT_API_PORT))
    const hosts = (await Promise.all(addresses.map((address) => resolveDnsaddr(address)))).flat()
    if (!hosts[0]!.startsWith('/')) return { ...credentials, baseUrl: hosts }
    const hasSecret = Boolean(credentials.token || credentials.basicAuth)
    return { ...credentials, multiaddr: hosts, https: hasSecret && !hosts.every((host) => ON_THIS_MACHINE.test(host)) }
  }
  const folder = configFolder(last(parsed.config), env)
  const advice = 'Name a running peer with --host'
  if (!(await exists(folderLayout(folder).config)))
    throw new UsageError(`${folder} has no configuration with a REST API. ${advice}`)
  return await findRunningPeer(await loadConfig(folder, env), env, credentials, advice)
}
