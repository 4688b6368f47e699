/**
 * The declarations and helpers for the commands that store single blocks, such as `block/put` and `dag/put`. If the
 * IPFS node is Kubo, `kubo-commands.ts` uses the same declarations.
 */

import { BadRequestError, defaultPinOptions } from '@quorate/client/api'
import { type HashFunction, IDENTITY, MAX_BLOCK_BYTES, packedLinksOf, unlimited } from '@quorate/ipfs/dag'
import type { Recoding } from '@quorate/ipfs/edit'
import { memoryBySignal } from '@quorate/rules'
import { CID } from 'multiformats/cid'
import * as Digest from 'multiformats/hashes/digest'
import { type CommandParts, FOR_PINNERS, type ProxyCall } from './commands.ts'
import { flag, integer, text } from './options.ts'
import { awaitBlockCopies } from './pin-waiting.ts'

const STORING_OPTIONS = { pin: flag(false), 'allow-big-block': flag(false) }

export const BLOCK_PUT = {
  ...FOR_PINNERS,
  file: 'data',
  options: {
    ...STORING_OPTIONS,
    'cid-codec': text('raw'),
    'format|f': text(),
    mhtype: text('sha2-256'),
    mhlen: integer(-1)
  }
} as const

export const DAG_PUT = {
  ...FOR_PINNERS,
  file: 'object data',
  options: {
    ...STORING_OPTIONS,
    'input-codec': text('dag-json'),
    'store-codec': text('dag-cbor'),
    hash: text('sha2-256')
  }
} as const

/**
 * IPFS nodes refuse a digest that is shorter than this, and a CID with more than `MAX_INLINE_BYTES` of inlined content.
 */
const MIN_DIGEST_BYTES = 20
const MAX_INLINE_BYTES = 128

const BLOCK_TOO_LARGE =
  "produced block is over 2MiB: big blocks can't be exchanged with other peers, so the embedded node does not support --allow-big-block"

export const BLOCK_LIMIT = { bytes: MAX_BLOCK_BYTES, refusal: () => new BadRequestError(BLOCK_TOO_LARGE) }

/**
 * Computes the CIDv1 of a block.
 *
 * @param length - the number of bytes to truncate the digest to, or a negative number for the whole digest
 * @throws {BadRequestError} if the block is too large or the digest length is not allowed
 */
export function cidOf(bytes: Uint8Array, codec: number, hash: HashFunction, length = -1): CID {
  if (bytes.length > MAX_BLOCK_BYTES) throw BLOCK_LIMIT.refusal()
  const digest = hash.digest(bytes)
  if (hash.code === IDENTITY && bytes.length > MAX_INLINE_BYTES)
    throw new BadRequestError(
      `digest too large: identity digest got ${bytes.length} bytes, maximum ${MAX_INLINE_BYTES}`
    )
  if (hash.code === IDENTITY || length < 0) return CID.createV1(codec, Digest.create(hash.code, digest))
  if (length < MIN_DIGEST_BYTES || length > digest.length)
    throw new BadRequestError(
      `--mhlen=${length} is not supported: a digest of ${hash.name} has ${MIN_DIGEST_BYTES} to ${digest.length} bytes`
    )
  return CID.createV1(codec, Digest.create(hash.code, digest.subarray(0, length)))
}

/**
 * Stores a block on this peer. If `isPinned` is true, the cluster also pins it, and the holders fetch it from this
 * peer.
 */
export async function storeBlock(
  parts: CommandParts,
  { cid, bytes }: { readonly cid: CID; readonly bytes: Uint8Array },
  isPinned: boolean,
  signal: AbortSignal,
  isPublic = true
): Promise<void> {
  const { peer, connector } = parts
  // This throws if the block's links cannot be decoded, because no peer could ever complete its pin.
  if (isPinned) packedLinksOf(cid, bytes)
  const { owned } = peer.content
  if (owned !== undefined) return await owned.putBlock({ cid: cid.toString(), bytes }, isPinned, { signal, isPublic })
  const stored = await connector.putBlocks(only({ cid: cid.toString(), bytes }), { signal, isPublic })
  try {
    if (!isPinned) return connector.embedded?.spare?.({ cid: cid.toString(), mode: 'direct' })
    const pin = await peer.pins.pin(cid.toString(), defaultPinOptions, { signal, upload: 'keep-name' })
    await awaitBlockCopies(parts, pin, { signal })
  } finally {
    stored.release()
  }
}

export async function* only<T>(value: T): AsyncGenerator<T> {
  yield value
}

/** Converts a document on behalf of a request. */
export async function recode({ allowance = unlimited, signal }: ProxyCall, job: Recoding): Promise<Uint8Array> {
  const { recodeInThread } = await import('@quorate/ipfs/edit')
  return await recodeInThread(job, allowance, memoryBySignal.get(signal)?.account.name ?? '', signal)
}
