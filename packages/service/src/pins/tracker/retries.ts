/** Queues failed operations and missing pins again on request, without the retry delay. Used by `tracker.ts`. */

import type { AbortOptions } from '@quorate/base'
import { type CidString, type PinInfo, PinNotFoundError } from '@quorate/client/api'
import { concerns, covers } from './decide.ts'
import type { Inbox } from './inbox.ts'
import { queuedOperation } from './operation.ts'
import { type Entry, idOf, type Update } from './operation-store.ts'
import type { TrackerParts } from './parts.ts'
import { selfOf } from './parts.ts'
import type { Runner } from './runner.ts'
import type { StatusReader } from './status.ts'

export interface RetryParts extends TrackerParts<'peerId' | 'pinset' | 'connector' | 'store' | 'record' | 'clock'> {
  readonly runner: Pick<Runner, 'poke'>
  readonly status: Pick<StatusReader, 'one'>
}

export class Retries {
  readonly #inbox: Pick<Inbox, 'caughtUp'>
  readonly #started: () => RetryParts
  #allowedCount = 0

  /** @param started - throws if the tracker has not started */
  constructor(inbox: Pick<Inbox, 'caughtUp'>, started: () => RetryParts) {
    this.#inbox = inbox
    this.#started = started
  }

  /**
   * The number of calls of `retryErased`. If this number changes while a pin attempt runs, an erased block on which the
   * attempt failed may have been allowed again in the meantime.
   */
  get allowedCount(): number {
    return this.#allowedCount
  }

  async recover(cid: CidString, options: AbortOptions = {}): Promise<PinInfo> {
    await this.#inbox.caughtUp()
    const { store, record, runner, status, pinset, connector, clock } = this.#started()
    const id = idOf(cid)
    const pin = await pinset.get(cid)
    const wanted = pin !== undefined && concerns(pin, selfOf(this.#started()))
    const missing = wanted && !covers((await connector.pinLsCid(cid, options).catch(() => undefined)) ?? 'absent', pin)
    await store.exclusive(async () => {
      const [before] = await store.entries([id])
      const { operation, held } = before!
      if (pin === undefined && operation === undefined) throw new PinNotFoundError()
      const queue = (after: Entry) => record([{ id, before: before!, after }])
      const nowMs = clock.now()
      // Queue a failed operation like a new one, without the retry delay, because a user asked for it.
      if (operation?.phase === 'error')
        await queue({ operation: queuedOperation(operation.kind, operation.pin, nowMs, operation), held })
      else if (operation === undefined && missing)
        await queue({ operation: queuedOperation('pin', pin, nowMs), held: true })
    })
    runner.poke()
    return await status.one(cid, options)
  }

  async retryErased(signal: AbortSignal): Promise<void> {
    const { store, record, runner, clock } = this.#started()
    this.#allowedCount++
    // Nothing has to be retried if no pin has failed. Read the number of failed pins under the store's lock, so that it
    // includes a failure that is just being written.
    if ((await store.exclusive(async () => store.failedPinCount)) === 0) return
    for await (const page of store.operations({ signal })) {
      const ids = page.flatMap(({ id, operation }) => (operation.isErased === true ? id : []))
      if (ids.length === 0) continue
      await store.exclusive(async () => {
        const updates = (await store.entries(ids)).flatMap((before, at): Update[] => {
          const { operation: failed, held } = before
          if (failed?.isErased !== true) return []
          const operation = queuedOperation('pin', failed.pin, clock.now(), failed)
          return [{ id: ids[at]!, before, after: { operation, held } }]
        })
        await record(updates)
      })
      runner.poke()
    }
  }
}
