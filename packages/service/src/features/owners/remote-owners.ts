/**
 * Owners and their claims on a client, which sends every operation to a server (`answer-owners.ts`). As in
 * `remote-pins.ts`, a read never returns an older state than the client has seen, and a write is applied only once.
 */

import { ApiError, type TrashSelection } from '@quorate/client/api'
import type { OwnedChange, OwnedPin, OwnerClaims, OwnersApi, PinsetChange } from '@quorate/ports'
import { asApiError, type CallPolicy } from '../../client-role/server-link.ts'
import { keepsContent, keptContentError } from '../../cluster/consensus/owner-errors.ts'
import type { RpcResponse } from '../../cluster/rpc/methods.ts'
import { DISCARD_MS, MAX_PINS_AT_ONCE } from '../../cluster/rpc/schemas.ts'
import { OWNERS_ARE_OFF } from '../../state/feature-levels.ts'
import { decodePin, idOfCid, readPinKey } from '../../state/pins/pin-codec.ts'
import { decodeEntry } from '../../state/pins/removed-pin.ts'
import type { ServerCalls } from '../feature.ts'
import { HEARTBEAT_MS } from './answer-owners.ts'
import { ownerMethods as methods } from './calls.ts'

const POLICY: CallPolicy = { ifOff: OWNERS_ARE_OFF }
/**
 * The timeout is long, because a server may have to read a long list or wait for other peers before it sends the first
 * row.
 */
const SLOW: CallPolicy = { ...POLICY, timeoutMs: 120_000 }
const PAGE_ROWS = 256
const PAGE_BYTES = 64 * 1024
/**
 * Limits on the concurrent readers of changes. Each reader occupies one of the 256 calls that a server accepts from a
 * client.
 */
const MAX_READERS = { ofOwner: 16, inAll: 128 } as const

export function remoteOwners(parts: ServerCalls): OwnersApi {
  const { link, seen, pins } = parts
  return {
    /** If the server fails, the list is read from the start at the next server. */
    async *list(call = {}) {
      const all = await link.collect('list the owners', methods.list, { after: seen.index }, call, POLICY)
      for (let from = 0; from < all.length; from += PAGE_ROWS) yield all.slice(from, from + PAGE_ROWS)
    },
    get: (owner, call = {}) =>
      link.call('read an owner', methods.get, () => ({ owner, after: seen.index }), call, POLICY),
    create: async (owner, limits, call) =>
      (await pins.write('create an owner', methods.create, { owner, limits }, { ...call, ...POLICY })).owner,
    set: async (owner, changes, call) =>
      (await pins.write('change an owner', methods.set, { owner, changes }, { ...call, ...POLICY })).owner,
    async remove(owner, { purgeTrash = false, ...call } = {}) {
      // Check the trash here, because a server of an older release would purge it without confirmation.
      if (!purgeTrash) {
        for await (const page of remoteOwnerClaims(parts).trashed(owner, { cids: [] }, call)) {
          const kept = page.find(keepsContent)
          if (kept !== undefined) throw keptContentError(owner, kept.pin.cid, 'trash')
        }
      }
      await pins.write('remove an owner', methods.remove, { owner, purgeTrash }, { ...call, ...POLICY })
    },
    discard: (blocks, call = {}) =>
      link.call('discard blocks', methods.discard, { blocks: [...blocks] }, call, { ...POLICY, timeoutMs: DISCARD_MS })
  }
}

const decodeOwned = (row: RpcResponse<typeof methods.pins>[number]): OwnedPin => ({
  ...row,
  pin: decodePin(row.pin).pin
})

export function remoteOwnerClaims(parts: ServerCalls): OwnerClaims {
  const { link, seen, pins } = parts
  const requestOf = (owner: string, { cids, sinceMs, by }: TrashSelection) => ({
    owner,
    selection: { cids: [...cids], sinceMs, by },
    after: seen.index
  })
  return {
    async get(owner, cid, call = {}) {
      const request = () => ({ owner, cid, after: seen.index })
      const { found } = await link.call('read a pin', methods.pin, request, call, POLICY)
      return found && decodeOwned(found)
    },
    /** If the server fails, the next server continues after the last pin received. */
    async *pages(owner, { after: last, consistency, ...call } = {}) {
      let page: OwnedPin[] = []
      let bytes = 0
      const request = () => ({ owner, last, consistency, after: seen.index })
      for await (const row of link.stream('list the pins', methods.pins, request, call, SLOW)) {
        last = readPinKey(row.pin)
        bytes += row.pin.length + row.error.length
        if (page.push(decodeOwned(row)) < PAGE_ROWS && bytes < PAGE_BYTES) continue
        yield page
        page = []
        bytes = 0
      }
      if (page.length > 0) yield page
    },
    async claim(owner, all, call) {
      const results: (OwnedPin | Error)[] = []
      // Send the batches one after another, because a later request may be about the same CID.
      for (let from = 0; from < all.length; from += MAX_PINS_AT_ONCE) {
        const requests = all.slice(from, from + MAX_PINS_AT_ONCE)
        const answer = await pins.write('pin', methods.claim, { owner, requests }, { ...call, ...POLICY })
        for (const warning of answer.warnings ?? []) call?.warn?.(...warning)
        for (const row of answer.results)
          results.push('code' in row ? asApiError(row.code, row.message) : decodeOwned(row))
      }
      return results
    },
    release: async (owner, cid, { by, ...call } = {}) =>
      decodePin((await pins.write('unpin', methods.release, { owner, cid, by }, { ...call, ...POLICY })).pin).pin,
    async *trashed(owner, selection, { after: last, ...call } = {}) {
      const request = () => ({ ...requestOf(owner, selection), last })
      for await (const row of link.stream('list the removed pins', methods.trashed, request, call, SLOW)) {
        const { pin, removedAtMs, keptUntilMs, by, cidBytes } = decodeEntry(row)
        last = idOfCid(cidBytes)
        yield [{ pin, removedAtMs, keptUntilMs, by }]
      }
    },
    /** If the server fails, the next server restores the remaining pins. */
    async *restore(owner, selection, call = {}) {
      const rows = link.stream('restore pins', methods.restore, () => requestOf(owner, selection), call, SLOW)
      for await (const { index, ...restored } of rows) {
        seen.through(index)
        yield [restored]
      }
    },
    async *purge(owner, selection, call = {}) {
      const rows = link.stream('purge removed pins', methods.purge, () => requestOf(owner, selection), call, SLOW)
      for await (const { index, entry } of rows) {
        seen.through(index)
        const { pin, removedAtMs, keptUntilMs, by } = decodeEntry(entry)
        yield [{ pin, removedAtMs, keptUntilMs, by }]
      }
    },
    changes: remoteChanges(parts)
  }
}

/**
 * Streams the changes of an owner's pins from a server. If the server fails, the next server continues after the last
 * complete group of changes.
 */
function remoteChanges({ link, seen }: ServerCalls): OwnerClaims['changes'] {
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
      const policy = { ...POLICY, timeoutMs: 3 * HEARTBEAT_MS }
      for await (const { index, change } of link.stream(
        'follow the pins',
        methods.changes,
        request,
        { signal },
        policy
      )) {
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

function decodeChange(change: NonNullable<RpcResponse<typeof methods.changes>[number]['change']>): PinsetChange {
  if (change.type === 'restored') return change
  const { pin } = decodePin(change.pin)
  if (change.type === 'unpin') return { type: 'unpin', cid: pin.cid, pin }
  return { type: 'pin', pin, ...(change.before && { before: decodePin(change.before).pin }) }
}
