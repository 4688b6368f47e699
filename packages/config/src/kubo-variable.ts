/**
 * Lets `CLUSTER_IPFSHTTP_NODEMULTIADDRESS` choose Kubo although `service.json` names the embedded IPFS node. Deployments of IPFS Cluster name their
 * Kubo only by this variable. Called by `load.ts` and when a folder is created.
 *
 * A folder that holds content keeps its node, because the other node does not have that content. The embedded node holds content if it has
 * blocks. Kubo counts as holding content once the daemon has used it, which the file `kubo-address` records.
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

/** A note of `migrate leave-kubo`. It overrides the search for blocks: the embedded node holds the content only if the note is `LEFT_KUBO`. */
export const leavingKuboFile = (folder: string): string => join(folder, 'ipfs', 'from-kubo')
export const LEFT_KUBO = 'complete\n'

/** What a folder says about the IPFS node that it has used. */
export interface UsedNode {
  readonly hasBlocks: boolean
  /** The address of the Kubo that the variable has chosen at an earlier start. */
  readonly kubo: string | undefined
}

/** Undefined if the variable is missing or empty. */
export const kuboOf = (env: Environment): string | undefined => textOf(env, KUBO_VARIABLE) || undefined

/** @throws {ConfigFolderError} `FOLDER_UNUSABLE`, because a folder that cannot be read must not count as empty */
export async function readUsedNode(folder: string, env: Environment): Promise<UsedNode> {
  const kubo = (await unlessMissing(kuboAddressFile(folder), readTextFile))?.trim() || undefined
  if ((kubo ?? kuboOf(env)) === undefined) return { kubo, hasBlocks: false }
  const note = await unlessMissing(leavingKuboFile(folder), readTextFile)
  return { kubo, hasBlocks: note === undefined ? await hasBlocks(join(folder, 'ipfs')) : note === LEFT_KUBO }
}

async function hasBlocks(ipfs: string): Promise<boolean> {
  const namesIn = async (name: string) => (await unlessMissing(join(ipfs, name), (path) => readdir(path))) ?? []
  // The node has had other disks.
  if ((await namesIn('.')).includes('store.id')) return true
  for (const name of await namesIn('packs')) {
    if ((await unlessMissing(join(ipfs, 'packs', name), (path) => stat(path)))?.size) return true
  }
  // Release 0.1.0 has a file for each block.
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
  /** The variables that remain to be applied. */
  readonly env: Environment
  readonly warnings: readonly string[]
  /** The address of Kubo, if it has replaced the embedded node. */
  readonly kubo?: string
}

/** Replaces the section `embedded` of a document by `ipfshttp`, if the variable or the folder asks for it. This changes the document. */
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
