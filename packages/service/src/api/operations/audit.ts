/** Implements `AuditApi`, by asking the members that hold pins. It also answers the same calls from other members. */

import { type AbortOptions, errorMessage, slicesOf } from '@quorate/base'
import { BadRequestError, type CidString, type PeerIdString, parseCid } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import type { AuditApi, Members, Pins, PinTracker, TrashApi } from '@quorate/ports'
import { clusterClock } from '@quorate/rules'
import { rpcMethods } from '../../cluster/rpc/methods.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { MAX_ROOTS } from '../../cluster/rpc/schemas.ts'
import { pinnedAt } from '../../pins/copies/ask.ts'
import { holdersIn } from '../../pins/holders.ts'

/** A storing member is not trusted, and could otherwise send a list without an end. */
const MAX_STORING_ROWS = 100_000

export interface AuditComponents {
  readonly members: Members
  readonly pins: Pick<Pins, 'refresh' | 'get'>
  readonly tracker: Pick<PinTracker, 'unexplained' | 'releaseUnexplained'>
  readonly connector: IpfsConnector
  readonly rpc: PeerRpc
  readonly trash: Pick<TrashApi, 'list'>
}

export function auditOperations(parts: AuditComponents, id: PeerIdString, refuseIfReadOnly: () => void): AuditApi {
  const { members, tracker, connector, rpc, trash } = parts

  async function* listHere(call: AbortOptions) {
    for await (const roots of tracker.unexplained(call)) {
      const sizes = roots.length === 0 ? [] : await connector.sizes?.get(roots, call)
      const arePublic = await connector.embedded?.privacy?.arePublic(
        roots.map(({ cid }) => cid),
        call
      )
      yield roots.map((root, at) => ({
        ...root,
        bytes: sizes?.[at] ?? 0,
        ...(arePublic?.[at] === false && { private: true })
      }))
    }
  }
  const releaseHere = async (cids: readonly CidString[], call: AbortOptions): Promise<CidString[]> => {
    await parts.pins.refresh('linearizable', call)
    return (await tracker.releaseUnexplained(cids, call)).map(({ cid }) => cid)
  }
  rpc.handleStream(rpcMethods.tracker.unexplained, (_request, { signal }) => listHere({ signal }))
  rpc.handle(rpcMethods.tracker.release, ({ cids }, { signal }) => releaseHere(cids, { signal }))

  return {
    async *unexplained(call = {}) {
      for (const { id: peer, peername, status, storing } of holdersIn(members)) {
        try {
          if (status !== 'alive') throw new Error('it is not running')
          const pages = peer === id ? listHere(call) : rpc.stream(peer, rpcMethods.tracker.unexplained, null, call)
          let count = 0
          for await (const page of pages) {
            count += Math.max(1, page.length)
            if (storing !== undefined && count > MAX_STORING_ROWS)
              throw new Error(`it lists more than ${MAX_STORING_ROWS} pins. Adopt or release these, and ask again`)
            // Adopting changes a pin, so a storing member must not be able to name one that the cluster has.
            for (const pin of page)
              if (storing === undefined || (await parts.pins.get(parseCid(pin.cid))) === undefined)
                yield { peer, peername, pin, error: '' }
          }
        } catch (error) {
          call.signal?.throwIfAborted()
          yield { peer, peername, error: errorMessage(error) }
        }
      }
    },

    async release(peer, cids, call = {}) {
      refuseIfReadOnly()
      if (!holdersIn(members).some((one) => one.id === peer))
        throw new BadRequestError(`${peer} is no member that holds pins`)
      const request = { cids: [...cids] }
      return await (peer === id ? releaseHere(cids, call) : rpc.call(peer, rpcMethods.tracker.release, request, call))
    },

    async *lackingRetained(call = {}) {
      // The copies of storing members are not relied on.
      const alive = holdersIn(members).filter(({ status, storing }) => status === 'alive' && storing === undefined)
      for await (const page of trash.list({ cids: [], all: true }, call)) {
        const kept = page.filter(
          ({ pin, keptUntilMs = 0 }) => pin.type === 'pin' && !clusterClock.hasPassed(keptUntilMs)
        )
        for (const entries of slicesOf(kept, MAX_ROOTS)) {
          const roots = entries.map(({ pin }) => pin)
          const answers = await Promise.all(alive.map((peer) => pinnedAt({ ...parts, id }, peer.id, roots, call)))
          // A peer that joins later gets no retained content, so a pin for all peers needs only a second copy.
          const leastOf = (factor: number): number => (factor > 0 ? factor : Math.min(2, alive.length))
          yield entries.filter(
            ({ pin }, at) => answers.filter((has) => has[at]).length < leastOf(pin.replicationFactorMin)
          )
        }
      }
    }
  }
}
