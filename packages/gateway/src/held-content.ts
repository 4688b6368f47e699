/**
 * Decides whether the gateway may serve a root, and where the blocks below the root may come from. `gateway.ts` calls
 * it for each request, before any cache of content is used.
 */

import { once } from 'node:events'
import { Deadline, orUndefined } from '@quorate/base'
import { ApiError, type CidString } from '@quorate/client/api'
import { codeOf } from '@quorate/http'
import type { ReadingConnector } from '@quorate/ipfs/dag'
import { DAG_PB, givingUp, inlineBytes, linksOf, SHA2_256 } from '@quorate/ipfs/dag'
import type { Pins } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import type { BlockLocator } from './block-locator.ts'

/**
 * How long `isStored` waits to learn whether a CID with inlined content is pinned. The timeout is short, because the
 * content is in the CID itself and can be served even while all servers are down.
 */
const PINSET_TIMEOUT_MS = 2000
/** How often a read that waits for a block of a pin checks that the pin still exists. */
const PIN_CHECK_MS = 2500
const UNPINNED = new Error('the pin has ended')

export interface HeldContentComponents {
  readonly pins: Pick<Pins, 'get' | 'refresh'>
  /** Whether reading `pins` sends a request to a server, which may be down. @default false */
  readonly asksServer?: () => boolean
  readonly connector: ReadingConnector
}

type Connector = HeldContentComponents['connector']

/**
 * Checks that the cluster has a root, and returns the connector with which to read the blocks below it.
 *
 * If the root is pinned, the IPFS node may fetch those blocks from anywhere. If the root is not pinned, they may come
 * only from members. Otherwise a caller could request any stray block that a member happens to have, and make this peer
 * fetch everything that the block links to.
 *
 * @param locator - reads the blocks that only other members have
 * @throws {ApiError} if the root is not pinned and no member has its block
 */
export async function heldBlocks(
  parts: HeldContentComponents,
  locator: BlockLocator,
  root: CID,
  signal: AbortSignal
): Promise<Connector> {
  const { connector } = parts
  const isInline = inlineBytes(root) !== undefined
  // Try the cheapest check first: whether the embedded node stores the root block. The node usually knows this without
  // reading its disk.
  if (!isInline && (await connector.embedded?.hasStored?.(root, { signal })))
    return fromMembers(parts, locator, root, signal)
  const asksServer = parts.asksServer?.() === true
  const ofPin = (): Connector => fromMembers(parts, locator, root, signal, undefined, true)
  if (!asksServer && (await pinOf(parts, root))) return ofPin()
  if (await isOnThisNode(parts, root, signal)) return fromMembers(parts, locator, root, signal)
  if (asksServer && (await pinOf(parts, root))) return ofPin()
  const first = isInline ? undefined : await locate(locator, root, signal)
  if (first instanceof Uint8Array) return fromMembers(parts, locator, root, signal, first)
  // Refresh the pinset and check again. Another peer may have acknowledged the pin before this peer has applied it.
  await parts.pins.refresh('default', { signal })
  if (await pinOf(parts, root)) return ofPin()
  throw first ?? notHeld(root)
}

/**
 * Whether a root that `heldBlocks` has accepted was added to the cluster by somebody with the right to pin. This is
 * always true for an ordinary CID. Anybody can create a CID with inlined content, so for such a CID it is true only if
 * the CID is pinned. If the pinset cannot be read in time, the CID is treated as not pinned.
 */
export async function isStored(parts: HeldContentComponents, root: CID, signal: AbortSignal): Promise<boolean> {
  const bytes = inlineBytes(root)
  if (bytes === undefined) return true
  // Health checks request the CID of empty content. Skip the pinset for that CID, so that they never wait for a leader.
  if (bytes.length === 0) return false
  using deadline = new Deadline(PINSET_TIMEOUT_MS, signal)
  const ask = async (): Promise<boolean> => {
    if (await pinOf(parts, root)) return true
    await parts.pins.refresh('default', { signal: deadline.signal })
    return (await pinOf(parts, root)) !== undefined
  }
  const answer = await Promise.race([ask().catch(() => false), once(deadline.signal, 'abort')])
  signal.throwIfAborted()
  return answer === true
}

/** Maximum number of attempts to read one block of a download from the members, if the attempts time out. */
const LOCATE_ATTEMPTS = 4

/**
 * Returns a connector that reads each block from the local IPFS node or from another member. It checks the pinset only
 * when the local node lacks a block. If the root then turns out to be pinned, the node may fetch the remaining blocks
 * from anywhere, for as long as the pin exists. A tree that changes ends the pin, and its blocks may then be collected.
 *
 * @param first - the root block, if it has already been read
 */
function fromMembers(
  parts: HeldContentComponents,
  locator: BlockLocator,
  root: CID,
  signal: AbortSignal,
  first?: Uint8Array,
  isPinned = false
): Connector {
  const { connector } = parts
  let isRootPinned = isPinned
  const checkPin = async (): Promise<Error | undefined> => {
    await parts.pins.refresh('default', { signal })
    return (await pinOf(parts, root)) === undefined ? UNPINNED : undefined
  }
  // All waiting blocks of the download share one check, while it is pending and for most of an interval after it.
  let check: Promise<Error | undefined> | undefined
  let sharedUntilMs = 0
  const whilePinned = givingUp(connector, signal, PIN_CHECK_MS, () => {
    if (check !== undefined && performance.now() < sharedUntilMs) return check
    sharedUntilMs = Number.POSITIVE_INFINITY
    check = checkPin().finally(() => {
      sharedUntilMs = performance.now() + 0.8 * PIN_CHECK_MS
    })
    return check
  })
  /**
   * Set once `locator` has supplied a block. Further blocks are then requested from `locator` first, which also finds
   * blocks on the local node.
   */
  let prefersMembers = first !== undefined
  const getBlock = async (text: CidString): Promise<Uint8Array> => {
    const cid = CID.parse(text)
    if (first !== undefined && cid.equals(root)) return first
    const sent = prefersMembers && !isRootPinned ? await locate(locator, cid, signal) : undefined
    if (sent instanceof Uint8Array) return sent
    if (!isRootPinned) {
      try {
        return await connector.getBlock(text, { signal, isLocal: true })
      } catch {
        signal.throwIfAborted()
      }
      isRootPinned = (await pinOf(parts, root)) !== undefined
    }
    try {
      if (isRootPinned) return await whilePinned.getBlock(text)
    } catch (error) {
      if (error !== UNPINNED) throw error
      isRootPinned = false
    }
    let bytes = sent ?? (await locate(locator, cid, signal))
    // If members have already sent blocks for this download, retry after a timeout. A short stall of one member should
    // not break a download that is under way.
    for (let count = 1; prefersMembers && count < LOCATE_ATTEMPTS && codeOf(bytes) === 'ipfs-timeout'; count++)
      bytes = await locate(locator, cid, signal)
    if (bytes instanceof Error) throw bytes
    prefersMembers = true
    return bytes
  }
  const { embedded } = connector
  return embedded === undefined ? { getBlock } : { getBlock, embedded }
}

/**
 * Reads a block from the members. A missing block or a timeout is returned as an error instead of thrown, because the
 * request can still succeed if its root turns out to be pinned.
 */
async function locate(locator: BlockLocator, cid: CID, signal: AbortSignal): Promise<Uint8Array | Error> {
  try {
    return (await locator.get(cid, signal)) ?? notHeld(cid)
  } catch (error) {
    if (codeOf(error) !== 'ipfs-timeout') throw error
    return error as Error
  }
}

const notHeld = (cid: CID): ApiError =>
  new ApiError(
    'content-not-found',
    `the cluster does not hold ${cid}. This gateway serves only content that is pinned in the cluster`
  )

/**
 * Whether the local IPFS node has the root block.
 *
 * A root that is inlined in its CID is a special case, because anybody can create one that links to any content. For
 * such a root, the result is true only if all blocks below it are inlined too.
 */
export async function isOnThisNode(
  { connector }: HeldContentComponents,
  root: CID,
  signal: AbortSignal
): Promise<boolean> {
  if (inlineBytes(root) !== undefined) return isInCid(root)
  try {
    await connector.getBlock(root.toString(), { signal, isLocal: true })
    return true
  } catch {
    signal.throwIfAborted()
    return false
  }
}

/** Returns the pin of a root, under either version of its CID. */
export async function pinOf({ pins }: HeldContentComponents, root: CID): ReturnType<Pins['get']> {
  for (const cid of formsOf(root)) {
    const pin = await pins.get(cid)
    if (pin !== undefined) return pin
  }
  return undefined
}

/** Whether the block and all blocks below it are inlined in their CIDs. */
function isInCid(cid: CID): boolean {
  const bytes = inlineBytes(cid)
  // `linksOf` throws if the block is malformed, or if its links cannot be decoded.
  return bytes !== undefined && orUndefined(() => linksOf(cid, bytes).every(isInCid)) === true
}

/**
 * Yields the CID in each version (0 or 1) under which it could be pinned. The given version comes first, because it is
 * the more likely one.
 */
function* formsOf(cid: CID): Generator<CidString> {
  yield cid.toString()
  const hasVersion0 = cid.code === DAG_PB && cid.multihash.code === SHA2_256 && cid.multihash.size === 32
  if (hasVersion0) yield (cid.version === 0 ? cid.toV1() : cid.toV0()).toString()
}
