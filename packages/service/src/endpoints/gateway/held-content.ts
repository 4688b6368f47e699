/** Decides whether the gateway may serve a root. It runs for each request, before any cache of content is used. Called by `gateway.ts`. */

import { ApiError, type CidString } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import { DAG_PB, inlineBytes, linksOf, SHA2_256 } from '@quorate/ipfs/dag'
import type { CID } from 'multiformats/cid'
import type { Pins } from '../../ports.ts'

export interface HeldContentComponents {
  readonly pins: Pick<Pins, 'get' | 'refresh'>
  /** Whether `pins` asks a server, which may be down. @default false */
  readonly asksServer?: () => boolean
  readonly connector: Pick<IpfsConnector, 'getBlock' | 'embedded'>
}

/** Content is held if it is pinned in the cluster, or if its first block is on this node. @throws {ApiError} if it is not */
export async function assertHeld(parts: HeldContentComponents, root: CID, signal: AbortSignal): Promise<void> {
  // The embedded node usually answers this from memory.
  if (inlineBytes(root) === undefined && (await parts.connector.embedded?.hasStored?.(root, { signal }))) return
  const isHeld = parts.asksServer?.()
    ? (await isOnThisNode(parts, root, signal)) || (await isPinned(parts, root))
    : (await isPinned(parts, root)) || (await isOnThisNode(parts, root, signal))
  if (isHeld) return
  // Another peer may have acknowledged the pin before this one has applied it.
  await parts.pins.refresh('default', { signal })
  if (await isPinned(parts, root)) return
  throw new ApiError(
    'content-not-found',
    `the cluster does not hold ${root}. This gateway serves only content that is pinned in the cluster`
  )
}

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
function* formsOf(cid: CID): Generator<CidString> {
  yield cid.toString()
  const hasVersion0 = cid.code === DAG_PB && cid.multihash.code === SHA2_256 && cid.multihash.size === 32
  if (hasVersion0) yield (cid.version === 0 ? cid.toV1() : cid.toV0()).toString()
}
