/**
 * Decides whether the gateway may serve a root, and where the blocks below the root may come from. `gateway.ts` calls
 * it for each request, before any cache of content is used.
 */

import { once } from 'node:events'
import { Deadline } from '@quorate/base'
import { ApiError, type CidString } from '@quorate/client/api'
import { codeOf } from '@quorate/http'
import type { IpfsConnector } from '@quorate/ipfs'
import { DAG_PB, inlineBytes, linksOf, SHA2_256 } from '@quorate/ipfs/dag'
import type { Pins } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import type { BlockLocator } from './block-locator.ts'

/** Content inside its CID needs no server, so it waits only this long to learn whether it is pinned. */
const PINSET_TIMEOUT_MS = 2000

export interface HeldContentComponents {
  readonly pins: Pick<Pins, 'get' | 'refresh'>
  /** Whether `pins` asks a server, which may be down. @default false */
  readonly asksServer?: () => boolean
  readonly connector: Pick<IpfsConnector, 'getBlock' | 'embedded'>
}

type Connector = HeldContentComponents['connector']

/**
 * Returns the connector that reads the blocks below a root. If the root is pinned, the IPFS node may fetch them from
 * anywhere. Otherwise they come only from members, because one stray block must not make a peer fetch all it links to.
 *
 * @param locator - finds the blocks that only other members have
 * @throws {ApiError} if the root is neither pinned nor on a member
 */
export async function heldBlocks(
  parts: HeldContentComponents,
  locator: BlockLocator,
  root: CID,
  signal: AbortSignal
): Promise<Connector> {
  const { connector } = parts
  const isInline = inlineBytes(root) !== undefined
  // The embedded node usually answers this from memory.
  if (!isInline && (await connector.embedded?.hasStored?.(root, { signal })))
    return fromMembers(parts, locator, root, signal)
  const asksServer = parts.asksServer?.() === true
  if (!asksServer && (await isPinned(parts, root))) return connector
  if (await isOnThisNode(parts, root, signal)) return fromMembers(parts, locator, root, signal)
  if (asksServer && (await isPinned(parts, root))) return connector
  const first = isInline ? undefined : await locate(locator, root, signal)
  if (first instanceof Uint8Array) return fromMembers(parts, locator, root, signal, first)
  // Another peer may have acknowledged the pin before this one has applied it.
  await parts.pins.refresh('default', { signal })
  if (await isPinned(parts, root)) return connector
  throw first ?? notHeld(root)
}

/**
 * Whether a root that `heldBlocks` has accepted was put into the cluster by somebody with the right to pin. Anybody can
 * make a CID that contains its content, so such a CID counts only if it is pinned. While the pinset cannot be read, it
 * does not count.
 */
export async function isStored(parts: HeldContentComponents, root: CID, signal: AbortSignal): Promise<boolean> {
  const bytes = inlineBytes(root)
  if (bytes === undefined) return true
  // Health checks ask for the empty CID, and must not wait for a leader.
  if (bytes.length === 0) return false
  using deadline = new Deadline(PINSET_TIMEOUT_MS, signal)
  const ask = async (): Promise<boolean> => {
    if (await isPinned(parts, root)) return true
    await parts.pins.refresh('default', { signal: deadline.signal })
    return await isPinned(parts, root)
  }
  const answer = await Promise.race([ask().catch(() => false), once(deadline.signal, 'abort')])
  signal.throwIfAborted()
  return answer === true
}

/** How often the members are asked for one block of a download, if they do not answer in time. */
const LOCATE_ATTEMPTS = 4

/**
 * Reads each block from this node or another member. It looks at the pinset only when this node lacks a block, and lets
 * the node fetch the remaining blocks if the root turns out to be pinned.
 *
 * @param first - the block of the root, if it was read already
 */
function fromMembers(
  parts: HeldContentComponents,
  locator: BlockLocator,
  root: CID,
  signal: AbortSignal,
  first?: Uint8Array
): Connector {
  const { connector } = parts
  let isRootPinned = false
  /** Once another member has sent a block, `locator` is asked first. It also finds the blocks of this node. */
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
      isRootPinned = await isPinned(parts, root)
    }
    if (isRootPinned) return await connector.getBlock(text, { signal })
    let bytes = sent ?? (await locate(locator, cid, signal))
    // A download that is under way should survive a short stall of the member that has sent its blocks.
    for (let count = 1; prefersMembers && count < LOCATE_ATTEMPTS && codeOf(bytes) === 'ipfs-timeout'; count++)
      bytes = await locate(locator, cid, signal)
    if (bytes instanceof Error) throw bytes
    prefersMembers = true
    return bytes
  }
  const { embedded } = connector
  return embedded === undefined ? { getBlock } : { getBlock, embedded }
}

/** @returns the block, or the error that the request fails with unless its root turns out to be pinned */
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
 * Whether this node has the block of the root. If that block is inside the CID, anybody can have made it, so it counts
 * only if all blocks below it are inside the CID too.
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

async function isPinned({ pins }: HeldContentComponents, root: CID): Promise<boolean> {
  for (const cid of formsOf(root)) if ((await pins.get(cid)) !== undefined) return true
  return false
}

/** Whether the CID contains its block, and those below it. */
function isInCid(cid: CID): boolean {
  const bytes = inlineBytes(cid)
  try {
    return bytes !== undefined && linksOf(cid, bytes).every(isInCid)
  } catch {
    // The links cannot be read.
    return false
  }
}

/** A pin may have the CID in version 0 or 1. The given version comes first, because it is more likely. */
export function* formsOf(cid: CID): Generator<CidString> {
  yield cid.toString()
  const hasVersion0 = cid.code === DAG_PB && cid.multihash.code === SHA2_256 && cid.multihash.size === 32
  if (hasVersion0) yield (cid.version === 0 ? cid.toV1() : cid.toV0()).toString()
}
