/**
 * Builds the restricted components that the proxy's commands use for a *limited token*, which is an owner's token or a
 * token that is restricted to certain IPNS names. Used by `ipfs-proxy.ts`.
 */

import { type AbortOptions, Backoff, forwardTo } from '@quorate/base'
import { type CidString, type Pin, PinNotFoundError, parseContentPath } from '@quorate/client/api'
import { BlockLocator } from '@quorate/gateway'
import { peerFor, type Sender } from '@quorate/http'
import { type IpfsConnector, IpfsRequestError } from '@quorate/ipfs'
import { localBlock, parseCid, resolvePath } from '@quorate/ipfs/dag'
import type { ClusterPeer, Names, OwnerClaims, OwnNames, PinsApi } from '@quorate/ports'
import type { CommandParts } from './commands.ts'
import { FIRST_PAUSE_MS, LONGEST_PAUSE_MS } from './pin-waiting.ts'
import { absentBlock } from './reading.ts'

interface Parts extends CommandParts {
  readonly hasKubo: boolean
  readonly names?: Names
  readonly ownNames?: OwnNames
}

export const isLimited = (sender: Sender | undefined): sender is Sender =>
  sender?.owner !== undefined || sender?.names !== undefined

/** Returns a function that builds the restricted version of `parts` for a sender with a limited token. */
export function limitedParts<All extends Parts>(parts: All, stopping: AbortSignal): (sender: Sender) => All {
  const { peer } = parts
  const connector = fromMembers(parts, new BlockLocator(peer.blocks, stopping), stopping)
  return (sender) => {
    const { owner } = sender
    if (owner === undefined) return parts.hasKubo ? { ...parts, connector, hasKubo: false } : parts
    const view = peerFor(peer, sender)
    return {
      ...parts,
      connector: parts.hasKubo ? connector : forwardTo(() => connector, { resolve: view.content.owned!.resolve }),
      hasKubo: false,
      ownNames: parts.ownNames && view.names,
      peer: forwardTo<ClusterPeer>(() => view, {
        pins: asInKubo(view.pins, peer.ownerClaims, owner),
        // Block reads are not restricted to the owner's pins. Anybody who knows a CID may read it.
        blocks: peer.blocks
      }),
      owned: (cid: CidString, signal: AbortSignal) => peer.ownerClaims.get(owner, cid, { signal })
    }
  }
}

/**
 * Returns a connector whose `getBlock` reads only blocks that members already have, and stores nothing. An IPFS node
 * keeps every block that it fetches, and no quota would cover those blocks.
 */
function fromMembers(
  { connector, names, hasKubo }: Parts,
  locator: BlockLocator,
  stopping: AbortSignal
): IpfsConnector {
  async function getBlock(
    cid: CidString,
    { signal = stopping, ...options }: Parameters<IpfsConnector['getBlock']>[1] = {}
  ): Promise<Uint8Array> {
    const bytes =
      (await localBlock(connector, cid, { ...options, signal })) ?? (await locator.get(parseCid(cid), signal))
    if (bytes === undefined) throw absentBlock(cid)
    return bytes
  }
  async function resolve(path: string, { signal = stopping }: AbortOptions = {}): Promise<CidString> {
    const { namespace, root, segments } = parseContentPath(path)
    const start = namespace === 'ipns' ? await names?.resolve(root, { signal, isFresh: true }) : { root, segments: [] }
    if (start === undefined) throw new IpfsRequestError(`cannot resolve the name in ${path}`, 'unsupported')
    const whole = [start.root, ...start.segments, ...segments].join('/')
    const along = { namespace: 'ipfs', root: start.root, segments: [...start.segments, ...segments] } as const
    return String(await resolvePath(whole, (cid) => getBlock(String(cid), { signal, along }), signal))
  }
  // Replace `resolve` only for Kubo. The embedded node may fetch the few blocks along a path, and for an owner those
  // blocks are charged to the quota.
  return forwardTo(() => connector, { getBlock, ...(hasKubo && { resolve }) })
}

/**
 * Adapts an owner's pin API to what Kubo's clients expect, which is that an acknowledged or listed pin is complete. An
 * owner's pin is pending until its content has been fetched and measured. Pin calls therefore wait for that, and lists
 * omit pins that are pending or have failed.
 */
function asInKubo(pins: PinsApi, claims: OwnerClaims, owner: string): PinsApi {
  async function measured({ cid }: Pin, call: AbortOptions = {}): Promise<Pin> {
    const backoff = new Backoff(FIRST_PAUSE_MS, LONGEST_PAUSE_MS)
    for (;;) {
      call.signal?.throwIfAborted()
      const found = await claims.get(owner, cid, call)
      if (found === undefined) throw new IpfsRequestError(`pin: ${cid} was removed before it was fetched`, 'not-found')
      if (found.state === 'pinned') return found.pin
      if (found.state === 'failed')
        throw new IpfsRequestError(
          `pin: ${cid} has failed: ${found.error}. Pin it again, or end the request with pin/rm`
        )
      await backoff.wait(call.signal)
    }
  }
  return forwardTo(() => pins, {
    pin: async (cid, options, call) => await measured(await pins.pin(cid, options, call), call),
    pinPath: async (path, options, call) => await measured(await pins.pinPath(path, options, call), call),
    async allocation(cid, consistency, call) {
      const found = await pins.allocation(cid, consistency, call)
      if ((await claims.get(owner, cid, call))?.state !== 'pinned') throw new PinNotFoundError()
      return found
    },
    async *allocations(consistency, call) {
      for await (const page of claims.pages(owner, { ...call, consistency }))
        for (const { pin, state } of page) if (state === 'pinned') yield pin
    }
  })
}
