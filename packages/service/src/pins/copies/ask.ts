/**
 * Asks a member about its copies. The member may be this peer. Uploads, trees, restores, drains, erasures and the
 * status all ask through these functions.
 */

import { type AbortOptions, each } from '@quorate/base'
import type { CidString, ContentState, PeerIdString, PinMode } from '@quorate/client/api'
import type { IpfsConnector, PinRoot } from '@quorate/ipfs'
import type { CopyStatus, PinTracker } from '@quorate/ports'
import type { CallOptions } from '../../cluster/rpc/method.ts'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { askAgain } from '../status/ask-again.ts'
import { FAILED_TIMEOUT_MS, STATUS_TIMEOUT_MS } from '../status/global-status.ts'
import { CHECK_MS, checkContent } from '../trash/check-content.ts'

const CONCURRENT_CIDS = 16

interface Asker {
  readonly id: PeerIdString
  readonly rpc: Pick<PeerRpc, 'call'>
}
export type StatusAsker = Asker & { readonly tracker: Pick<PinTracker, 'status'> }
type NodeAsker<Used extends keyof IpfsConnector> = Asker & { readonly connector: Pick<IpfsConnector, Used> }

/** With `isAwaited`, the member gives the pin priority, and waits briefly for it to complete before it answers. */
export function statusAt(
  { id, rpc, tracker }: StatusAsker,
  peer: PeerIdString,
  cid: CidString,
  call: CallOptions & { readonly isAwaited?: boolean }
): Promise<CopyStatus> {
  const { isAwaited } = call
  return peer === id ? tracker.status(cid, call) : rpc.call(peer, rpcMethods.tracker.status, { cid, isAwaited }, call)
}

/** Returns a function that asks a member for a copy that somebody is waiting for. */
export const awaitedStatus = (asker: StatusAsker, cid: CidString) => (peer: PeerIdString, signal: AbortSignal) =>
  statusAt(asker, peer, cid, { signal, isAwaited: true, timeoutMs: STATUS_TIMEOUT_MS })

/**
 * Returns a function that asks for a report. It allows for a member that is starting, but hardly waits for a failed
 * one.
 */
export function reportedStatus(asker: StatusAsker, peer: PeerIdString, hasFailed: boolean, call: AbortOptions) {
  const timeoutMs = hasFailed ? FAILED_TIMEOUT_MS : STATUS_TIMEOUT_MS
  const ask = (cid: CidString) => statusAt(asker, peer, cid, { ...call, timeoutMs })
  return peer === asker.id ? ask : (cid: CidString) => askAgain(() => ask(cid), timeoutMs, call)
}

/**
 * Returns whether the member's IPFS node has a complete pin of each root. There may be up to `MAX_CIDS`. With `retry`,
 * another member calls `retryHere` for the pins that it lacks.
 */
export async function pinnedAt(
  { id, rpc, connector }: NodeAsker<'embedded' | 'pinLsCid'>,
  peer: PeerIdString,
  roots: readonly PinRoot[],
  { retry = false, ...call }: CallOptions & { readonly retry?: boolean }
): Promise<readonly boolean[]> {
  const cids = roots.map(({ cid }) => cid)
  const letters = await (peer === id
    ? pinLetters(connector, cids, call)
    : rpc.call(peer, rpcMethods.ipfs.pinned, { cids, retry }, call))
  return roots.map(({ mode }, at) => letters[at] === 'r' || letters[at] === mode[0])
}

/** Returns one character for each CID: `r` for a recursive pin, `d` for a direct pin, and `-` for none. */
export async function pinLetters(
  connector: Pick<IpfsConnector, 'embedded' | 'pinLsCid'>,
  cids: readonly CidString[],
  call: AbortOptions
): Promise<string> {
  const modes: (PinMode | undefined)[] = [...((await connector.embedded?.pinLsMany(cids, call)) ?? [])]
  if (connector.embedded === undefined)
    await each(cids.entries(), CONCURRENT_CIDS, async ([at, cid]) => {
      modes[at] = await connector.pinLsCid(cid, call)
    })
  return modes.map((mode) => mode?.[0] ?? '-').join('')
}

/** Makes this peer retry pins at once. A pin that it has not learned of yet needs no retry, so errors are ignored. */
export const retryHere = (tracker: Pick<PinTracker, 'recover'>, cids: readonly CidString[], call: AbortOptions) =>
  each(
    cids,
    CONCURRENT_CIDS,
    async (cid) => void (await tracker.recover(cid, call).catch(() => call.signal?.throwIfAborted()))
  )

/** Returns whether the member has all blocks of each root, pinned or not. */
export async function contentAt(
  { id, rpc, connector }: Asker & { readonly connector: Parameters<typeof checkContent>[0] },
  peer: PeerIdString,
  pins: readonly PinRoot[],
  call: AbortOptions
): Promise<readonly ContentState[]> {
  const roots = pins.map(({ cid, mode }) => ({ cid, mode }))
  if (peer === id) return await checkContent(connector, roots, call)
  return (await rpc.call(peer, rpcMethods.ipfs.checkContent, { roots }, { ...call, timeoutMs: 2 * CHECK_MS })).states
}

/** Returns the size of each pin, or undefined for a pin that the member has not measured. */
export async function sizesAt(
  { id, rpc, connector }: NodeAsker<'sizes'>,
  peer: PeerIdString,
  pins: readonly PinRoot[],
  call: AbortOptions
): Promise<readonly (number | undefined)[]> {
  if (peer === id) return (await connector.sizes?.get(pins, call)) ?? pins.map(() => undefined)
  const { bytes } = await rpc.call(peer, rpcMethods.ipfs.sizes, { pins: [...pins] }, call)
  if (bytes.length !== pins.length) throw new Error(`it has sent ${bytes.length} sizes for ${pins.length} pins`)
  return bytes.map((size) => size ?? undefined)
}
