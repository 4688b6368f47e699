/**
 * Reads the data folder of an IPFS Cluster peer in the way that peer does, including the `CLUSTER_*` variables. It
 * writes nothing to the folder and takes no lock, because the peer is usually running.
 */

import { join } from 'node:path'
import { errorMessage } from '@quorate/base'
import { exists } from '@quorate/base/disk'
import { type PeerIdString, parsePeerId } from '@quorate/client/api'
import {
  applyEnvironment,
  type Environment,
  fetchSource,
  type Identity,
  type JsonObject,
  objectAt,
  parseJsonFile,
  readDocument,
  readTextFile,
  refuseFetchedLookups,
  type ServiceConfig
} from '@quorate/config'
import { fileFault } from '@quorate/config/errors'
import { loadIdentity } from '../../../node/data-folder/identity.ts'
import { folderLayout } from '../../../node/data-folder/paths.ts'
import { PeerstoreFile } from '../../../node/data-folder/peerstore-file.ts'

export interface OldFolder {
  readonly path: string
  readonly consensus: 'crdt' | 'raft'
  readonly identity: Identity
  /** `service.json` with the variables applied, and with `consensus.raft` in place of `consensus.crdt`. */
  readonly document: JsonObject
  readonly config: ServiceConfig
  /** The URL from which the peer fetches its configuration. Undefined if the configuration is local. */
  readonly source: string | undefined
  /** The peers whose changes this peer accepted, or `*` for all. A peer always accepted its own changes. */
  readonly trusted: readonly string[]
  /** The valid addresses in the peerstore file. */
  readonly addresses: readonly string[]
}

/** Reads the folder. @throws {Error} if the folder cannot be used, with a message that says why */
export async function readOldFolder(path: string, env: Environment): Promise<OldFolder> {
  const layout = folderLayout(path)
  const advice = 'Name the folder of ipfs-cluster-service with --from'
  const text = await readTextFile(layout.config).catch((cause: unknown) => {
    throw new Error(`cannot read ${layout.config}: ${fileFault(cause)}. ${advice}`, { cause })
  })
  const own = parseJsonFile(text, layout.config, []).document
  const source = typeof own.source === 'string' && own.source !== '' ? own.source : undefined
  const document = source === undefined ? own : parseJsonFile(await fetchSource(source), source, []).document
  if (source !== undefined) refuseFetchedLookups(document, source)
  const hasRun = (await exists(join(path, 'membership.json'))) || (await exists(join(path, 'client.json')))
  if (hasRun || objectAt(document, ['ipfs_connector', 'embedded']) !== undefined)
    throw new Error(`${path} is the folder of a Quorate peer. ${advice}, and a new folder with --config`)

  const crdt = objectAt(document, ['consensus', 'crdt'])
  const trusted = crdt === undefined ? ['*'] : trustedPeers(crdt, env, source ?? layout.config)
  if (crdt !== undefined) document.consensus = { raft: {} }
  const config = readDocument(document, path, env, source ?? layout.config)
  applyEnvironment(document, env)
  // The check comes first because, if the configuration contains the private key, `loadIdentity` would write
  // `identity.json` into the old folder.
  if (
    !(await exists(layout.identity)) &&
    (env.CLUSTER_PRIVATEKEY === undefined || 'id' in objectAt(document, ['cluster'])!)
  )
    throw new Error(
      `cannot read the identity: there is no ${layout.identity}. Put it back, or set CLUSTER_ID and CLUSTER_PRIVATEKEY`
    )
  const identity = await loadIdentity(path, env)
  const { addresses } = await new PeerstoreFile(config.cluster.peerstoreFile).read()
  return {
    path,
    consensus: crdt === undefined ? 'raft' : 'crdt',
    identity,
    document,
    config,
    source,
    trusted,
    addresses
  }
}

/**
 * Returns the trusted peers of a peer in crdt mode. If `trusted_peers` is not set, the peer trusts only itself, and the
 * list is empty.
 */
function trustedPeers(crdt: JsonObject, env: Environment, file: string): readonly string[] {
  const variable = env.CLUSTER_CRDT_TRUSTEDPEERS
  const where = variable === undefined ? `consensus.crdt.trusted_peers in ${file}` : 'CLUSTER_CRDT_TRUSTEDPEERS'
  const listed = variable?.split(',').filter((item) => item.trim() !== '') ?? crdt.trusted_peers ?? []
  if (!Array.isArray(listed)) throw new Error(`cannot use ${where}: ${JSON.stringify(listed)} is not a list`)
  const texts = listed.map((item) => String(item).trim())
  return texts.includes('*') ? ['*'] : peerIds(texts, where)
}

/**
 * Parses peer IDs and removes duplicates.
 *
 * @param where - the option or key that they come from, for the error message
 */
export function peerIds(texts: readonly string[], where: string): readonly PeerIdString[] {
  try {
    return [...new Set(texts.map(parsePeerId))]
  } catch (cause) {
    throw new Error(`cannot use ${where}: ${errorMessage(cause)}`, { cause })
  }
}
