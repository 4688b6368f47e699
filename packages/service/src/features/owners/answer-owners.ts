/**
 * Answers the calls with which clients read and change owners and their claims. `remote-owners.ts` is the client's
 * side.
 */

import { errorCode, pause } from '@quorate/base'
import type { OwnerChanges } from '@quorate/client/api'
import type { OwnedChange, OwnedPin, OwnerClaims, OwnersApi } from '@quorate/ports'
import type { SessionStamp } from '@quorate/raft'
import { encoded } from '../../client-role/answer-trash.ts'
import { type ClientChecks, collectWarnings } from '../../client-role/client-checks.ts'
import type { RpcResponse } from '../../cluster/rpc/methods.ts'
import type { PeerRpc } from '../../cluster/rpc/peer-rpc.ts'
import { encodePin } from '../../state/pins/pin-codec.ts'
import { encodeEntry } from '../../state/pins/removed-pin.ts'
import { ownerMethods as methods } from './calls.ts'

/**
 * How often an idle stream of changes sends a row. A client treats a much longer silence as a failure of the server.
 */
export const HEARTBEAT_MS = 2_000

const encodeOwned = ({ pin, state, bytes, error }: OwnedPin) => ({ pin: encodePin(pin), state, bytes, error })
const writeOf = (signal: AbortSignal, stamp: SessionStamp) => ({ signal, stamp })

/** Registers the handlers. The writing methods of `owners` and `claims` must accept the `stamp` of `WriteOptions`. */
export function answerOwners(rpc: PeerRpc, owners: OwnersApi, claims: OwnerClaims, checks: ClientChecks): void {
  const { caughtUp, handle, handleStream, withIndex } = checks

  handleStream(methods.list, async function* (_request, { signal }) {
    for await (const page of owners.list({ signal })) yield* page
  })
  handle(methods.get, ({ owner }, { signal }) => owners.get(owner, { signal }))
  handle(methods.create, async ({ owner, limits, stamp }, { signal }) =>
    withIndex({ owner: await owners.create(owner, limits, writeOf(signal, stamp)) })
  )
  handle(methods.set, async ({ owner, changes, stamp }, { signal }) =>
    withIndex({ owner: await owners.set(owner, changes as OwnerChanges, writeOf(signal, stamp)) })
  )
  handle(methods.remove, async ({ owner, purgeTrash = false, stamp }, { signal }) => {
    await owners.remove(owner, { ...writeOf(signal, stamp), purgeTrash })
    return withIndex({})
  })
  rpc.handle(methods.discard, ({ blocks }, { signal }) => owners.discard(blocks, { signal }))

  handle(methods.pin, async ({ owner, cid }, { signal }) => {
    const found = await claims.get(owner, cid, { signal })
    return { found: found && encodeOwned(found) }
  })
  handleStream(methods.pins, async function* ({ owner, last, consistency }, { signal }) {
    for await (const page of claims.pages(owner, { signal, after: last, ...(consistency && { consistency }) }))
      yield* page.map(encodeOwned)
  })
  handle(methods.claim, async ({ owner, requests, stamp }, { signal }) => {
    const { warnings, warn } = collectWarnings()
    const results = (await claims.claim(owner, requests, { ...writeOf(signal, stamp), warn })).map((result) =>
      result instanceof Error ? { code: String(errorCode(result) ?? ''), message: result.message } : encodeOwned(result)
    )
    return withIndex({ results, warnings })
  })
  handle(methods.release, async ({ owner, cid, by, stamp }, { signal }) =>
    withIndex({ pin: encodePin(await claims.release(owner, cid, { ...writeOf(signal, stamp), by })) })
  )

  handleStream(methods.trashed, ({ owner, selection, last }, { signal }) =>
    encoded(claims.trashed(owner, selection, { signal, after: last }))
  )
  handleStream(methods.restore, async function* ({ owner, selection }, { signal }) {
    for await (const page of claims.restore(owner, selection, { signal })) yield* page.map(withIndex)
  })
  handleStream(methods.purge, async function* ({ owner, selection }, { signal }) {
    for await (const page of claims.purge(owner, selection, { signal }))
      for (const entry of page) yield withIndex({ entry: encodeEntry(entry, encodePin(entry.pin)) })
  })

  rpc.handleStream(
    methods.changes,
    async function* ({ owner, after }, { signal }) {
      // Do not wait for `after`: it may come from a caller that reads events, and belong to another cluster. In that
      // case `changes` begins with a `restored` event.
      await caughtUp(0, signal)
      yield* rowsOf((ended) => claims.changes(owner, after, ended), after, signal)
    },
    0
  )
}

type ChangeRow = RpcResponse<typeof methods.changes>[number]

async function* rowsOf(
  open: (signal: AbortSignal) => AsyncIterable<readonly OwnedChange[]>,
  after: number,
  signal: AbortSignal
): AsyncGenerator<ChangeRow> {
  const ended = new AbortController()
  const groups = open(AbortSignal.any([signal, ended.signal]))[Symbol.asyncIterator]()
  let index = after
  try {
    for (;;) {
      const arrived = new AbortController()
      const next = groups.next()
      const wake = (): void => arrived.abort()
      next.then(wake, wake)
      do yield { index }
      while (await pause(HEARTBEAT_MS, arrived.signal))
      const { done, value } = await next
      if (done === true) return
      for (const owned of value) yield { index: owned.index, change: encodeChange(owned) }
      index = value.at(-1)?.index ?? index
    }
  } finally {
    ended.abort()
    await groups.return?.()
  }
}

function encodeChange({ change }: OwnedChange): ChangeRow['change'] {
  if (change.type === 'restored') return change
  const pin = encodePin(change.pin)
  return change.type === 'unpin'
    ? { type: 'unpin', pin }
    : { type: 'pin', pin, before: change.before && encodePin(change.before) }
}
