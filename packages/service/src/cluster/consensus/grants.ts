/**
 * Issues and verifies proofs of membership. A *grant* is a member's signed statement that it has admitted a peer, and a
 * proof is a chain of grants. A peer receives its proof in the response to its join, and presents it in the hello
 * message of each Raft connection. A member that was offline during the join can then accept the new peer, even if it
 * knows none of the members that are running. `admission.ts` of `@quorate/raft` decides whether a grant is accepted.
 *
 * An encoded proof is a sequence of grants, newest first: the grant for the peer itself, then the grant for its issuer,
 * and so on back to one of the first members. Each grant consists of the length of the issuer's public key (2 bytes,
 * big endian), the key, the log index (6 bytes), the length of the signature (2 bytes) and the signature.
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

  /** @param ownProof - the proof that this peer received when it joined. The first members of a cluster have none */
  constructor(privateKey: PrivateKey, clusterId: string, ownProof: Uint8Array = new Uint8Array(0)) {
    this.#privateKey = privateKey
    this.#clusterId = clusterId
    this.#ownProof = ownProof
  }

  /** Issues the proof that `subject` is a member of the configuration that was committed at log index `index`. */
  async issue(subject: PeerIdString, index: number): Promise<Uint8Array> {
    const key = publicKeyToProtobuf(this.#privateKey.publicKey)
    const signature = await this.#privateKey.sign(signedText(this.#clusterId, subject, index))
    const grant = Buffer.alloc(10 + key.length + signature.length)
    let at = grant.writeUInt16BE(key.length)
    grant.set(key, at)
    at = grant.writeUIntBE(index, at + key.length, 6)
    at = grant.writeUInt16BE(signature.length, at)
    grant.set(signature, at)
    // If the proof would be too large, the oldest grants are dropped. With Ed25519 keys, 27 grants fit. Only a member
    // that has been offline since before the oldest of them would need more.
    let bytes = grant.length
    const older = [...split(this.#ownProof)].filter((part) => {
      bytes += part.bytes.length
      return bytes <= MAX_PROOF_BYTES
    })
    return Buffer.concat([grant, ...older.map((part) => part.bytes)])
  }

  /** Verifies the proof that a peer presents, and yields its grants. Stops at the first invalid grant. */
  *read(peer: PeerIdString, proof: Uint8Array): Iterable<Grant> {
    let subject = peer
    for (const { key, index, signature } of split(proof)) {
      const issuerKey = orUndefined(() => publicKeyFromProtobuf(key))
      // Verification is synchronous for every key type that a peer can have. Comparing with `true` ensures that a
      // promise is never taken for a valid signature.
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

/** Splits a proof into its grants without verifying them. Stops at the first truncated grant. */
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
