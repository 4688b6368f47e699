/**
 * The hello is the first frame on a stream of the raft protocol. It says which group the sender belongs to, what its
 * name is, which versions it supports, and how much its disk contained when it started. With it the receiver refuses
 * nodes of another group, nodes whose name does not match their connection, and nodes whose disk was restored from an
 * older copy (`peers-seen.ts`).
 *
 * Bytes: version and feature level; three fields, each with a length byte and UTF-8 text; the start of the sender, of
 * fixed length: boot (6 bytes, big endian), boot ID (8), term (6), last index (6). The remaining bytes are the proof.
 */

import type { NodeStart } from '../ports.ts'
import { CODEC_VERSION } from './codec.ts'

export interface Hello {
  /** The name of the group. It is unique to the group. */
  readonly clusterId: string
  /** The sender's name in the configuration (`node-name.ts`). */
  readonly memberId: string
  /** Created with the data folder, so it changes when the folder is wiped. */
  readonly incarnation: string
  /** The highest feature level that the sender's version knows. */
  readonly featureLevel: number
  /** Undefined if the sender does not count its starts. */
  readonly nodeStart: NodeStart | undefined
  /**
   * Shows a receiver that does not know the sender that a member added it. The application creates and reads it. Sent
   * only together with `nodeStart`.
   */
  readonly proof?: Uint8Array
}

/** A hello has at most 4096 bytes, and up to 800 of them are not part of the proof. */
export const MAX_PROOF_BYTES = 3000

const MAX_FIELD_BYTES = 255
const BOOT_ID_BYTES = 8
const NODE_START_BYTES = 6 + BOOT_ID_BYTES + 6 + 6
/** Stands for an unknown last index. No log reaches this index. */
const NO_INDEX = 2 ** 48 - 1

/** @throws {RangeError} when a field is longer than 255 bytes, or a number is not below 2^48 */
export function encodeHello(hello: Hello): Uint8Array {
  const fields = [hello.clusterId, hello.memberId, hello.incarnation].map((field) => Buffer.from(field))
  for (const field of fields) {
    if (field.length > MAX_FIELD_BYTES)
      throw new RangeError(`A field of the hello has ${field.length} bytes, at most ${MAX_FIELD_BYTES} are allowed`)
  }
  return Buffer.concat([
    Uint8Array.of(CODEC_VERSION, hello.featureLevel),
    ...fields.flatMap((field) => [Uint8Array.of(field.length), field]),
    ...(hello.nodeStart === undefined ? [] : [encodeNodeStart(hello.nodeStart), hello.proof ?? new Uint8Array(0)])
  ])
}

function encodeNodeStart({ boot, bootId, term, lastIndex }: NodeStart): Uint8Array {
  const bytes = Buffer.alloc(NODE_START_BYTES)
  bytes.writeUIntBE(boot, 0, 6)
  if (bytes.write(bootId, 6, 'hex') !== BOOT_ID_BYTES || bootId.length !== 2 * BOOT_ID_BYTES) {
    throw new RangeError(`${JSON.stringify(bootId)} is not a boot id of ${2 * BOOT_ID_BYTES} hex digits`)
  }
  bytes.writeUIntBE(term, 6 + BOOT_ID_BYTES, 6)
  bytes.writeUIntBE(lastIndex ?? NO_INDEX, 12 + BOOT_ID_BYTES, 6)
  return bytes
}

/**
 * @returns a text for the sender's operator that says why this version does not understand the hello, if it does not
 */
export function decodeHello(bytes: Uint8Array): Hello | string {
  if (bytes.length < 2) return 'the hello is cut short'
  if (bytes[0] !== CODEC_VERSION)
    return `it speaks version ${bytes[0]} of the raft protocol, and this peer speaks version ${CODEC_VERSION}`
  const fields: string[] = []
  let at = 2
  for (let i = 0; i < 3; i++) {
    const end = at + 1 + (bytes[at] ?? 0)
    if (at >= bytes.length || end > bytes.length) return 'the hello is cut short'
    fields.push(Buffer.from(bytes.subarray(at + 1, end)).toString())
    at = end
  }
  const rest = bytes.subarray(at)
  if (rest.length > 0 && rest.length < NODE_START_BYTES) return 'the hello is cut short'
  return {
    clusterId: fields[0]!,
    memberId: fields[1]!,
    incarnation: fields[2]!,
    featureLevel: bytes[1]!,
    nodeStart: rest.length === 0 ? undefined : decodeNodeStart(rest),
    ...(rest.length > NODE_START_BYTES ? { proof: rest.subarray(NODE_START_BYTES) } : {})
  }
}

function decodeNodeStart(bytes: Uint8Array): NodeStart {
  const view = Buffer.from(bytes.buffer, bytes.byteOffset, NODE_START_BYTES)
  const lastIndex = view.readUIntBE(12 + BOOT_ID_BYTES, 6)
  return {
    boot: view.readUIntBE(0, 6),
    bootId: view.toString('hex', 6, 6 + BOOT_ID_BYTES),
    term: view.readUIntBE(6 + BOOT_ID_BYTES, 6),
    lastIndex: lastIndex === NO_INDEX ? undefined : lastIndex
  }
}
