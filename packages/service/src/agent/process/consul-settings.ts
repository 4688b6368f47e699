/**
 * Translates the Consul keys in the files of `--config-file` and `--config-dir` into command-line options, so that a
 * key and its option mean the same. Called by `cli/daemon-command.ts` before anything is written.
 *
 * The command line and the environment take precedence over these keys. So does the data folder of a node that is
 * already in a cluster. Release 0.2.0 ignored the keys, and an upgrade must not change a node's folder, role,
 * datacenter, name, port or secret.
 */

import { resolve } from 'node:path'
import { exists } from '@quorate/base/disk'
import { type Environment, loadConfig, objectAt, placeOf, readConfigFiles } from '@quorate/config'
import { addressKeys, type ConsulFiles, type OptionValue, readConsulKeys, type Setting } from '@quorate/config/consul'
import { ConfigError, type ConfigProblem } from '@quorate/config/errors'
import {
  isSame,
  KEPT_OPTIONS,
  keptValues,
  readLastStart,
  roleIn,
  toleratedIn
} from '../../node/data-folder/last-start.ts'
import { configFolder, folderLayout } from '../../node/data-folder/paths.ts'

export interface ConsulSettings {
  /** The resulting options, by long name. Options that are on the command line are omitted, except for `node-meta`. */
  readonly options: Record<string, OptionValue>
  /** Where each option was set, for messages. An example is `bind_addr in /etc/consul.d/consul.hcl, line 4`. */
  readonly origins: Record<string, string>
  /**
   * Warnings about keys that were overridden or have no effect. `loadConfig` reports all other problems in the files.
   */
  readonly warnings: string[]
}

type Given = Readonly<Record<string, unknown>>

export interface CommandLine {
  readonly env?: Environment
  /** The options that the user typed, by long name. */
  readonly given?: Given
  /** True for the `agent` command, which creates its data folder if necessary. @default true */
  readonly isAgent?: boolean
}

/** For each option, the environment variable that overrides its Consul key. */
const VARIABLES: Readonly<Record<string, string>> = {
  datacenter: 'CLUSTER_DATACENTER',
  node: 'CLUSTER_PEERNAME',
  encrypt: 'CLUSTER_SECRET',
  loglevel: 'QUORATE_LOG_LEVEL',
  'advertise-wan': 'CLUSTER_WAN_ADVERTISE',
  'bootstrap-expect': 'CLUSTER_RAFT_BOOTSTRAPEXPECT',
  'http-port': 'CLUSTER_CONSUL_HTTPLISTENMULTIADDRESS',
  'dns-port': 'CLUSTER_DNS_LISTENMULTIADDRESS',
  'serf-lan-port': 'CLUSTER_LISTENMULTIADDRESS',
  'serf-wan-port': 'CLUSTER_WAN_LISTENMULTIADDRESS'
}

const BOOTSTRAP_OPTIONS = ['bootstrap-single', 'bootstrap-expect']
const SERVER_OPTIONS = ['server', ...BOOTSTRAP_OPTIONS]

/** The settings that still apply, and warnings that explain why other settings were dropped. */
interface Choice {
  readonly settings: Map<string, Setting>
  readonly warnings: string[]
}

/**
 * Reads the configuration files, and returns the options that their Consul keys stand for.
 *
 * @param paths - files and folders, in the order in which they are merged
 * @throws {ConfigFolderError} if a file cannot be read
 * @throws {ConfigError} if a value is invalid, or if a key is unsupported and cannot safely be ignored
 */
export async function readConsulSettings(
  paths: readonly string[],
  { env = {}, given = {}, isAgent = true }: CommandLine = {}
): Promise<ConsulSettings> {
  const consul = readConsulKeys(await readConfigFiles(paths, []))
  const choice: Choice = { settings: new Map(consul.settings), warnings: [] }
  yieldToCommandLine(choice, given, env)
  yieldToSecret(choice, consul)
  // `-dev` uses a temporary folder, so no existing data can contradict the keys.
  const folder = given.dev === true ? undefined : await chooseFolder(choice, given, env, isAgent)
  const role = folder === undefined ? undefined : await roleIn(folder)
  choice.warnings.push(...(await checkConsulKeys(consul, folder)).warnings)
  if (folder !== undefined && role !== undefined) {
    keepRole(choice, folder, role, given.server === true)
    await keepIdentity(choice, folder, paths, env)
  }
  const settings = [...choice.settings].flatMap(([option, setting]): [string, Setting][] => {
    if (addressKeys.has(option)) return []
    if (setting.value !== false || option === 'ui') return [[option, setting]]
    return option === 'server' ? [['client', { ...setting, value: true }]] : []
  })
  return {
    options: Object.fromEntries(settings.map(([option, { value }]) => [option, value])),
    origins: Object.fromEntries(settings.map(([option, { origin }]) => [option, origin])),
    warnings: choice.warnings
  }
}

/**
 * Checks the Consul keys that Quorate refuses. An existing node may tolerate some of them, so that it still starts
 * after an upgrade.
 *
 * @returns the refused keys that the node in this folder tolerates, and a warning for each
 * @throws {ConfigError} if there are other refused keys
 */
export async function checkConsulKeys(
  { files, refusals }: ConsulFiles,
  folder: string | undefined
): Promise<{ readonly tolerated: readonly string[]; readonly warnings: readonly string[] }> {
  const tolerated = folder === undefined ? [] : await toleratedIn(folder, [...refusals.keys()])
  const faults: ConfigProblem[] = []
  const warnings: string[] = []
  for (const [key, problem] of refusals) {
    if (!tolerated.includes(key)) faults.push(problem)
    else warnings.push(`${problem.path} has no effect, and would keep a new node from starting: ${problem.reason}`)
  }
  if (faults.length > 0) throw new ConfigError(files.map(({ where }) => where).join(', '), faults)
  return { tolerated, warnings }
}

function yieldToCommandLine({ settings, warnings }: Choice, given: Given, env: Environment) {
  // yargs returns false for a switch that was not given.
  const has = (option: string): boolean => given[option] !== undefined && given[option] !== false
  const drop = (options: readonly string[]): void => {
    for (const option of options) settings.delete(option)
  }
  if (['client', 'bootstrap', 'dev'].some(has)) drop(SERVER_OPTIONS)
  if (BOOTSTRAP_OPTIONS.some(has)) drop(settings.get('server')?.value ? BOOTSTRAP_OPTIONS : SERVER_OPTIONS)
  if (has('config') || has('dev')) drop(['data-dir'])
  for (const [option, { origin }] of settings) {
    const variable = VARIABLES[option]
    if (has(option) && option !== 'node-meta') settings.delete(option)
    else if (variable !== undefined && env[variable]) {
      settings.delete(option)
      warnings.push(`${origin} is ignored, because the variable ${variable} is set`)
    }
  }
}

async function chooseFolder(
  { settings, warnings }: Choice,
  given: Given,
  env: Environment,
  isAgent: boolean
): Promise<string> {
  const typed = [given['data-dir'] ?? given.config].flat().at(-1)
  const usual = configFolder(typeof typed === 'string' ? typed : undefined, env)
  const setting = settings.get('data-dir')
  if (setting === undefined) return usual
  const named = resolve(String(setting.value))
  const hasConfig = (folder: string): Promise<boolean> => exists(folderLayout(folder).config).catch(() => false)
  const isInUse = isAgent ? (await roleIn(usual)) !== undefined : await hasConfig(usual)
  if (!isInUse || (await hasConfig(named))) return named
  settings.delete('data-dir')
  warnings.push(
    `${setting.origin} is ${named}, which has no node, but ${usual} has one. This node keeps ${usual}. To start a new node, use --data-dir`
  )
  return usual
}

function keepRole({ settings, warnings }: Choice, folder: string, role: 'server' | 'client', isPromoted: boolean) {
  const server = settings.get('server')
  if (role === 'server' && server?.value === false) {
    settings.set('server', { ...server, value: true })
    warnings.push(`${server.origin} asks for a client, but the node in ${folder} is a server, and stays one`)
  }
  const asking = SERVER_OPTIONS.map((option) => settings.get(option)).find((setting) => setting?.value)
  if (role === 'server' || isPromoted || asking === undefined) return
  for (const option of SERVER_OPTIONS) settings.delete(option)
  warnings.push(
    `${asking.origin} asks for a server, but the node in ${folder} is a client, and stays one. To make it a server, start it once with --server`
  )
}

const NOUNS = { datacenter: 'datacenter', node: 'name', 'serf-lan-port': 'port' } as const

async function keepIdentity(choice: Choice, folder: string, files: readonly string[], env: Environment): Promise<void> {
  const { settings, warnings } = choice
  if (!['encrypt', ...KEPT_OPTIONS].some((option) => settings.has(option))) return
  // Loads the configuration without Consul's keys. If it is invalid, the daemon reports that later.
  const own = await loadConfig(folder, env, { files }).catch(() => undefined)
  if (own === undefined) return
  const last = await readLastStart(folder)
  for (const option of KEPT_OPTIONS) {
    const setting = settings.get(option)
    const kept = (last?.inUse ?? keptValues(own))[option]
    if (setting === undefined || isSame(setting.value, kept) || isSame(setting.value, last?.followed[option])) continue
    if (kept === keptValues(own)[option]) settings.delete(option)
    else settings.set(option, { ...setting, value: kept })
    warnings.push(
      `${setting.origin} is "${setting.value}", but the node in ${folder} has the ${NOUNS[option]} "${kept}", and keeps it. ` +
        `To change it, start the node once with --${option}`
    )
  }
  const encrypt = settings.get('encrypt')
  if (encrypt === undefined || own.cluster.secret === undefined || last?.usedEncrypt) return
  settings.delete('encrypt')
  warnings.push(
    `${encrypt.origin} is ignored: the node in ${folder} is in its cluster with cluster.secret, and keeps that secret`
  )
}

/**
 * Drops `encrypt` if a file also sets `cluster.secret`. This applies to new nodes too. Otherwise they could not join
 * existing nodes, which have been ignoring `encrypt`.
 */
function yieldToSecret({ settings, warnings }: Choice, { files }: ConsulFiles): void {
  const encrypt = settings.get('encrypt')
  const file = files.findLast(({ document }) => objectAt(document, ['cluster'])?.secret)
  if (encrypt === undefined || file === undefined) return
  settings.delete('encrypt')
  warnings.push(`${encrypt.origin} is ignored, because cluster.secret is set in ${placeOf(file, 'cluster.secret')}`)
}
