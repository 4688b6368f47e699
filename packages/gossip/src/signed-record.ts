/**
 * Encodes, signs and verifies member records. A record is signed with the key that belongs to the member's peer ID.
 * Other members forward the signed bytes unchanged, so no member can alter another member's description.
 */

import { publicKeyFromProtobuf, publicKeyToProtobuf } from '@libp2p/crypto/keys'
import type { PrivateKey, PublicKey } from '@libp2p/interface'
import { peerIdFromPublicKey } from '@libp2p/peer-id'
import { MalformedError, orUndefined } from '@quorate/base'
import type { MemberRecord } from './core/types.ts'
import { GossipInputError } from './errors.ts'
import { FieldReader, FieldWriter } from './fields.ts'

/**
 * A prefix of the signed bytes. It ensures that a signature that the same key made for another purpose is not valid as
 * a member record.
 */
const PURPOSE = Buffer.from('quorate gossip record 1\n')

const ROLES = ['server', 'client'] as const
const DEPARTURES = ['none', 'temporary', 'permanent'] as const

const MAX_NAME_BYTES = 128
const MAX_DATACENTER_BYTES = 64
const MAX_ADDRESSES = 16
const MAX_ADDRESS_BYTES = 256
const MAX_TAGS = 64
const MAX_TAG_BYTES = 1024
/** Maximum size of an encoded public key. A 4,096-bit RSA key takes 550 bytes. */
const MAX_KEY_BYTES = 600
const MAX_SIGNATURE_BYTES = 512
/** Maximum size of a whole signed record. An Ed25519 key and its signature take 100 of these bytes. */
export const MAX_RECORD_BYTES = 3072

export type Statement = Omit<MemberRecord, 'signed' | 'peerId'>

// biome-ignore lint/suspicious/noControlCharactersInRegex: they are what must not be there
export const CONTROL_CHARACTERS = /[\u0000-\u001f\u007f-\u009f]/g

/**
 * Validates the fields of a record.
 *
 * @returns the problem, worded to follow "because", or undefined if the fields are valid
 */
function problemOf({ name, datacenter, addresses, tags }: Statement): string | undefined {
  if (name === '') return 'the name is empty'
  if (Buffer.byteLength(name) > MAX_NAME_BYTES) return `the name has more than ${MAX_NAME_BYTES} bytes: ${name}`
  if (Buffer.byteLength(datacenter) > MAX_DATACENTER_BYTES) {
    return `the name of the datacenter has more than ${MAX_DATACENTER_BYTES} bytes: ${datacenter}`
  }
  if (addresses.length > MAX_ADDRESSES)
    return `there are ${addresses.length} addresses, and at most ${MAX_ADDRESSES} are allowed`
  const long = addresses.find((address) => Buffer.byteLength(address) > MAX_ADDRESS_BYTES)
  if (long !== undefined) return `an address has more than ${MAX_ADDRESS_BYTES} bytes: ${long}`
  const entries = Object.entries(tags)
  // Control characters are rejected because these texts are printed in the terminals of operators.
  const unsafe = [name, datacenter, ...addresses, ...entries.flat()].find(
    (text) => text.search(CONTROL_CHARACTERS) >= 0
  )
  if (unsafe !== undefined) return `a text has a control character: ${JSON.stringify(unsafe)}`
  const bytes = entries.reduce((sum, [key, value]) => sum + Buffer.byteLength(key) + Buffer.byteLength(value), 0)
  if (entries.length > MAX_TAGS) return `there are ${entries.length} tags, and at most ${MAX_TAGS} are allowed`
  if (bytes > MAX_TAG_BYTES) return `the tags have ${bytes} bytes, and at most ${MAX_TAG_BYTES} are allowed`
  return undefined
}

/**
 * Encodes this node's description, and signs it with `key`.
 *
 * @throws {GossipInputError} if a value is invalid or too long
 */
export async function signRecord(statement: Statement, key: PrivateKey): Promise<MemberRecord> {
  const problem = problemOf(statement)
  if (problem !== undefined)
    throw new GossipInputError(`Cannot publish the description of this node, because ${problem}`)
  const { incarnation, processId, name, role, datacenter, addresses, tags, departure } = statement
  const writer = new FieldWriter()
    .u48(incarnation)
    .u32(processId)
    .u8(ROLES.indexOf(role))
    .u8(DEPARTURES.indexOf(departure))
    .text(name)
    .text(datacenter)
    .u16(addresses.length)
  for (const address of addresses) writer.text(address)
  writer.u16(Object.keys(tags).length)
  for (const [tag, value] of Object.entries(tags)) writer.text(tag).text(value)
  writer.field(publicKeyToProtobuf(key.publicKey))
  const signature = await key.sign(Buffer.concat([PURPOSE, writer.finish()]))
  const signed = Uint8Array.from(writer.field(signature).finish())
  if (signed.length > MAX_RECORD_BYTES) {
    throw new GossipInputError(
      `Cannot publish the description of this node, because it has ${signed.length} bytes, and at most ${MAX_RECORD_BYTES} are allowed`
    )
  }
  return { ...statement, peerId: peerIdFromPublicKey(key.publicKey).toString(), signed }
}

/** A record whose signature has not been checked yet. */
export interface ReceivedRecord {
  readonly record: MemberRecord
  /** Verifies that the member itself signed the record. This takes about a tenth of a millisecond. */
  isGenuine(): boolean
}

/**
 * Decodes a signed record without verifying its signature.
 *
 * @throws {MalformedError} if the bytes are not a valid record
 */
export function readRecord(signed: Uint8Array): ReceivedRecord {
  const reader = new FieldReader(signed)
  const incarnation = reader.u48()
  const processId = reader.u32()
  const role = reader.oneOf(ROLES)
  const departure = reader.oneOf(DEPARTURES)
  const name = reader.text(MAX_NAME_BYTES)
  const datacenter = reader.text(MAX_DATACENTER_BYTES)
  const addresses = Array.from({ length: reader.listLength(MAX_ADDRESSES) }, () => reader.text(MAX_ADDRESS_BYTES))
  const tags = Object.fromEntries(
    Array.from({ length: reader.listLength(MAX_TAGS) }, () => [reader.text(MAX_TAG_BYTES), reader.text(MAX_TAG_BYTES)])
  )
  const keyBytes = reader.field(MAX_KEY_BYTES)
  const signedLength = signed.length - reader.remaining
  const signature = reader.field(MAX_SIGNATURE_BYTES)
  reader.end()
  const statement: Statement = { incarnation, processId, name, role, datacenter, addresses, tags, departure }
  const problem = problemOf(statement)
  if (problem !== undefined) throw new MalformedError(problem)
  const key = readKey(keyBytes)
  return {
    record: { ...statement, peerId: peerIdFromPublicKey(key).toString(), signed },
    isGenuine: () => verifies(key, Buffer.concat([PURPOSE, signed.subarray(0, signedLength)]), signature)
  }
}

function readKey(bytes: Uint8Array): PublicKey {
  try {
    return publicKeyFromProtobuf(bytes)
  } catch (error) {
    throw new MalformedError('the public key cannot be read', { cause: error })
  }
}

function verifies(key: PublicKey, bytes: Uint8Array, signature: Uint8Array): boolean {
  // All key types that a peer can have verify synchronously. The strict comparison ensures that a promise is never
  // mistaken for success. Some key types throw if the bytes do not have the format of a signature.
  return orUndefined(() => key.verify(bytes, signature)) === true
}
