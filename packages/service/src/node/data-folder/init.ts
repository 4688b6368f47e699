/**
 * Creates a configuration folder for `quorate-service init`. It writes `service.json` and `peerstore`, and also
 * `identity.json` if that file does not exist yet. Called by the command line, the demo and tests.
 *
 * This differs from IPFS Cluster in two ways. First, nothing is written until the new configuration has passed the same
 * checks as in the daemon. Second, an existing peerstore file keeps its lines, whereas `init --force` of IPFS Cluster
 * empties it.
 */

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { resolve } from 'node:path'
import { fallbackOn } from '@quorate/base'
import { exists } from '@quorate/base/disk'
import {
  applyEnvironment,
  applySettings,
  type ConfigSetting,
  type Environment,
  type IpfsChoice,
  type JsonObject,
  type JsonValue,
  objectAt,
  peerAddressFault,
  peerIdOf,
  readDocument,
  readUsedNode,
  warningsOf
} from '@quorate/config'
import { ConfigError } from '@quorate/config/errors'
import { saveConfig } from './config-file.ts'
import { createIdentity, loadIdentity, saveIdentity } from './identity.ts'
import { describeIpfsNode, kuboIn, newDocument } from './new-document.ts'
import { refuseOthersFolder } from './ownership.ts'
import { folderLayout, makePrivateFolder } from './paths.ts'
import { PeerstoreFile } from './peerstore-file.ts'
import { closeNewFolder } from './permissions.ts'

export interface InitOptions {
  /** The configuration folder. It is created if it does not exist. */
  readonly folder: string
  /** The environment. The values of its `CLUSTER_*` variables are written into `service.json`. */
  readonly env: Environment
  /** Values from the command line, which take precedence over the environment. @default none */
  readonly settings?: readonly ConfigSetting[]
  /**
   * The IPFS node to use.
   *
   * @default the Kubo daemon named by `CLUSTER_IPFSHTTP_NODEMULTIADDRESS`, or the embedded node if that variable is not
   *   set
   */
  readonly ipfs?: IpfsChoice
  /** Addresses of the other first members, each ending in `/p2p/<peer ID>`. @default none */
  readonly peers?: readonly string[]
  /**
   * Supplies the cluster secret in hexadecimal. It is called only if `CLUSTER_SECRET` is not set.
   *
   * @default a random secret
   */
  readonly secret?: () => Promise<string>
  /** Use free ports instead of the default ones. @default false */
  readonly randomPorts?: boolean
  /** Write a `service.json` that contains only this URL. The daemon fetches the configuration from it at each start. */
  readonly source?: string | undefined
  /** Called before a configuration is overwritten. If it resolves to false, nothing is changed. */
  readonly confirmOverwrite: (file: string) => Promise<boolean>
  /** Called with a message after each step. */
  readonly say: (message: string) => void
}

/**
 * Writes the files of a new configuration folder.
 *
 * @returns false if `confirmOverwrite` declined
 * @throws {ConfigError} if an option or an environment variable is invalid. In that case nothing has been written
 * @throws {ConfigFolderError} if the folder is in use, or its identity cannot be read
 */
export async function initFolder(options: InitOptions): Promise<boolean> {
  const folder = resolve(options.folder)
  const layout = folderLayout(folder)
  const peers = options.peers ?? []
  checkPeers(peers)
  await refuseOthersFolder(folder)
  await makePrivateFolder(folder)
  const present = await exists(layout.config)
  // No other process can use a new folder, so it needs no lock.
  const isUsed = present || (await exists(layout.identity))
  using _lock = isUsed ? await (await import('./markers.ts')).lockDataFolder(folder) : undefined
  if (present && !(await options.confirmOverwrite(layout.config))) return false
  const document = options.source === undefined ? await makeDocument(options, peers) : { source: options.source }
  const usedNode = await readUsedNode(folder, options.env)
  const config =
    options.source === undefined
      ? readDocument(document, folder, options.env, layout.config, { usedNode, settings: options.settings ?? [] })
      : undefined
  const identity =
    (await loadIdentity(folder, options.env).catch(fallbackOn('NO_IDENTITY'))) ?? (await createIdentity())

  await closeNewFolder(folder, JSON.stringify(document).includes(`/unix${folder}/`))
  // The configuration is written after the identity, because scripts repeat an interrupted `init` only if
  // `service.json` is missing.
  const isNewIdentity = !(await exists(layout.identity))
  if (isNewIdentity) await saveIdentity(folder, identity)
  await saveConfig(folder, document)
  options.say(`configuration written to ${layout.config}.`)
  if (isNewIdentity) options.say(`new identity written to ${layout.identity}`)
  const peerstore = new PeerstoreFile(config?.cluster.peerstoreFile ?? resolve(folder, 'peerstore'))
  const count = await peerstore.add(peers)
  options.say(
    count === 0
      ? `new empty peerstore written to ${peerstore.path}.`
      : `peerstore written to ${peerstore.path} with ${count} entries.`
  )
  for (const line of config === undefined ? [] : describeIpfsNode(config)) options.say(line)
  for (const warning of config === undefined ? notWritten(options.env) : warningsOf(config))
    options.say(`warning: ${warning}`)
  return true
}

/**
 * Returns a warning about the `CLUSTER_*` variables that are not stored when `service.json` only names a source URL.
 * The variables of the identity need no warning, because `identity.json` is still written.
 */
function notWritten(env: Environment): readonly string[] {
  const names = Object.keys(env).filter((name) => /^CLUSTER_(?!(?:ID|PRIVATEKEY|CREDENTIALS)$)/.test(name))
  if (names.length === 0) return []
  return [`a configuration with a source does not store ${names.sort().join(', ')}. Set them for the daemon`]
}

function checkPeers(peers: readonly string[]): void {
  const problems = peers.flatMap((address) => {
    const reason = peerAddressFault(address) ?? (peerIdOf(address) === undefined ? 'it has no peer ID' : undefined)
    return reason === undefined ? [] : [{ path: '--peers', value: JSON.stringify(address), reason }]
  })
  if (problems.length > 0) throw new ConfigError('the command line', problems)
}

async function makeDocument(options: InitOptions, peers: readonly string[]): Promise<JsonObject> {
  const { settings = [] } = options
  const document = await newDocument(resolve(options.folder), options.env, options.ipfs ?? kuboIn(settings))
  if (options.randomPorts === true) await replacePorts(document)
  const cluster = objectAt(document, ['cluster'])!
  cluster.secret = randomBytes(32).toString('hex')
  // The peer list is set before the environment is applied, so that a variable can override it.
  const raft = objectAt(document, ['consensus', 'raft'])!
  const ids = new Set(peers.flatMap((address) => peerIdOf(address) ?? []))
  if (ids.size > 0) raft.init_peerset = [...ids]
  applyEnvironment(document, options.env)
  applySettings(document, settings)
  // `CLUSTER_SECRET` takes precedence, so that scripts that set it are not asked for input.
  if (options.secret !== undefined && options.env.CLUSTER_SECRET === undefined) {
    const secret = (await options.secret()).trim()
    if (!/^[\da-fA-F]{64}$/.test(secret)) {
      const reason = 'it must be 32 bytes in hexadecimal (64 digits)'
      throw new ConfigError('the answer', [{ path: 'cluster.secret', value: 'the value (not shown)', reason }])
    }
    cluster.secret = secret.toLowerCase()
  }
  return document
}

/** The addresses whose ports `--randomports` replaces, so that several peers can run on one machine. */
const listeners: readonly (readonly [path: readonly string[], key: string])[] = [
  [['cluster'], 'listen_multiaddress'],
  [['api', 'restapi'], 'http_listen_multiaddress'],
  [['api', 'ipfsproxy'], 'listen_multiaddress'],
  [['api', 'pinsvcapi'], 'http_listen_multiaddress'],
  [['api', 'gateway'], 'http_listen_multiaddress'],
  [['api', 'consul'], 'http_listen_multiaddress'],
  [['api', 'dns'], 'listen_multiaddress'],
  [['ipfs_connector', 'embedded'], 'listen_multiaddress']
]

async function replacePorts(document: JsonObject): Promise<void> {
  const ports = await freePorts(listeners.length)
  for (const [at, [path, key]] of listeners.entries()) {
    const section = objectAt(document, path)
    const value: JsonValue = section?.[key] ?? null
    if (section === undefined || typeof value !== 'string') continue
    section[key] = value.replace(/\d+$/, String(ports[at]))
  }
}

/**
 * Finds `count` distinct free ports by listening on all of them at the same time. Another process may still take one of
 * them afterwards.
 */
async function freePorts(count: number): Promise<readonly number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '0.0.0.0'))
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const ports = servers.map((server) => (server.address() as AddressInfo).port)
  await Promise.all(servers.map((server) => server[Symbol.asyncDispose]()))
  return ports
}
