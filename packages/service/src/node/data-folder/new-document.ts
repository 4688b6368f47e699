/**
 * Creates the content of `service.json` for a new data folder, and the messages that explain it to the operator. Called
 * by `init.ts` and `agent-folder.ts`.
 */

import { spaceOf } from '@quorate/base/disk'
import { formatBytes } from '@quorate/base/format-bytes'
import {
  type ConfigFlag,
  type ConfigSetting,
  defaultDocument,
  type Environment,
  type IpfsChoice,
  type JsonObject,
  KUBO_VARIABLE,
  kuboOf,
  multiaddrFault,
  objectAt,
  readDocument,
  readUsedNode,
  type ServiceConfig,
  sections
} from '@quorate/config'
import { ConfigError } from '@quorate/config/errors'

/**
 * The fraction of the disk that content may use by default. The rest is left for the pinset, the log and other programs
 * on the machine.
 */
const CONTENT_SHARE = 0.8

/**
 * Returns the default configuration for this machine. The caller then sets the secret and applies the environment.
 *
 * @param folder - the data folder, which must exist
 * @param chosen - the IPFS node that the user has chosen. If it is undefined, the environment decides
 * @throws {ConfigError} if the address of Kubo is invalid
 */
export async function newDocument(folder: string, env: Environment, chosen?: IpfsChoice): Promise<JsonObject> {
  const ipfs = chosen ?? (await choiceOfEnvironment(folder, env))
  const fault = ipfs.kind === 'ipfshttp' ? multiaddrFault(ipfs.nodeMultiaddress) : undefined
  if (ipfs.kind === 'ipfshttp' && fault !== undefined) {
    const [where, path, or] =
      chosen === undefined ? ['the environment', KUBO_VARIABLE, ''] : ['the command line', '--ipfs', 'embedded, or ']
    const reason = `it must be ${or}the multiaddress of the RPC API of a Kubo daemon, such as /ip4/127.0.0.1/tcp/5001 (${fault})`
    throw new ConfigError(where, [{ path, value: JSON.stringify(ipfs.nodeMultiaddress), reason }])
  }
  const document = defaultDocument(ipfs)
  const embedded = objectAt(document, sections.embedded.path)
  const space = spaceOf(folder)
  if (embedded !== undefined && space !== undefined)
    embedded.storage_max = formatBytes(CONTENT_SHARE * space.totalBytes, 'config')
  if (embedded !== undefined) embedded.listen_ipv6 = true
  if (embedded !== undefined) embedded.announce = 'entities'
  return document
}

/** Returns the Kubo whose address a setting gives. Like the variable of that key, the setting chooses Kubo. */
export function kuboIn(settings: readonly ConfigSetting[]): IpfsChoice | undefined {
  const address = settings.find(({ key }) => key.variable === KUBO_VARIABLE)?.value
  return typeof address === 'string' ? { kind: 'ipfshttp', nodeMultiaddress: address } : undefined
}

/**
 * Checks that a new configuration can have these settings, before a command creates files or uses up an invitation.
 *
 * @throws {ConfigError} if it cannot
 */
export function checkNewSettings(
  folder: string,
  env: Environment,
  settings: readonly ConfigSetting[],
  flags: readonly ConfigFlag[] = []
): void {
  if (settings.length === 0) return
  const document = defaultDocument(kuboIn(settings) ?? { kind: 'embedded' })
  readDocument(document, folder, env, 'the command line', { settings, flags })
}

async function choiceOfEnvironment(folder: string, env: Environment): Promise<IpfsChoice> {
  const nodeMultiaddress = kuboOf(env)
  if (nodeMultiaddress === undefined || (await readUsedNode(folder, env)).hasBlocks) return { kind: 'embedded' }
  return { kind: 'ipfshttp', nodeMultiaddress }
}

/** Returns messages that tell the operator where content is stored, how much can be stored, and who can read it. */
export function describeIpfsNode({ folder, ipfsConnector: node }: ServiceConfig): readonly string[] {
  if (node.kind === 'ipfshttp') return [`the IPFS node is the Kubo at ${node.nodeMultiaddress}.`]
  const space = spaceOf(folder)
  const disk =
    space === undefined
      ? 'The file system does not report its size'
      : `The disk has ${formatBytes(space.totalBytes, 'config')}, of which ${formatBytes(space.freeBytes, 'config')} are free`
  const storage = `storage_max is ${formatBytes(node.storageMaxBytes, 'config')}: this peer stores at most that much content. ${disk}.`
  if (node.network === 'private') return [storage]
  const announces = node.announce === 'none' ? '' : 'announces what it pins to the IPFS network, and '
  return [
    storage,
    `the IPFS node is public: it ${announces}gives content to anyone who knows its CID. To keep content in the cluster, ` +
      'run `quorate-service config set --private` on every peer.'
  ]
}
