import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { MAX_PROOF_BYTES } from '@quorate/raft'
import { Grants } from '../../../src/cluster/consensus/grants.ts'

const peer = async (type: 'Ed25519' | 'RSA' | 'secp256k1' = 'Ed25519') => {
  const key = await (type === 'RSA' ? generateKeyPair(type, 2048) : generateKeyPair(type as 'Ed25519'))
  return { key, id: peerIdFromPrivateKey(key).toString() }
}

describe('the proof that a member let a peer in', () => {
  it('names the member, the peer and the index, with a key of any type', async () => {
    for (const type of ['Ed25519', 'RSA', 'secp256k1'] as const) {
      const [member, joiner] = [await peer(type), await peer()]
      const grants = new Grants(member.key, 'cluster')
      const proof = await grants.issue(joiner.id, 7)
      assert.deepEqual([...grants.read(joiner.id, proof)], [{ issuer: member.id, subject: joiner.id, index: 7 }])
    }
  })

  it('shows nothing for another peer, in another cluster, or otherwise than it was signed', async () => {
    const [member, joiner, thief] = [await peer(), await peer(), await peer()]
    const grants = new Grants(member.key, 'cluster')
    const proof = await grants.issue(joiner.id, 7)
    const signed = { issuer: member.id, subject: joiner.id, index: 7 }
    assert.deepEqual([...grants.read(joiner.id, proof)], [signed])
    assert.deepEqual([...grants.read(thief.id, proof)], [])
    assert.deepEqual([...new Grants(member.key, 'another').read(joiner.id, proof)], [])
    for (let at = 0; at < proof.length; at++) {
      const changed = Uint8Array.from(proof)
      changed[at]! ^= 1
      // A key can be written in more than one way.
      for (const grant of grants.read(joiner.id, changed)) assert.deepEqual(grant, signed, `byte ${at}`)
      assert.deepEqual([...grants.read(joiner.id, proof.subarray(0, at))], [], `cut at ${at}`)
    }
  })

  it('leads back to the first member, or as far as a hello has room', async () => {
    const first = await peer()
    let issuer = first
    let proof = new Uint8Array(0)
    for (let generation = 1; generation <= 40; generation++) {
      const next = await peer()
      proof = Uint8Array.from(await new Grants(issuer.key, 'cluster', proof).issue(next.id, generation))
      const chain = [...new Grants(first.key, 'cluster').read(next.id, proof)]
      assert.ok(proof.length <= MAX_PROOF_BYTES)
      assert.equal(chain.length, Math.min(generation, 27))
      if (generation <= 27) assert.equal(chain.at(-1)?.issuer, first.id)
      issuer = next
    }
  })
})
