/**
 * Wraps the operations on owners and their claims before the HTTP APIs get them. The wrapper refuses writes on a peer
 * that must not change the cluster, and makes long lists reserve memory first.
 */

import type { Pin } from '@quorate/client/api'
import type { ClusterPeer, PageOptions } from '@quorate/ports'
import { memoryBySignal, reserveMemory } from '@quorate/rules'
import { guardWrites } from '../../api/operations/guard-writes.ts'
import { cidToBytes, idOfCid } from '../../state/pins/pin-codec.ts'
import { approximateBytes } from '../../state/pins/recent-list.ts'

const SHORT_LIST_BYTES = 128 * 1024

const bytesOf = ({ name, metadata, origins }: Pin): number => 400 + approximateBytes([name, metadata, origins])

/**
 * Yields the pages of a list, and reserves memory once the list grows beyond `SHORT_LIST_BYTES`. While it waits for the
 * reservation, it closes the underlying list and reopens it afterwards. An open list would keep its pages in memory,
 * and on a client it would occupy one of the limited calls that a server accepts.
 */
async function* budgeted<T extends { readonly pin: Pin }>(
  open: (call: PageOptions) => AsyncIterable<readonly T[]>,
  call: PageOptions = {}
): AsyncGenerator<readonly T[]> {
  const memory = call.signal && memoryBySignal.get(call.signal)
  // Another list of this owner needed a reservation, so this list is probably long too. Reserve at once, because a
  // hundred lists that each read and drop a first page would produce a lot of garbage.
  if (memory?.isReservedBeside('list') === true) await reserveMemory('list', call.signal)
  let [bytes, rest] = [0, call]
  for (;;) {
    let waiting: Promise<void> | undefined
    for await (const page of open(rest)) {
      for (let at = 0; at < page.length && bytes <= SHORT_LIST_BYTES; at++) bytes += bytesOf(page[at]!.pin)
      waiting = bytes > SHORT_LIST_BYTES ? reserveMemory('list', call.signal) : undefined
      waiting?.catch(() => undefined)
      if (waiting !== undefined) break
      yield page
      await memory?.giveWay(call.signal!)
      if (bytes <= SHORT_LIST_BYTES && page.length > 0)
        rest = { ...call, after: idOfCid(cidToBytes(page.at(-1)!.pin.cid)) }
    }
    if (waiting === undefined) return
    await waiting
  }
}

type OwnerParts = Pick<ClusterPeer, 'owners' | 'ownerClaims'>

export function guardOwners({ owners, ownerClaims: claims }: OwnerParts, refuseIfReadOnly: () => void): OwnerParts {
  return {
    owners: guardWrites(owners, refuseIfReadOnly, {
      reads: ['list', 'get'],
      writes: ['create', 'set', 'remove', 'discard']
    }),
    ownerClaims: {
      ...guardWrites(claims, refuseIfReadOnly, {
        reads: ['get', 'changes'],
        writes: ['claim', 'release'],
        streamedWrites: ['restore', 'purge']
      }),
      pages: (owner, call) => budgeted((rest) => claims.pages(owner, { ...call, ...rest }), call),
      async *trashed(owner, selection, call) {
        const open = (rest: PageOptions = {}) => claims.trashed(owner, selection, rest)
        // Entries that are selected by CID are not sorted, so their list cannot be closed and resumed.
        if (selection.cids.length > 1) await reserveMemory('list', call?.signal)
        yield* selection.cids.length > 0 ? open(call) : budgeted(open, call)
      }
    }
  }
}
