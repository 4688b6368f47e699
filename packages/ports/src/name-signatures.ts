/** Signs and verifies messages with the key of a name, as `ipfs key sign` and `ipfs key verify` do. */

import { privateKeyFromProtobuf, publicKeyFromProtobuf } from '@libp2p/crypto/keys'
import { BadRequestError, type PeerIdString } from '@quorate/client/api'
import { base58btc } from 'multiformats/bases/base58'
import * as Digest from 'multiformats/hashes/digest'
import { identity } from 'multiformats/hashes/identity'

/** A message is held in memory, and a client passes it on to a server. */
export const MAX_MESSAGE_BYTES = 2 * 1024 * 1024

/** The signed bytes of an IPNS record begin with `ipns-signature:`, so the signature of a message is never that of a record. */
const PREFIX = Buffer.from('libp2p-key signed message:')

/** @param key - a private key, as a protobuf */
export const signMessage = async (key: Uint8Array, message: Uint8Array): Promise<Uint8Array> =>
  await privateKeyFromProtobuf(key).sign(Buffer.concat([PREFIX, message]))

/** @param key - a public key, as a protobuf @throws {BadRequestError} if it is none */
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

/** The public key as a protobuf. Undefined if the ID is only its hash, as for RSA. */
export function publicKeyIn(id: PeerIdString): Uint8Array | undefined {
  const { code, digest } = Digest.decode(base58btc.baseDecode(id))
  return code === identity.code ? digest : undefined
}
