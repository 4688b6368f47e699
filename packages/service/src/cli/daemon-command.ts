/**
 * Reads the options of the commands `daemon` and `agent`, which both run a peer. `agent` accepts the command line of
 * `consul agent`, and creates the data folder if necessary. `main.ts` loads this file only for commands that run a
 * peer.
 */

import { exists } from '@quorate/base/disk'
import { type ConfigFlag, type ConfigSetting, type Environment, peerIdOf, type RunDaemonOptions } from '@quorate/config'
import { checkNewSettings } from '../node/data-folder/new-document.ts'
import { configFolder, folderLayout } from '../node/data-folder/paths.ts'
import { parseLogLevels } from '../node/telemetry/levels.ts'
import { last, list, UsageError, valuesOf } from '../node/terminal/values.ts'
import { clientAddresses, oneAddress, portOf } from './address-options.ts'
import { configFlags } from './config-flags.ts'
import type { CommandLine } from './daemon-words.ts'
import { GivenOptions } from './given-options.ts'

type Parsed = Readonly<Record<string, unknown>>

/** Settings that `-dev` enforces, so that no file or variable can connect the node to the public network. */
const isolation = [
  ['CLUSTER_EMBEDDED_NETWORK', 'private'],
  ['CLUSTER_MDNSINTERVAL', '0s'],
  ['CLUSTER_AUTOJOIN', 'false']
] as const

/** The options that the daemon mentions in its messages. It is told how the user spelled each of them. */
const named = ['bootstrap-single', 'bootstrap-expect', 'bind', 'advertise', 'data-dir', 'pid-file']

/**
 * Combines the command line, the environment and Consul's keys in configuration files into the options of the daemon.
 *
 * @throws {UsageError} if options are invalid or contradict each other
 */
export async function readDaemonOptions(
  parsed: Parsed,
  line: CommandLine,
  env: Environment,
  { isAgent, settings = [] }: { readonly isAgent: boolean; readonly settings?: readonly ConfigSetting[] }
): Promise<RunDaemonOptions> {
  // All files come before all folders, because yargs keeps the order of the values of one option, but not the order
  // between two options.
  const configFiles = [...paths(parsed['config-file']), ...paths(parsed['config-dir'])]
  const files =
    configFiles.length === 0
      ? { options: {}, origins: {}, warnings: [] }
      : await (await import('../agent/process/consul-settings.ts')).readConsulSettings(configFiles, {
          env,
          given: parsed,
          isAgent
        })
  const given = new GivenOptions(parsed, line.typed, files)
  const bootstrap = checkedBootstrap(given)
  const role = roleOf(given, isAgent)
  const dev = given.truth('dev') === true
  const devFlags = isolation.map(([variable, value]): ConfigFlag => ({ name: given.nameOf('dev'), variable, value }))
  const unused = ['data-dir', 'config'].filter((option) => dev && given.has(option))
  const clusterPort = portOf(given, 'serf-lan-port', { min: 1, mayBeOff: false })
  const wideAreaPort = portOf(given, 'serf-wan-port', { min: 1, mayBeOff: true })
  const pidFile = given.text('pid-file')
  const folder = folderOf(given, last(parsed.config), env)
  const flags = [...configFlags(given, env), ...(dev ? devFlags : [])]
  refuseConflicts(settings, flags, dev)
  // An agent saves its settings at the first start, so they are checked now, unless other files may complete them.
  if (isAgent && configFiles.length === 0 && settings.length > 0 && !(await exists(folderLayout(folder).config)))
    checkNewSettings(folder, env, settings, flags)
  return {
    folder,
    configFiles,
    flags,
    ...(settings.length > 0 && { settings }),
    createFolder: isAgent || dev,
    reloadOnHangup: isAgent,
    bind: oneAddress(given, 'bind') ?? (dev ? '127.0.0.1' : undefined),
    advertise: oneAddress(given, 'advertise'),
    clientAddress: clientAddresses(given),
    needsOneAddress: isAgent || role.server,
    bootstrap,
    ...role,
    leave: parsed.leave === true,
    stats: parsed.stats === true,
    loglevel: logLevels(given, env),
    names: Object.fromEntries(named.filter((one) => given.has(one)).map((one) => [one, given.nameOf(one)])),
    warnings: [
      ...line.warnings,
      ...files.warnings,
      ...unused.map((option) => `${given.nameOf(option)} is ignored: ${given.nameOf('dev')} keeps no data`)
    ],
    ...(dev && { dev }),
    ...(given.truth('rejoin') === true && { rejoin: true }),
    ...(given.truth('log-json') === true && { logJson: true }),
    ...(pidFile !== undefined && { pidFile }),
    ...(clusterPort !== undefined && { clusterPort }),
    ...(wideAreaPort !== undefined && { wideAreaPort })
  }
}

/** Refuses a setting for a key to which another option gives a different value. */
function refuseConflicts(settings: readonly ConfigSetting[], flags: readonly ConfigFlag[], dev: boolean): void {
  for (const { option, key, value } of settings) {
    const flag = flags.find((flag) => flag.variable === key.variable && flag.value !== String(value))
    const other = dev && key.path[1] === 'ipfshttp' ? '--dev' : flag?.name
    if (other !== undefined) throw new UsageError(`cannot use ${option} with ${other}, which also decides ${key.name}`)
  }
}

function roleOf(
  given: GivenOptions,
  isAgent: boolean
): Pick<RunDaemonOptions, 'server' | 'client' | 'bootstrapSingle'> {
  const ifOn = (option: string): string | false => given.truth(option) === true && given.nameOf(option)
  const [dev, single] = [ifOn('dev'), ifOn('bootstrap-single')]
  const server = ifOn('server')
  const isNoServer = isAgent && given.truth('server') === false
  const client = ifOn('client') || (isNoServer && `${given.nameOf('server')}, which is false`)
  const expect =
    given.has('bootstrap-expect') && given.text('bootstrap-expect') !== '0' && given.nameOf('bootstrap-expect')
  const joins = given.has('bootstrap') && given.nameOf('bootstrap')
  const autoJoin = ifOn('auto-join') || (given.has('auto-join-name') && given.nameOf('auto-join-name'))
  const conflicts = [
    [client, '', server, ': a node has one role'],
    [client, '', single, ': only a server starts a cluster'],
    [client, '', expect, ': only servers form a cluster'],
    [client, '', dev, ', which runs a server'],
    [dev, ', which runs one server alone', expect, ', which waits for other servers'],
    [dev, ', which runs one server alone', joins, ', which joins a cluster'],
    [dev, ', which stays on this machine', autoJoin, ', which announces the node to others'],
    [joins, ', which joins a cluster', single, ', which starts one'],
    [expect, ', which waits for other servers', single, ', which starts a cluster alone'],
    [joins, ', which joins a cluster', expect, ', which forms one']
  ] as const
  for (const [one, about, other, reason] of conflicts)
    if (one !== false && other !== false) throw new UsageError(`cannot use ${one}${about}, with ${other}${reason}`)
  const bootstrapSingle = single !== false || dev !== false
  const hasExpect = given.has('bootstrap-expect') && (expect !== false || !given.isFromFile('bootstrap-expect'))
  // Like `consul agent`, the `agent` command runs a client unless an option asks for a server.
  const isServer = server !== false || bootstrapSingle || hasExpect
  return { bootstrapSingle, server: server !== false, client: client !== false || (isAgent && !isServer) }
}

function folderOf(given: GivenOptions, config: string | undefined, env: Environment): string {
  if (given.has('data-dir') && config !== undefined) {
    throw new UsageError(
      `cannot use ${given.nameOf('data-dir')}, with --config: both name the folder of this peer. Name further configuration with --config-dir`
    )
  }
  return configFolder(given.all('data-dir').at(-1) ?? config, env)
}

const paths = (value: unknown): string[] => valuesOf(value).filter((path) => path !== '')

function logLevels(given: GivenOptions, env: Environment): string {
  if (given.truth('debug') === true) return 'debug'
  const variable = env.QUORATE_LOG_LEVEL ?? env.IPFS_CLUSTER_LOG_LEVEL
  const option = given.isFromFile('loglevel') && variable !== undefined ? undefined : given.all('loglevel').at(-1)
  const levels = option ?? variable ?? 'info'
  try {
    parseLogLevels(levels)
  } catch (error) {
    const { message } = error as Error
    throw option === undefined ? new UsageError(message, { cause: error }) : given.error('loglevel', message)
  }
  return levels
}

function checkedBootstrap(given: GivenOptions): readonly string[] {
  if (!given.has('bootstrap')) return []
  const addresses = list(given.all('bootstrap'))
  // This happens with `--bootstrap "$ADDRESS"` if the variable is unset. The peer must not start a new cluster instead
  // of joining one.
  if (addresses.length === 0)
    throw given.error(
      'bootstrap',
      'it has no address. To start a new cluster of this peer alone, use --bootstrap-single'
    )
  const bad = addresses.find((address) => peerIdOf(address) === undefined)
  if (bad === undefined) return addresses
  throw new UsageError(
    `cannot use ${given.nameOf('bootstrap')} ${bad}: it must be a multiaddress that ends in /p2p/<peer ID>`
  )
}
