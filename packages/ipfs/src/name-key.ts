/** Parses the key of an IPNS name. */

import { peerIdFromCID, peerIdFromString } from '@libp2p/peer-id'
import { CID } from 'multiformats/cid'
import { IpfsRequestError } from './errors.ts'

/**
 * Converts an IPNS name into the CID of its key.
 *
 * @param name - a peer ID, or a CID with the codec `libp2p-key`
 * @throws {IpfsRequestError} `bad-request` if the name is neither
 */
export function parseName(name: string): CID {
  try {
    return (/^[1Q]/.test(name) ? peerIdFromString(name) : peerIdFromCID(CID.parse(name))).toCID()
  } catch (cause) {
    throw new IpfsRequestError(`${JSON.stringify(name)} is not the key of an IPNS name`, 'bad-request', { cause })
  }
}
