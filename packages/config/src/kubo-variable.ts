/**
 * Makes a peer use Kubo if `CLUSTER_IPFSHTTP_NODEMULTIADDRESS` is set, even though `service.json` configures the
 * embedded IPFS node. This is needed because deployments of IPFS Cluster name their Kubo only in that variable.
 *
 * A peer never switches away from an IPFS node that stores content, because the other node would lack that content. The
 * embedded node stores content if the folder contains blocks. Kubo is assumed to store content once the daemon has used
 * it, which is recorded in the file `kubo-address`.
 */

import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { type Environment, textOf } from './environment.ts'
import { ConfigFolderError, fileFault } from './errors.ts'
import { type JsonObject, jsonKey } from './field.ts'
import { readTextFile } from './files/text-file.ts'
import { objectAt, sections } from './schema.ts'

export const KUBO_VARIABLE = 'CLUSTER_IPFSHTTP_NODEMULTIADDRESS'

export const kuboAddressFile = (folder: string): string => join(folder, 'kubo-address')

/**
 * The path of the marker file that `migrate leave-kubo` writes. If the file exists, it replaces the check for blocks:
 * the embedded node is regarded as having the content only if the file contains `LEFT_KUBO`.
 */
export const leavingKuboFile = (folder: string): string => join(folder, 'ipfs', 'from-kubo')
export const LEFT_KUBO = 'complete\n'

/** What the files in a configuration folder reveal about the IPFS node that the peer has used so far. */
export interface UsedNode {
  readonly hasBlocks: boolean
  /** The address of the Kubo that the variable selected at an earlier start, if it ever did. */
  readonly kubo: string | undefined
}

/** Returns the address of Kubo from the environment variable, or undefined if the variable is unset or empty. */
export const kuboOf = (env: Environment): string | undefined => textOf(env, KUBO_VARIABLE) || undefined

/**
 * Finds out which IPFS node the peer has used so far. It checks for blocks only if Kubo is a candidate.
 *
 * @throws {ConfigFolderError} `FOLDER_UNUSABLE` if a file cannot be read, because an unreadable folder must not be
 *   mistaken for an empty one
 */
export async function readUsedNode(folder: string, env: Environment): Promise<UsedNode> {
  const kubo = (await unlessMissing(kuboAddressFile(folder), readTextFile))?.trim() || undefined
  if ((kubo ?? kuboOf(env)) === undefined) return { kubo, hasBlocks: false }
  const note = await unlessMissing(leavingKuboFile(folder), readTextFile)
  return { kubo, hasBlocks: note === undefined ? await hasBlocks(join(folder, 'ipfs')) : note === LEFT_KUBO }
}

async function hasBlocks(ipfs: string): Promise<boolean> {
  const namesIn = async (name: string) => (await unlessMissing(join(ipfs, name), (path) => readdir(path))) ?? []
  // `store.id` shows that the node has been configured with other disks, so its blocks may be outside this folder.
  if ((await namesIn('.')).includes('store.id')) return true
  for (const name of await namesIn('packs')) {
    if ((await unlessMissing(join(ipfs, 'packs', name), (path) => stat(path)))?.size) return true
  }
  // Release 0.1.0 stores each block as a file in `blocks/`.
  return (await namesIn('blocks')).length > 0
}

async function unlessMissing<T>(path: string, read: (path: string) => Promise<T>): Promise<T | undefined> {
  try {
    return await read(path)
  } catch (cause) {
    if (['ENOENT', 'ENOTDIR'].includes((cause as NodeJS.ErrnoException).code ?? '')) return undefined
    throw new ConfigFolderError('FOLDER_UNUSABLE', `cannot read ${path}: ${fileFault(cause)}`, { cause })
  }
}

export interface KuboChoice {
  /** The environment variables to apply afterwards. `KUBO_VARIABLE` is removed from them if it must be ignored. */
  readonly env: Environment
  readonly warnings: readonly string[]
  /** The address of Kubo, if it has replaced the embedded node. */
  readonly kubo?: string
}

/**
 * Replaces the section `embedded` with `ipfshttp` if the variable is set or the peer has used Kubo before, unless the
 * embedded node stores content. `document` is modified in place.
 */
export function chooseKubo(document: JsonObject, folder: string, env: Environment, used: UsedNode): KuboChoice {
  const embedded = objectAt(document, sections.embedded.path)
  const given = kuboOf(env)
  const kubo = given ?? used.kubo
  if (embedded === undefined || kubo === undefined) return { env, warnings: [] }
  const otherVariables = { ...env, [KUBO_VARIABLE]: undefined }
  if (used.hasBlocks) {
    const warning =
      `${given === undefined ? kuboAddressFile(folder) : `the environment variable ${KUBO_VARIABLE}`} is ignored: the embedded IPFS node holds ` +
      `content in ${join(folder, 'ipfs')}, which the Kubo at ${kubo} may lack. To use Kubo, replace ipfs_connector.embedded by ` +
      'ipfs_connector.ipfshttp in service.json. Kubo then fetches the content from the other peers'
    return { env: otherVariables, warnings: [warning] }
  }

  const keys = new Set(Object.entries(sections.ipfshttp.shape).map(([name, entry]) => jsonKey(name, entry)))
  const limits = Object.entries(embedded).filter(([key]) => keys.has(key))
  const connectors = objectAt(document, ['ipfs_connector'])!
  connectors.ipfshttp = { ...Object.fromEntries(limits), node_multiaddress: kubo }
  delete connectors.embedded
  const proxy = objectAt(document, sections.ipfsproxy.path)
  if (proxy !== undefined) proxy.node_multiaddress = kubo
  const warning =
    given === undefined
      ? `this peer keeps the Kubo at ${kubo}, which ${KUBO_VARIABLE} chose at an earlier start. To use the embedded IPFS node of service.json, run \`quorate-service migrate leave-kubo\`, or for a node without content delete ${kuboAddressFile(folder)}`
      : `this peer uses the Kubo at ${kubo} instead of the embedded IPFS node of service.json, because ${KUBO_VARIABLE} is set`
  return { env: given === undefined ? otherVariables : env, warnings: [warning], kubo }
}
