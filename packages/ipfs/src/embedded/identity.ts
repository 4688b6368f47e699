/**
 * The key pair of the embedded node, which determines its peer ID. It is created once and stored in the folder of the
 * node.
 */

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { generateKeyPair, privateKeyFromProtobuf, privateKeyToProtobuf } from '@libp2p/crypto/keys'
import type { PrivateKey } from '@libp2p/interface'
import { errorMessage, fallbackOn, type Logger } from '@quorate/base'
import { nodeFileSystem, writeFileAtomically } from '@quorate/base/disk'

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
  const key = await generateKeyPair('Ed25519')
  await writeFileAtomically(nodeFileSystem, folder, NAME, privateKeyToProtobuf(key), `${NAME}.new`)
  return key
}
