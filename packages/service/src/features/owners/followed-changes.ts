/** Streams the changes of an owner's pins from a server to a client. */

import { ApiError } from '@quorate/client/api'
import type { OwnedChange, OwnerClaims, PinsetChange } from '@quorate/ports'
import type { ClientChecks } from '../../client-role/client-checks.ts'
import type { RpcResponse } from '../../cluster/rpc/methods.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { decodePin, encodePin } from '../../state/pins/pin-codec.ts'
import type { ServerCalls } from '../feature.ts'
import { Arrivals } from './arrivals.ts'
import { ownerMethods as methods } from './calls.ts'

/**
 * How often an idle stream of changes sends a row. A client treats a much longer silence as a failure of the server.
 */
const HEARTBEAT_MS = 2_000

/**
 * Limits on the concurrent readers of changes. Each reader occupies one of the 256 calls that a server accepts from a
 * client.
 */
const MAX_READERS = { ofOwner: 16, inAll: 128 } as const

export function answerChanges(rpc: PeerRpc, claims: OwnerClaims, { caughtUp }: ClientChecks): void {
  rpc.handleStream(
    methods.changes,
    async function* ({ owner, after }, { signal }) {
      // Do not wait for `after`: it may come from a caller that reads events, and belong to another cluster. In that
      // case `changes` begins with a `restored` event.
      await caughtUp(0, signal)
      using groups = new Arrivals((ended) => claims.changes(owner, after, ended), signal)
      for (let index = after; !signal.aborted; ) {
        const group = await groups.next(HEARTBEAT_MS)
        if (group === undefined) return
        for (const owned of group) yield { index: owned.index, change: encodeChange(owned) }
        index = group.at(-1)?.index ?? index
        yield { index }
      }
    },
    0
  )
}

type ChangeRow = RpcResponse<typeof methods.changes>[number]

function encodeChange({ change }: OwnedChange): ChangeRow['change'] {
  if (change.type === 'restored') return change
  const pin = encodePin(change.pin)
  return change.type === 'unpin'
    ? { type: 'unpin', pin }
    : { type: 'pin', pin, before: change.before && encodePin(change.before) }
}

/**
 * Streams the changes of an owner's pins from a server. If the server fails, the next server continues after the last
 * complete group of changes.
 */
export function remoteChanges({ link, seen }: ServerCalls): OwnerClaims['changes'] {
  const readers: string[] = []
  async function* read(owner: string, after: number, signal: AbortSignal): AsyncGenerator<readonly OwnedChange[]> {
    if (readers.length >= MAX_READERS.inAll || readers.filter((name) => name === owner).length >= MAX_READERS.ofOwner)
      throw new ApiError('too-many-streams', 'this peer has too many readers of the events of owners. Ask a server')
    readers.push(owner)
    let group: OwnedChange[] = []
    let hasBegun = false
    const request = () => {
      group = []
      return { owner, after }
    }
    try {
      const policy = { timeoutMs: 3 * HEARTBEAT_MS }
      const rows = link.stream('follow the pins', methods.changes, request, { signal }, policy)
      for await (const { index, change } of rows) {
        if (change !== undefined) group.push({ index, change: decodeChange(change) })
        else if (group.length > 0 || !hasBegun) {
          hasBegun = true
          after = index
          yield group.splice(0)
        }
      }
    } catch (error) {
      if (!signal.aborted) throw error
    } finally {
      readers.splice(readers.indexOf(owner), 1)
    }
  }
  return (owner, after, signal) => read(owner, after ?? seen.index, signal)
}

function decodeChange(change: NonNullable<ChangeRow['change']>): PinsetChange {
  if (change.type === 'restored') return change
  const { pin } = decodePin(change.pin)
  if (change.type === 'unpin') return { type: 'unpin', cid: pin.cid, pin }
  return { type: 'pin', pin, ...(change.before && { before: decodePin(change.before).pin }) }
}
