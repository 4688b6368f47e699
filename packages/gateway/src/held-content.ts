/** Decides whether the gateway may serve a root. It runs for each request, before any cache of content is used. Called by `gateway.ts`. */

import { once } from 'node:events'
import { Deadline } from '@quorate/base'
import { ApiError, type CidString } from '@quorate/client/api'
import { codeOf } from '@quorate/http'
import type { IpfsConnector } from '@quorate/ipfs'
import { DAG_PB, inlineBytes, linksOf, SHA2_256 } from '@quorate/ipfs/dag'
import type { Pins } from '@quorate/ports'
import { CID } from 'multiformats/cid'
import type { NearBlocks } from './near-blocks.ts'

/** Content inside its CID needs no server, so it waits only this long to learn whether it is pinned. */
const PINSET_TIMEOUT_MS = 2000

export interface HeldContentComponents {
  readonly pins: Pick<Pins, 'get' | 'refresh'>
  /** Whether `pins` asks a server, which may be down. @default false */
  readonly asksServer?: () => boolean
  readonly connector: Pick<IpfsConnector, 'getBlock' | 'embedded'>
}

type BlockSource = HeldContentComponents['connector']

/**
 * Returns the source of the blocks below a root. Only for a pin may they come from outside of the cluster.
 *
 * @param near - finds the blocks that only other members have
 * @throws {ApiError} if the root is neither pinned nor on a member
 */
export async function heldBlocks(
  parts: HeldContentComponents,
  near: NearBlocks,
  root: CID,
  signal: AbortSignal
): Promise<BlockSource> {
  const { connector } = parts
  const isInline = inlineBytes(root) !== undefined
  // The embedded node usually answers this from memory.
  if (!isInline && (await connector.embedded?.hasStored?.(root, { signal })))
    return fromMembers(parts, near, root, signal)
  const asksServer = parts.asksServer?.() === true
  if (!asksServer && (await isPinned(parts, root))) return connector
  if (await isOnThisNode(parts, root, signal)) return fromMembers(parts, near, root, signal)
  if (asksServer && (await isPinned(parts, root))) return connector
  const first = isInline ? undefined : await search(near, root, signal)
  if (first instanceof Uint8Array) return fromMembers(parts, near, root, signal, first)
  // Another peer may have acknowledged the pin before this one has applied it.
  await parts.pins.refresh('default', { signal })
  if (await isPinned(parts, root)) return connector
  throw first ?? notHeld(root)
}

/**
 * Whether somebody with the right to pin has put a root of `heldBlocks` into the cluster. Anybody can make a CID that contains its content, so such a
 * CID counts only if it is pinned. It does not count while the pinset cannot be read.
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
const SEARCHES = 4

/** Looks at the pinset only when this node lacks a block. @param first - the block of the root, if it was read already */
function fromMembers(
  parts: HeldContentComponents,
  near: NearBlocks,
  root: CID,
  signal: AbortSignal,
  first?: Uint8Array
): BlockSource {
  const { connector } = parts
  let isRootPinned = false
  /** Once another member has sent a block, `near` is asked first. It also finds the blocks of this node. */
  let isNear = first !== undefined
  const getBlock = async (text: CidString): Promise<Uint8Array> => {
    const cid = CID.parse(text)
    if (first !== undefined && cid.equals(root)) return first
    const sent = isNear && !isRootPinned ? await search(near, cid, signal) : undefined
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
    let bytes = sent ?? (await search(near, cid, signal))
    // A download that is under way should survive a short stall of the member that has sent its blocks.
    for (let count = 1; isNear && count < SEARCHES && codeOf(bytes) === 'ipfs-timeout'; count++)
      bytes = await search(near, cid, signal)
    if (bytes instanceof Error) throw bytes
    isNear = true
    return bytes
  }
  const { embedded } = connector
  return embedded === undefined ? { getBlock } : { getBlock, embedded }
}

/** @returns the block, or the error for the case that its root is not a pin either */
async function search(near: NearBlocks, cid: CID, signal: AbortSignal): Promise<Uint8Array | Error> {
  try {
    return (await near.get(cid, signal)) ?? notHeld(cid)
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

/** Whether the first block is here. If it is in the CID, anybody can have made it, so all of the content has to be there. */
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
