/**
 * Loads the configuration of a peer. It reads `service.json` from the configuration folder, or from the URL in that
 * file's key `source`. It then merges any additional files, applies the environment variables, and validates the
 * result.
 *
 * The configuration of an IPFS Cluster peer in raft mode works unchanged. A configuration in crdt mode is rejected.
 */

import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { errorCode } from '@quorate/base'
import { exists } from '@quorate/base/disk'
import { type ConsulFiles, readConsulKeys, withMovedKeys } from './consul/consul-files.ts'
import { applyEnvironment, type Environment, textOf } from './environment.ts'
import { ConfigError, ConfigFolderError, type ConfigProblem, fileFault } from './errors.ts'
import { isObject, type JsonObject, type JsonValue, type KeyFault, type Shape, type Values } from './field.ts'
import { type ConfigFile, notUnicode, parseJsonFile, placeOf, readConfigFiles } from './files/config-files.ts'
import { mergeDocuments } from './files/merge.ts'
import { fetchSource, refuseFetchedBackup, refuseFetchedLookups } from './files/remote-source.ts'
import { readTextFile } from './files/text-file.ts'
import { chooseKubo, readUsedNode, type UsedNode } from './kubo-variable.ts'
import { type Findings, parseSection, reportUnknownKey, show } from './parse.ts'
import {
  type IpfsConnectorSection,
  ignoredPlaces,
  objectAt,
  type SectionName,
  type SectionSpec,
  type ServiceConfig,
  sections
} from './schema.ts'
import { dnsRules, httpRules, ipfsproxyRules } from './sections/api.ts'
import { backupRules } from './sections/backup.ts'
import { clusterRules } from './sections/cluster.ts'
import { metricsRules } from './sections/components.ts'
import { raftRules } from './sections/consensus.ts'
import { embeddedRules } from './sections/ipfs-connector.ts'
import { takeRegistrations } from './services/registrations.ts'
import { applySettings, type ConfigSetting } from './settings.ts'

export const configFileName = 'service.json'
/** The home directory of the system user that the Debian package creates. */
const PACKAGE_HOME = '/var/lib/quorate'

const crdtAdvice =
  'this is the folder of an IPFS Cluster peer in crdt mode. To take it over with its ID, its pins and its Kubo, run `quorate-service migrate` with the same ' +
  'folder while that peer is running. It shows its plan first'

/**
 * Checks that a folder contains a configuration. Commands call this before they write into the folder, because the user
 * may have mistyped its name.
 *
 * @throws {ConfigFolderError} `NO_CONFIG` if the folder has no `service.json`
 */
export async function requireConfig(folder: string): Promise<void> {
  const file = join(resolve(folder), configFileName)
  const isThere = await exists(file).catch((cause: unknown) => {
    throw new ConfigFolderError('CONFIG_UNREADABLE', `cannot read ${file}: ${fileFault(cause)}`, { cause })
  })
  if (!isThere) throw noConfig(folder)
}

const noConfig = (folder: string, options?: ErrorOptions): ConfigFolderError =>
  new ConfigFolderError(
    'NO_CONFIG',
    `there is no configuration in ${resolve(folder)}: create one with \`quorate-service --config ${resolve(folder)} init\`, ` +
      'or select another folder with --config. A machine that has lost its folder needs an invitation instead: `quorate-ctl peers invite`' +
      (existsSync(PACKAGE_HOME) && !resolve(folder).startsWith(PACKAGE_HOME)
        ? '. For the peer of the Debian package, put `sudo -u quorate` before the command'
        : ''),
    options
  )

/** A command-line option that sets a configuration key. It works by overriding the environment variable of that key. */
export interface ConfigFlag {
  /** The option as the user wrote it, such as `--node`. */
  readonly name: string
  readonly variable: string
  readonly value: string
}

export interface LoadOptions {
  readonly signal?: AbortSignal
  /** Additional configuration files, and folders of such files. They are merged into `service.json` in this order. */
  readonly files?: readonly string[]
  readonly flags?: readonly ConfigFlag[]
  /** The values of `--set` and similar options, which override the files and the environment variables. */
  readonly settings?: readonly ConfigSetting[]
  /** Whether the node listens for other datacenters even if the configuration does not mention any. @default false */
  readonly inWideArea?: boolean
}

/**
 * Callbacks through which the daemon learns what the additional configuration files contain. They are separate from
 * `LoadOptions`, which is part of the public interface.
 */
interface FileObservers {
  /** Called if an additional file sets the address on which the embedded IPFS node listens. */
  readonly onIpfsAddress?: () => void
  /**
   * Receives Consul's keys from the additional files. The keys that stand for command-line options are not applied to
   * the returned configuration.
   */
  readonly onConsulKeys?: (consul: ConsulFiles) => void
}

/**
 * Reads and validates the configuration of a peer.
 *
 * @param folder - the configuration folder
 * @param env - the environment variables, usually `process.env`
 * @throws {ConfigFolderError} `NO_CONFIG` if there is no `service.json`, or `CONFIG_UNREADABLE` if that file or its
 *   source cannot be read
 * @throws {ConfigError} if any value is invalid. The error lists all problems
 */
export function loadConfig(
  folder: string,
  env: Environment,
  options: Omit<LoadOptions, 'settings'> = {}
): Promise<ServiceConfig> {
  return loadAndObserve(folder, env, options)
}

/** Like {@link loadConfig}, but also accepts `settings` and the callbacks of {@link FileObservers}. */
export async function loadAndObserve(
  folder: string,
  env: Environment,
  options: LoadOptions & FileObservers
): Promise<ServiceConfig> {
  const file = join(resolve(folder), configFileName)
  const aboutText: string[] = []
  const own = parseJsonFile(await readConfigFile(folder, file, () => aboutText.push(notUnicode(file))), file, aboutText)
  const local = own.document
  const further = await readConfigFiles(options.files ?? [], aboutText)
  if (further.some(({ document }) => objectAt(document, sections.embedded.path)?.listen_multiaddress))
    options.onIpfsAddress?.()
  const consul = readConsulKeys(further)
  options.onConsulKeys?.(consul)
  const usedNode = await readUsedNode(resolve(folder), env)
  const read = (first: ConfigFile): ServiceConfig => {
    const files = [withMovedKeys(first), ...consul.files]
    const { documents, registrations } = takeRegistrations(files)
    const where = files.map((each) => each.where).join(', ')
    try {
      const config = readDocument(documents.reduce(mergeDocuments), folder, env, where, { ...options, usedNode })
      return { ...config, ...registrations, warnings: [...aboutText, ...consul.warnings, ...config.warnings] }
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error
      const problems = error.problems.map((problem) => withPlace(problem, consul))
      throw new ConfigError(where, problems, [...consul.warnings, ...error.warnings])
    }
  }
  const source = local.source
  if (source === undefined || source === null || source === '') return read(own)
  if (typeof source !== 'string') {
    throw new ConfigError(file, [
      { path: 'source', value: show(source), reason: 'it must be an http or https address' }
    ])
  }
  const text = await fetchSource(source, options, () => aboutText.push(notUnicode(source)))
  const remote = parseJsonFile(text, source, aboutText)
  const fetched = remote.document
  refuseFetchedLookups(fetched, source)
  refuseFetchedBackup(fetched, source)
  if (fetched.source !== undefined && fetched.source !== null && fetched.source !== '') {
    throw new ConfigError(source, [
      { path: 'source', value: show(fetched.source), reason: 'a source that was fetched must not name another' }
    ])
  }
  const config = read(remote)
  const ignored = Object.keys(local).filter((key) => key !== 'source')
  if (ignored.length === 0) return { ...config, source }
  const warning = `${file} names a source, so its other keys are ignored: ${ignored.join(', ')}`
  return { ...config, source, warnings: [warning, ...config.warnings] }
}

async function readConfigFile(folder: string, file: string, onGuess: () => void): Promise<string> {
  try {
    return await readTextFile(file, onGuess)
  } catch (error) {
    if (errorCode(error) === 'ENOENT') throw noConfig(folder, { cause: error })
    throw new ConfigFolderError('CONFIG_UNREADABLE', `cannot read ${file}: ${fileFault(error)}`, { cause: error })
  }
}

/**
 * Tells the operator where an invalid value came from. If an additional file set it, this adds that file and the line.
 * If one of Consul's keys set it, this names that key instead of its equivalent in `service.json`.
 */
function withPlace(problem: ConfigProblem, { files, origins }: ConsulFiles): ConfigProblem {
  const file = files.findLast(({ lines }) => lines.has(problem.path))
  if (file !== undefined) return { ...problem, reason: `${problem.reason} (${placeOf(file, problem.path)})` }
  return { ...problem, path: origins.get(problem.path) ?? problem.path }
}

type DocumentOptions = Pick<LoadOptions, 'flags' | 'settings' | 'inWideArea'> & { readonly usedNode?: UsedNode }

/**
 * Applies the environment variables to the parsed content of a configuration file, validates it, and converts it to a
 * `ServiceConfig`.
 *
 * @param document - the parsed JSON, which is not modified
 * @param where - the file or URL from which the document came, for use in messages
 * @throws {ConfigError} if any value is invalid
 */
export function readDocument(
  document: JsonObject,
  folder: string,
  env: Environment,
  where: string,
  {
    flags = [],
    settings = [],
    inWideArea = false,
    usedNode = { hasBlocks: false, kubo: undefined }
  }: DocumentOptions = {}
): ServiceConfig {
  const json = structuredClone(document)
  const problems: ConfigProblem[] = checkLayout(json)
  const values = Object.fromEntries(flags.map(({ variable, value }) => [variable, value]))
  const choice = chooseKubo(json, resolve(folder), env, usedNode)
  const flagOf = new Map(flags.map(({ variable, name }) => [variable, name]))
  const {
    variableOf,
    warnings,
    notices: unused = [],
    misspelt
  } = applyEnvironment(json, { ...choice.env, ...values }, flagOf)
  problems.push(...misspelt)
  const changed = applySettings(json, settings)
  const notices = [
    ...unused,
    ...changed
      .filter(({ key }) => !variableOf.has(key.name))
      .map(({ option, key }) => `${option} sets ${key.name} for this run only. \`quorate-service config set\` saves it`)
  ]
  const overridden = flags
    .filter(({ variable, value }) => (textOf(env, variable) ?? value) !== value)
    .map(({ variable, name }) => `the environment variable ${variable} is ignored: ${name} overrides it`)
  for (const { option, key } of changed) {
    if (variableOf.has(key.name) && key.entry === undefined)
      overridden.push(`the environment variable ${key.variable} is ignored: ${option} overrides it`)
  }
  const findings: Findings = {
    problems,
    warnings: [...unknownPlaces(json, problems), ...choice.warnings, ...warnings, ...new Set(overridden)],
    variableOf: new Map([...variableOf, ...changed.map(({ option, key }) => [key.name, option] as const)])
  }
  const context = { folder: resolve(folder) }
  const general = objectAt(json, sections.cluster.path)
  if (general !== undefined && !inWideArea && !mentionsDatacenters(general)) general.wan = { listen_multiaddress: [] }

  const read = <S extends Shape>({ shape, path, otherKeys }: SectionSpec<S>): Values<S> =>
    parseSection(shape, objectAt(json, path) ?? {}, path.join('.'), context, findings, otherKeys)
  const readIfPresent = <S extends Shape>(section: SectionSpec<S>): Values<S> | undefined =>
    objectAt(json, section.path) === undefined ? undefined : read(section)

  const cluster = read(sections.cluster)
  const raft = read(sections.raft)
  const restapi = readIfPresent(sections.restapi)
  const pinsvcapi = readIfPresent(sections.pinsvcapi)
  const ipfsproxy = readIfPresent(sections.ipfsproxy)
  const gateway = readIfPresent(sections.gateway)
  const consul = readIfPresent(sections.consul)
  const dns = readIfPresent(sections.dns)
  const balanced = readIfPresent(sections.balanced)
  const backup = readIfPresent(sections.backup)
  const ipfsConnector: IpfsConnectorSection =
    objectAt(json, sections.embedded.path) === undefined
      ? { kind: 'ipfshttp', ...read(sections.ipfshttp) }
      : { kind: 'embedded', ...read(sections.embedded) }
  const config: ServiceConfig = {
    folder: context.folder,
    source: undefined,
    warnings: findings.warnings,
    ...(notices.length > 0 && { notices }),
    services: [],
    checks: [],
    cluster: { ...cluster, listenMultiaddress: tcpOnly(cluster.listenMultiaddress, findings) },
    consensus: { raft },
    api: { restapi, pinsvcapi, ipfsproxy, gateway, consul, dns },
    ipfsConnector,
    ...(choice.kubo !== undefined && { replacingKubo: choice.kubo }),
    pinTracker: { stateless: read(sections.stateless) },
    monitor: { pubsubmon: read(sections.pubsubmon) },
    // As in IPFS Cluster, the allocator ignores tags if the file has no `balanced` section.
    allocator: { balanced: balanced ?? { allocateBy: ['freespace'] } },
    informer: {
      disk: readIfPresent(sections.disk),
      tags: readIfPresent(sections.tags),
      pinqueue: readIfPresent(sections.pinqueue)
    },
    observations: {
      metrics: read(sections.metrics),
      tracing: read(sections.tracing)
    },
    ...(backup && { backup })
  }
  checkRules('cluster', clusterRules(config.cluster), findings)
  checkRules('raft', raftRules(raft), findings)
  if (restapi !== undefined) checkRules('restapi', httpRules(restapi), findings)
  if (pinsvcapi !== undefined) checkRules('pinsvcapi', httpRules(pinsvcapi), findings)
  if (gateway !== undefined) checkRules('gateway', httpRules(gateway), findings)
  if (consul !== undefined) checkRules('consul', httpRules(consul), findings)
  if (ipfsproxy !== undefined) checkRules('ipfsproxy', ipfsproxyRules(ipfsproxy), findings)
  if (dns !== undefined) checkRules('dns', dnsRules(dns), findings)
  if (ipfsConnector.kind === 'embedded') checkRules('embedded', embeddedRules(ipfsConnector), findings)
  else problems.push(...sendLimitProblems(json, env))
  checkRules('metrics', metricsRules(config.observations.metrics), findings)
  if (backup !== undefined) checkRules('backup', backupRules(backup), findings)
  if (problems.length > 0) throw new ConfigError(where, problems, findings.warnings)
  warnAboutMeaning(config, findings)
  return config
}

/**
 * Whether the `cluster` section sets any key that concerns datacenters. If it does not, the node by default opens no
 * port for the wide-area pool.
 */
const mentionsDatacenters = (cluster: JsonObject): boolean =>
  ['datacenter', 'wan', 'mirrors'].some((key) => !/^(?:null|""|\[\]|\{\})$/.test(JSON.stringify(cluster[key] ?? null)))

/**
 * Checks that the required sections exist, that each section is an object, and that no mutually exclusive sections are
 * combined.
 */
function checkLayout(json: JsonObject): ConfigProblem[] {
  const problems: ConfigProblem[] = []
  const has = (...path: string[]) => objectAt(json, path) !== undefined
  const places: Iterable<SectionSpec> = Object.values(sections)
  for (const { path } of places) {
    for (let depth = 1; depth <= path.length; depth++) {
      const place = path.slice(0, depth)
      const above = objectAt(json, place.slice(0, -1))
      const value: JsonValue = above?.[place.at(-1) ?? ''] ?? null
      const name = place.join('.')
      if (value === null || isObject(value) || problems.some((problem) => problem.path === name)) continue
      problems.push({
        path: name,
        value: name === 'backup' ? 'the value (not shown)' : show(value),
        reason: 'it must be an object'
      })
    }
  }
  if ((json.cluster ?? null) === null) {
    problems.push({ path: 'cluster', value: undefined, reason: 'the section is missing' })
  }
  if (has('consensus', 'crdt')) {
    problems.push({ path: 'consensus.crdt', value: undefined, reason: crdtAdvice })
  } else if (!has('consensus', 'raft')) {
    problems.push({ path: 'consensus.raft', value: undefined, reason: 'the section is missing' })
  }
  if (has('ipfs_connector', 'embedded') === has('ipfs_connector', 'ipfshttp')) {
    const reason = has('ipfs_connector', 'embedded')
      ? 'both embedded and ipfshttp exist; keep embedded for the embedded IPFS node, or ipfshttp for a Kubo daemon'
      : 'one of embedded (the embedded IPFS node) and ipfshttp (a Kubo daemon) is required'
    problems.push({ path: 'ipfs_connector', value: undefined, reason })
  }
  if (!has('informer', 'disk') && !has('informer', 'tags') && !has('informer', 'pinqueue')) {
    problems.push({ path: 'informer', value: undefined, reason: 'one of disk, tags and pinqueue is required' })
  }
  return problems
}

/** Kubo sends the content itself, so a peer with Kubo cannot obey `send_bandwidth`. */
function sendLimitProblems(json: JsonObject, env: Readonly<Record<string, string | undefined>>): ConfigProblem[] {
  const places = {
    'ipfs_connector.ipfshttp.send_bandwidth': objectAt(json, sections.ipfshttp.path)?.send_bandwidth,
    CLUSTER_EMBEDDED_SENDBANDWIDTH: env.CLUSTER_EMBEDDED_SENDBANDWIDTH,
    CLUSTER_IPFSHTTP_SENDBANDWIDTH: env.CLUSTER_IPFSHTTP_SENDBANDWIDTH
  }
  const reason = 'Quorate cannot limit what Kubo sends. Remove the setting, or use the embedded IPFS node'
  return Object.entries(places).flatMap(([path, value]) =>
    value && value !== '0' ? { path, value: show(value), reason } : []
  )
}

/** Returns a warning for each unknown top-level key, and for each unknown section below a key such as `api`. */
function unknownPlaces(json: JsonObject, problems: ConfigProblem[]): string[] {
  const places = [
    ...Object.values<SectionSpec>(sections).map(({ path }) => path),
    ...ignoredPlaces.map(({ path }) => path),
    ['consensus', 'crdt'] as const,
    ['source'] as const
  ]
  const warnings: string[] = []
  for (const [key, value] of Object.entries(json)) {
    const below = places.filter(([first]) => first === key)
    if (below.length === 0) {
      reportUnknownKey(key, key, new Set(places.map(([first]) => first ?? '')), { problems, warnings })
      continue
    }
    if (!isObject(value) || below.some((path) => path.length === 1)) continue
    const known = new Set(below.map(([, second]) => second ?? ''))
    for (const component of Object.keys(value)) {
      if (!known.has(component)) reportUnknownKey(`${key}.${component}`, component, known, { problems, warnings })
    }
  }
  return warnings
}

function checkRules(name: SectionName, faults: readonly KeyFault[], { problems, variableOf }: Findings): void {
  const section = sections[name].path.join('.')
  // The rules are skipped if the section has an invalid value. That value was replaced by its default, and the default
  // could break a rule that the operator's file does not break.
  if (problems.some(({ path }) => path.startsWith(`${section}.`))) return
  for (const { key, reason } of faults) {
    const path = `${section}.${key}`
    const from = variableOf.has(path) ? ` (from ${variableOf.get(path)})` : ''
    problems.push({ path, value: undefined, reason: `${reason}${from}` })
  }
}

/**
 * Keeps only the TCP listen addresses, because the cluster network supports no other transport. QUIC addresses are
 * dropped without a warning, because IPFS Cluster writes one by default.
 */
function tcpOnly(listen: readonly string[], { problems, warnings }: Findings): readonly string[] {
  const usable = listen.filter((address) => /^\/(?:ip4|ip6|dns|dns4|dns6)\/[^/]+\/tcp\/\d+$/.test(address))
  const path = 'cluster.listen_multiaddress'
  for (const address of listen) {
    if (!usable.includes(address) && !/\/udp\/\d+\/quic/.test(address)) {
      warnings.push(`${path}: ${address} is not a TCP address, and is ignored`)
    }
  }
  if (usable.length === 0 && !problems.some((problem) => problem.path.startsWith(path))) {
    problems.push({ path, value: show([...listen]), reason: 'it must contain at least one TCP address' })
  }
  return usable
}

/** Warns about settings that are allowed but probably a mistake. */
function warnAboutMeaning({ cluster }: ServiceConfig, { warnings }: Findings): void {
  if (cluster.secret === undefined) {
    warnings.push('cluster.secret is empty: any peer that can connect may join the cluster')
  }
  if (cluster.disableRepinning) {
    warnings.push(
      'cluster.disable_repinning is true: pins keep too few copies when a peer that holds them fails. Set it to false to have them moved'
    )
  }
}
