/**
 * Reads and writes `identity.json`, which contains the private key and the peer ID in the format of IPFS Cluster. New
 * peers get an Ed25519 key. Existing RSA and secp256k1 keys also work. Called by `init` and by the daemon.
 *
 * The variables `CLUSTER_ID` and `CLUSTER_PRIVATEKEY` override the file. Before version 0.11, IPFS Cluster stored the
 * ID and the key in the `cluster` section of `service.json`. If they are found there, they are copied to
 * `identity.json`.
 */

import { generateKeyPair, privateKeyToProtobuf } from '@libp2p/crypto/keys'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { errorCode } from '@quorate/base'
import {
  decodeIdentity,
  type Environment,
  type Identity,
  isObject,
  jsonFault,
  plainJson,
  readTextFile
} from '@quorate/config'
import { ConfigFolderError, fileFault } from '@quorate/config/errors'
import { saveJson } from './config-file.ts'
import { folderLayout } from './paths.ts'

const ADVICE =
  'Put back a copy of the file, or set CLUSTER_ID and CLUSTER_PRIVATEKEY. To get a new identity, run `quorate-service init --new-identity`'

/** Creates a new identity with an Ed25519 key. */
export async function createIdentity(): Promise<Identity> {
  const privateKey = await generateKeyPair('Ed25519')
  return { peerId: peerIdFromPrivateKey(privateKey), privateKey }
}

/** Writes `identity.json`, readable only by the system user that owns it. */
export async function saveIdentity(folder: string, { peerId, privateKey }: Identity): Promise<void> {
  const json = {
    id: peerId.toString(),
    private_key: Buffer.from(privateKeyToProtobuf(privateKey)).toString('base64')
  }
  // The file is indented with four spaces, as in IPFS Cluster.
  await saveJson(folderLayout(folder).identity, json, '    ')
}

/**
 * Loads the identity of the peer from the environment or from the data folder.
 *
 * @throws {ConfigFolderError} `NO_IDENTITY` if no identity is found, or `BAD_IDENTITY` if the key is invalid or does
 *   not match the ID
 */
export async function loadIdentity(folder: string, env: Environment): Promise<Identity> {
  const { identity: file, config } = folderLayout(folder)
  const stored = await readKeys(file)
  const legacy = stored === undefined ? await readKeys(config, 'cluster') : undefined
  const found = stored ?? legacy
  const id = env.CLUSTER_ID ?? found?.id
  const key = env.CLUSTER_PRIVATEKEY ?? found?.private_key
  if (id === undefined || key === undefined) {
    const missing =
      found === undefined ? 'there is no such file' : `it has no ${id === undefined ? 'id' : 'private_key'}`
    throw new ConfigFolderError('NO_IDENTITY', `cannot read the identity in ${file}: ${missing}. ${ADVICE}`)
  }
  const source = env.CLUSTER_PRIVATEKEY === undefined ? file : 'CLUSTER_PRIVATEKEY'
  const identity = decodeIdentity(id, key, source)
  if (!(await canSign(identity).catch(() => false)))
    throw new ConfigFolderError('BAD_IDENTITY', `the private key in ${source} is damaged. ${ADVICE}`)
  if (legacy !== undefined) await saveIdentity(folder, identity)
  return identity
}

/** The ID covers only the public half of a key, so only a signature shows that the private half is damaged. */
async function canSign({ privateKey }: Identity): Promise<boolean> {
  const bytes = new Uint8Array(1)
  return await privateKey.publicKey.verify(bytes, await privateKey.sign(bytes))
}

/**
 * Reads the fields `id` and `private_key` from a JSON file, or from the named section of the file. Returns undefined if
 * the file does not exist or has neither field.
 */
async function readKeys(file: string, section?: string): Promise<{ id?: string; private_key?: string } | undefined> {
  let text = ''
  let json: unknown
  try {
    text = plainJson(await readTextFile(file))
    json = JSON.parse(text)
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return undefined
    const why = error instanceof SyntaxError ? jsonFault(text) : fileFault(error)
    throw new ConfigFolderError('BAD_IDENTITY', `cannot read the identity in ${file}: ${why}. ${ADVICE}`)
  }
  const found = section !== undefined && isObject(json) ? json[section] : json
  if (!isObject(found)) return undefined
  const keys: { id?: string; private_key?: string } = {}
  if (typeof found.id === 'string') keys.id = found.id
  if (typeof found.private_key === 'string') keys.private_key = found.private_key
  return Object.keys(keys).length === 0 ? undefined : keys
}
