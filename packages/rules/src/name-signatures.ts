/** Signs and verifies messages with the key of an IPNS name, as `ipfs key sign` and `ipfs key verify` do. */

import { privateKeyFromProtobuf, publicKeyFromProtobuf } from '@libp2p/crypto/keys'
import { BadRequestError, type PeerIdString } from '@quorate/client/api'
import { base58btc } from 'multiformats/bases/base58'
import * as Digest from 'multiformats/hashes/digest'
import { identity } from 'multiformats/hashes/identity'

/** Maximum size of a message. The whole message is kept in memory, and a client has to send it on to a server. */
export const MAX_MESSAGE_BYTES = 2 * 1024 * 1024

/**
 * The prefix that is added to a message before it is signed. IPNS records are signed with the different prefix
 * `ipns-signature:`, so a message signature can never be used as a record signature.
 */
const PREFIX = Buffer.from('libp2p-key signed message:')

/**
 * Signs a message.
 *
 * @param key - a private key in libp2p's protobuf encoding
 */
export const signMessage = async (key: Uint8Array, message: Uint8Array): Promise<Uint8Array> =>
  await privateKeyFromProtobuf(key).sign(Buffer.concat([PREFIX, message]))

/**
 * Whether a signature is valid for a message.
 *
 * @param key - a public key in libp2p's protobuf encoding
 * @throws {BadRequestError} if `key` is not a valid public key
 */
export async function verifyMessage(key: Uint8Array, message: Uint8Array, signature: Uint8Array): Promise<boolean> {
  let publicKey: ReturnType<typeof publicKeyFromProtobuf>
  try {
    publicKey = publicKeyFromProtobuf(key)
  } catch (cause) {
    throw new BadRequestError('the peer ID contains no valid public key', { cause })
  }
  try {
    return await publicKey.verify(Buffer.concat([PREFIX, message]), signature)
  } catch {
    // The library throws for a signature of the wrong length.
    return false
  }
}

/**
 * Extracts the protobuf-encoded public key from a peer ID. Returns undefined if the ID contains only a hash of the key,
 * as it does for RSA.
 */
export function publicKeyIn(id: PeerIdString): Uint8Array | undefined {
  const { code, digest } = Digest.decode(base58btc.baseDecode(id))
  return code === identity.code ? digest : undefined
}
