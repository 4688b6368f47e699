/**
 * The key pair of the embedded node, which determines its peer ID. It is created once and stored in the folder of the
 * node.
 */

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { generateKeyPair, privateKeyFromProtobuf, privateKeyToProtobuf } from '@libp2p/crypto/keys'
import type { PrivateKey } from '@libp2p/interface'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { errorMessage, fallbackOn, type Logger, orUndefined } from '@quorate/base'
import { exists, nodeFileSystem, writeFileAtomically } from '@quorate/base/disk'

const NAME = 'identity.key'

/**
 * Reads the private key from the file `identity.key`, which has libp2p's protobuf format. Creates a new Ed25519 key if
 * the file is missing or damaged.
 */
export async function loadOrCreateIdentity(folder: string, logger: Logger): Promise<PrivateKey> {
  const path = join(folder, NAME)
  const bytes = await readFile(path).catch(fallbackOn('ENOENT'))
  if (bytes !== undefined) {
    try {
      const key = privateKeyFromProtobuf(bytes)
      // Most damaged keys can still be decoded, but other nodes would reject their signatures. So the key is tested
      // with a signature.
      if (await key.publicKey.verify(bytes, await key.sign(bytes))) return key
      throw new Error('its two parts do not match')
    } catch (error) {
      // Replacing the key is safe, because the embedder (the program that runs this node) tells the other nodes the new
      // ID. Without a key the node could not start, and its content could not be read.
      logger.warn({ path, error: errorMessage(error) }, 'the key of the IPFS node is damaged: it gets a new ID')
    }
  }
  return await createKey(folder)
}

/** Returns the peer ID of the node in `folder` without starting it. Undefined if the node has no usable key. */
export async function readNodeId(folder: string): Promise<string | undefined> {
  const bytes = await readFile(join(folder, NAME)).catch(() => undefined)
  return bytes && orUndefined(() => peerIdFromPrivateKey(privateKeyFromProtobuf(bytes)).toString())
}

/**
 * Replaces the key of a stopped node atomically. A missing key is not created, because a key marks the packs in the
 * folder as the node's own (`store/pack-origin.ts`).
 *
 * @returns the new peer ID, or undefined if the node had no key
 */
export async function renewNodeKey(folder: string): Promise<string | undefined> {
  return (await exists(join(folder, NAME))) ? peerIdFromPrivateKey(await createKey(folder)).toString() : undefined
}

async function createKey(folder: string): Promise<PrivateKey> {
  const key = await generateKeyPair('Ed25519')
  await writeFileAtomically(nodeFileSystem, folder, NAME, privateKeyToProtobuf(key), `${NAME}.new`)
  return key
}
