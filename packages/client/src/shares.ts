/**
 * A *share* keeps one version of a file or folder stored, and has a link that ends with it. It is an ordinary pin of
 * a CID that links to the content (`api/share-id.ts`).
 */

import { ApiError } from './api/errors.ts'
import type { Codec } from './api/json.ts'
import type { Pin, PinOptions } from './api/pin-codec.ts'
import * as s from './api/shape.ts'
import { linkIdOf, newShareId, readShareId, shareMarks } from './api/share-id.ts'
import type { QuorateClient } from './client.ts'
import type { AbortOptions } from './requester.ts'
import { waitForStatus } from './wait.ts'

const share = {
  /** The link is `/share/<id>` at the gateway, and unpinning the ID ends it. */
  id: s.cid,
  /** The CID of the share's own pin. It contains the content's CID, so it is not meant for recipients. */
  pin: s.cid,
  /** The CID of the content. */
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
    Partial<Pick<PinOptions, 'expireAtMs' | 'replicationFactorMin' | 'replicationFactorMax'>> {
  /**
   * Hashes the key of the share. A web page that is served without HTTPS needs it, because it has no `crypto.subtle`.
   */
  readonly sha256?: (bytes: Uint8Array) => Uint8Array
}

const CLEAN_UP_MS = 10_000

/** Returns the share that a pin stands for, or undefined for any other pin. */
export function shareOf({ cid: pin, metadata, timestampMs }: Pin): Share | undefined {
  const shared = readShareId(pin)
  return (
    shared && { id: linkIdOf(pin), pin, ...shared, path: metadata[shareMarks.path] ?? '', createdAtMs: timestampMs }
  )
}

/**
 * Creates a share, and resolves when it has its minimum number of copies. If that fails or is aborted, the share is
 * removed again. It counts towards an owner's limits like any pin.
 */
export async function createShare(
  client: QuorateClient,
  { cid, path }: Pick<Share, 'cid' | 'path'>,
  { signal = new AbortController().signal, sha256, ...options }: ShareOptions = {}
): Promise<Share> {
  const key = crypto.getRandomValues(new Uint32Array(4)).join('-')
  const bytes = new TextEncoder().encode(key)
  if (sha256 === undefined && crypto.subtle === undefined)
    throw new TypeError(
      'cannot create a share without crypto.subtle. Serve the page with HTTPS, or pass the option sha256'
    )
  const keyHash = sha256?.(bytes) ?? new Uint8Array(await crypto.subtle.digest('SHA-256', bytes))
  const id = newShareId(cid, options.expireAtMs, keyHash)
  const metadata = { [shareMarks.path]: path, [shareMarks.key]: key }
  const name = `share of ${path.split('/').findLast(Boolean) ?? 'all files'}`
  try {
    const pin = await client.pin(id, { ...options, name, metadata }, { signal })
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
  const { cid } = await client
    .unpin(id, options)
    .catch((error: unknown) => (hasCode(error, 'pin-not-found') ? { cid: id } : Promise.reject(error)))
  try {
    for await (const _purged of client.purgePins({ cids: [cid], ...options }));
  } catch (error) {
    if (!hasCode(error, 'forbidden')) throw error
  }
}

const hasCode = (error: unknown, code: ApiError['code']): boolean => error instanceof ApiError && error.code === code

/** Yields the shares of the caller that have not expired, in no particular order. */
export async function* listShares(
  client: Pick<QuorateClient, 'searchPins'>,
  options: AbortOptions = {}
): AsyncGenerator<Share> {
  let after: string | undefined
  do {
    const { pins, next } = await client.searchPins({ metadata: { [shareMarks.path]: '' }, limit: 1000, after }, options)
    yield* pins.flatMap((pin) => shareOf(pin) ?? []).filter(({ expireAtMs = Infinity }) => expireAtMs > Date.now())
    after = next
  } while (after !== undefined)
}
