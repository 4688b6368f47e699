/**
 * A *share* keeps one version of a file or folder stored, so that a link to it goes on working. It is an ordinary pin
 * of a small block that has a random value and links to the content, so it never touches another pin of that content.
 * The block is inlined in its CID, and needs no upload (decision 0090).
 */

import { ApiError } from './api/errors.ts'
import { cidFromBytes, cidToBytes } from './api/identifiers.ts'
import type { Codec } from './api/json.ts'
import type { Pin, PinOptions } from './api/pin-codec.ts'
import * as s from './api/shape.ts'
import type { QuorateClient } from './client.ts'
import type { AbortOptions } from './requester.ts'
import { waitForStatus } from './wait.ts'

const share = {
  /** The CID of the share's own pin. Unpinning it ends the share. */
  id: s.cid,
  /** The CID of the content, which is what a link contains. */
  cid: s.cid,
  /** Where the content was when it was shared. The path of a folder ends with a slash. */
  path: s.text,
  createdAtMs: s.named('created_at', s.time),
  expireAtMs: s.named('expire_at', s.optional(s.time))
}
export interface Share extends s.Shape<typeof share> {}
export const shareCodec: Codec<Share> = s.object('share', share)

export interface ShareOptions
  extends AbortOptions,
    Partial<Pick<PinOptions, 'expireAtMs' | 'replicationFactorMin' | 'replicationFactorMax'>> {}

/** The key in the pin's metadata whose value is the path. */
const MARK = 'quorate-share'
/** A version 1 CID with the codec DAG-CBOR and the identity hash. The length of the block follows. */
const INLINE = [1, 0x71, 0]
const MAX_BLOCK_BYTES = 127
const RANDOM_BYTES = 12
/** The block is the list `["share", random bytes, link]`. This is its beginning, up to the random bytes. */
const HEAD = [0x83, 0x65, ...new TextEncoder().encode('share'), 0x40 + RANDOM_BYTES]
const CLEAN_UP_MS = 10_000

function newShareId(cid: string): string {
  const link = [0, ...cidToBytes(cid)]
  const length = link.length < 24 ? [0x40 + link.length] : [0x58, link.length]
  const block = [...HEAD, ...crypto.getRandomValues(new Uint8Array(RANDOM_BYTES)), 0xd8, 42, ...length, ...link]
  if (block.length > MAX_BLOCK_BYTES) throw new RangeError(`the CID ${cid} is too long for a share. Pin it instead`)
  return cidFromBytes(Uint8Array.of(...INLINE, block.length, ...block))
}

/** Returns the share that a pin stands for, or undefined for any other pin. */
export function shareOf({ cid: id, metadata, timestampMs, expireAtMs }: Pin): Share | undefined {
  const bytes = cidToBytes(id)
  const start = [...INLINE, bytes.length - INLINE.length - 1, ...HEAD]
  if (start.some((byte, at) => byte !== bytes[at])) return undefined
  // After its tag, the link has a length of one or two bytes, and a zero.
  const linkAt = start.length + RANDOM_BYTES + 2
  try {
    const cid = cidFromBytes(bytes.subarray(linkAt + (bytes[linkAt] === 0x58 ? 3 : 2)))
    return { id, cid, path: metadata[MARK] ?? '', createdAtMs: timestampMs, ...(expireAtMs && { expireAtMs }) }
  } catch {
    return undefined
  }
}

/**
 * Creates a share, and resolves when it has its minimum number of copies. If that fails or is aborted, the share is
 * removed again. It counts towards an owner's limits like any pin.
 */
export async function createShare(
  client: QuorateClient,
  { cid, path }: Pick<Share, 'cid' | 'path'>,
  { signal = new AbortController().signal, ...options }: ShareOptions = {}
): Promise<Share> {
  const id = newShareId(cid)
  const name = `share of ${path.split('/').findLast(Boolean) ?? 'all files'}`
  try {
    const pin = await client.pin(id, { ...options, name, metadata: { [MARK]: path } }, { signal })
    // As for a tree, two copies are enough if every peer should get one.
    const limit = pin.replicationFactorMin > 0 ? pin.replicationFactorMin : 2
    await waitForStatus(client, id, { status: 'pinned', limit, intervalMs: 250, signal })
    return shareOf(pin)!
  } catch (error) {
    await deleteShare(client, id, { signal: AbortSignal.timeout(CLEAN_UP_MS) }).catch(() => undefined)
    throw error
  }
}

/** Unpins a share. If the caller may purge the trash, the share leaves that too, and so frees its quota at once. */
export async function deleteShare(client: QuorateClient, id: string, options: AbortOptions = {}): Promise<void> {
  await client.unpin(id, options).catch((error: unknown) => hasCode(error, 'pin-not-found') || Promise.reject(error))
  try {
    for await (const _purged of client.purgePins({ cids: [id], ...options }));
  } catch (error) {
    if (!hasCode(error, 'forbidden')) throw error
  }
}

const hasCode = (error: unknown, code: ApiError['code']): boolean => error instanceof ApiError && error.code === code

/** Yields the shares of the caller, in no particular order. */
export async function* listShares(client: QuorateClient, options: AbortOptions = {}): AsyncGenerator<Share> {
  let after: string | undefined
  do {
    const { pins, next } = await client.searchPins({ metadata: { [MARK]: '' }, limit: 1000, after }, options)
    yield* pins.flatMap((pin) => shareOf(pin) ?? [])
    after = next
  } while (after !== undefined)
}
