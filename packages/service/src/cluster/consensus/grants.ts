/**
 * Proof that a peer was let into the cluster by a member: a chain of signed grants. A peer gets it in the answer to its join and shows it in its hello, so
 * that a member which was away meanwhile, and knows neither the peer nor any member that is up, still listens to it. When a grant counts is
 * decided by `admission.ts` of `@quorate/raft`.
 *
 * The bytes of a proof are grants, the newest first: that of the peer itself, then that of its issuer, and so on back to a first member. Each has the
 * length of the issuer's public key (2 bytes, big endian) and the key, the index (6 bytes), the length of the signature (2 bytes) and the signature.
 */

import { publicKeyFromProtobuf, publicKeyToProtobuf } from '@libp2p/crypto/keys'
import type { PrivateKey } from '@libp2p/interface'
import { peerIdFromPublicKey } from '@libp2p/peer-id'
import { orUndefined } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import { type Grant, MAX_PROOF_BYTES } from '@quorate/raft'

export class Grants {
  readonly #privateKey: PrivateKey
  readonly #clusterId: string
  readonly #ownProof: Uint8Array

  /** @param ownProof - what this peer was given when it joined; a first member has none */
  constructor(privateKey: PrivateKey, clusterId: string, ownProof: Uint8Array = new Uint8Array(0)) {
    this.#privateKey = privateKey
    this.#clusterId = clusterId
    this.#ownProof = ownProof
  }

  /** The proof for a peer that is a member in the configuration which was committed at `index`. */
  async issue(subject: PeerIdString, index: number): Promise<Uint8Array> {
    const key = publicKeyToProtobuf(this.#privateKey.publicKey)
    const signature = await this.#privateKey.sign(signedText(this.#clusterId, subject, index))
    const grant = Buffer.alloc(10 + key.length + signature.length)
    let at = grant.writeUInt16BE(key.length)
    grant.set(key, at)
    at = grant.writeUIntBE(index, at + key.length, 6)
    at = grant.writeUInt16BE(signature.length, at)
    grant.set(signature, at)
    // A full proof leaves out the oldest grants. With Ed25519 keys it holds 27: only a peer that was away since before the oldest needs more.
    let bytes = grant.length
    const older = [...split(this.#ownProof)].filter((part) => {
      bytes += part.bytes.length
      return bytes <= MAX_PROOF_BYTES
    })
    return Buffer.concat([grant, ...older.map((part) => part.bytes)])
  }

  /** The grants that a peer shows, up to the first that is not sound. */
  *read(peer: PeerIdString, proof: Uint8Array): Iterable<Grant> {
    let subject = peer
    for (const { key, index, signature } of split(proof)) {
      const issuerKey = orUndefined(() => publicKeyFromProtobuf(key))
      // Keys of all types that a peer can have are checked at once; a promise would be no proof.
      if (issuerKey?.verify(signedText(this.#clusterId, subject, index), signature) !== true) return
      const issuer = peerIdFromPublicKey(issuerKey).toString()
      yield { issuer, subject, index }
      subject = issuer
    }
  }
}

const signedText = (clusterId: string, subject: PeerIdString, index: number): Uint8Array =>
  Buffer.from(`quorate member\n${clusterId}\n${subject}\n${index}`)

interface GrantBytes {
  readonly key: Uint8Array
  readonly index: number
  readonly signature: Uint8Array
  readonly bytes: Uint8Array
}

/** The grants of a proof as they stand there, up to the first that is cut short. */
function* split(proof: Uint8Array): Iterable<GrantBytes> {
  const view = Buffer.from(proof.buffer, proof.byteOffset, proof.length)
  for (let from = 0; from + 10 <= view.length; ) {
    const keyEnd = from + 2 + view.readUInt16BE(from)
    if (keyEnd + 8 > view.length) return
    const end = keyEnd + 8 + view.readUInt16BE(keyEnd + 6)
    if (end > view.length) return
    yield {
      key: view.subarray(from + 2, keyEnd),
      index: view.readUIntBE(keyEnd, 6),
      signature: view.subarray(keyEnd + 8, end),
      bytes: view.subarray(from, end)
    }
    from = end
  }
}
