/** Decodes a peer ID with its private key, as `identity.json` and the section `api.restapi` store them. */

import { privateKeyFromProtobuf } from '@libp2p/crypto/keys'
import type { PeerId, PrivateKey } from '@libp2p/interface'
import { peerIdFromPrivateKey, peerIdFromString } from '@libp2p/peer-id'
import { orUndefined } from '@quorate/base'
import { ConfigFolderError } from './errors.ts'

export interface Identity {
  readonly peerId: PeerId
  /** The private key, which must never be logged. */
  readonly privateKey: PrivateKey
}

/**
 * Decodes a peer ID and its base64 private key, and checks that they belong together.
 *
 * @param where - names the file or section in error messages
 * @throws {ConfigFolderError} `BAD_IDENTITY` if the key or the ID is invalid, or if they do not match
 */
export function decodeIdentity(id: string, key: string, where: string): Identity {
  const refuse = (why: string) => new ConfigFolderError('BAD_IDENTITY', `cannot use the identity in ${where}: ${why}`)
  const privateKey = orUndefined(() => privateKeyFromProtobuf(Uint8Array.from(Buffer.from(key, 'base64'))))
  if (privateKey === undefined) throw refuse('the private key is not a libp2p key in base64 (the value is not shown)')
  const peerId = peerIdFromPrivateKey(privateKey)
  const stated = orUndefined(() => peerIdFromString(id))
  if (stated === undefined) throw refuse(`its id, ${JSON.stringify(id)}, is not a peer ID`)
  if (!stated.equals(peerId)) throw refuse(`its id is ${id}, but its private key is that of ${peerId.toString()}`)
  return { peerId, privateKey }
}
