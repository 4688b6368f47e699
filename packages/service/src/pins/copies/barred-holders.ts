/**
 * What happens before a member that gets no private content fetches a pin (decision 0108). It must not ask anybody for
 * a private pin. And it can get the blocks of a public pin only once some node has labelled them as public, which no
 * node does by itself if all holders of the pin are such members. Used by `agent/shared/holder.ts`.
 */

import { type AbortOptions, Deadline, untilAborted } from '@quorate/base'
import { ApiError, type CidString, isPrivate, isWithheld, type PeerIdString, type Pin } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import { inlineBytes, NodeSet, parseCid, walkDag } from '@quorate/ipfs/dag'
import type { Members, Pins } from '@quorate/ports'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { isTreeUpload, lineageOf } from '../../state/pins/marks.ts'
import { barredIn, holdersIn, holdersOf, PRIVATE_REMEDY, WHY_NO_PRIVATE } from '../holders.ts'
import { covers } from '../tracker/decide.ts'
import type { BeforeFetch } from '../tracker/run.ts'

/** How long a pin waits for the other members. They continue afterwards, and the pin finds the blocks by itself. */
const PUBLISH_WAIT_MS = 3000
const MAX_PUBLISHING = 16

export interface BeforeFetchComponents {
  readonly id: PeerIdString
  readonly members: Members
  readonly rpc: Pick<PeerRpc, 'call'>
  readonly connector: Pick<IpfsConnector, 'kubo' | 'pinLsCid'>
  /** Whether this peer has a complete version of some tree. */
  readonly hasTrees: () => boolean
}

export function createBeforeFetch({ id, members, rpc, connector, hasTrees }: BeforeFetchComponents): BeforeFetch {
  const hasOnlyBarred = (pin: Pin): boolean => holdersOf(pin, members).every((peer) => barredIn(members).has(peer))

  async function refusePrivate(pin: Pin, why: string, signal: AbortSignal): Promise<void> {
    if (covers((await connector.pinLsCid(pin.cid, { signal })) ?? 'absent', pin)) return
    // A tree that only Kubos hold gets a new version only through a removal, which must always work.
    if (lineageOf(pin) !== undefined && !isTreeUpload(pin) && hasTrees() && hasOnlyBarred(pin)) return
    throw new Error(`this peer gets no private content, because ${why}. ${PRIVATE_REMEDY}`)
  }

  async function askToPublish(cid: CidString, signal: AbortSignal): Promise<void> {
    using deadline = new Deadline(PUBLISH_WAIT_MS, signal)
    const asked = holdersIn(members).filter((one) => one.status === 'alive' && !one.noPrivate && !one.storing)
    const call = { signal: deadline.signal }
    await Promise.allSettled(asked.map((one) => rpc.call(one.id, rpcMethods.ipfs.publish, { cid }, call)))
  }

  return (pin, signal) => {
    // A client may get a private pin before its server has heard that it uses Kubo.
    const reason = barredIn(members).get(id) ?? (connector.kubo && pin.private === true ? 'kubo' : undefined)
    if (reason === undefined) return undefined
    if (isPrivate(pin)) return refusePrivate(pin, WHY_NO_PRIVATE[reason], signal)
    return hasOnlyBarred(pin) ? askToPublish(pin.cid, signal) : undefined
  }
}

export interface PublishComponents {
  readonly rpc: Pick<PeerRpc, 'handle'>
  readonly pins: Pick<Pins, 'get' | 'refresh'>
  readonly connector: Pick<IpfsConnector, 'embedded' | 'getBlock' | 'putBlocks'>
}

/** Answers `Ipfs.publish`. The labels last until the next garbage collection, and the holder asks at each attempt. */
export function answerPublish({ rpc, pins, connector }: PublishComponents): void {
  const running = new Map<CidString, Promise<void>>()

  /** It ends at the latest when the IPFS node stops, because every read then fails. */
  async function publish({ cid: root, mode }: Pin): Promise<void> {
    const { signal } = new AbortController()
    const read = async (cid: ReturnType<typeof parseCid>): Promise<Uint8Array> =>
      inlineBytes(cid) ?? (await connector.getBlock(cid.toString(), { signal, isLocal: true }))
    const label = async (cid: CidString, bytes: Uint8Array): Promise<void> => {
      const blocks = ReadableStream.from([{ cid, bytes, isTransferable: false }])
      ;(await connector.putBlocks(blocks, { signal, isPublic: true })).release()
    }
    const first = parseCid(root)
    const visit = async (cid: typeof first): Promise<Uint8Array> => {
      const bytes = await read(cid)
      if (!cid.equals(first) && inlineBytes(cid) === undefined) await label(cid.toString(), bytes)
      return bytes
    }
    if (mode === 'recursive') await walkDag({ root: first, seen: new NodeSet(), visit, reread: read, signal })
    // The root comes last, so that a walk that was interrupted is repeated.
    await label(root, await read(first))
  }

  const isPrivateHere = async (cid: CidString, call: AbortOptions): Promise<boolean> =>
    (await connector.embedded?.privacy?.visibilityOf([cid], call))?.[0] === 'private'

  rpc.handle(rpcMethods.ipfs.publish, async ({ cid }, { signal }) => {
    // The answer is the same for every CID that is not pinned publicly, so that it reveals nothing.
    if (!(await isPrivateHere(cid, { signal }))) return
    await pins.refresh('linearizable', { signal })
    const pin = await pins.get(cid)
    if (pin === undefined || isWithheld(pin)) return
    if (!running.has(cid) && running.size >= MAX_PUBLISHING)
      throw new ApiError('too-many-streams', `this peer is publishing ${MAX_PUBLISHING} pins. Try again later`)
    const publishing = running.getOrInsertComputed(cid, () => publish(pin).finally(() => running.delete(cid)))
    publishing.catch(() => undefined)
    await untilAborted(publishing, signal)
  })
}
