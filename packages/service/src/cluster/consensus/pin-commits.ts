/** Commits encoded pins, with as many of them in one command as possible. Used by `raft-consensus.ts`. */

import { CallGroups } from '@quorate/base'
import { ApiError, InvalidPinError } from '@quorate/client/api'
import { batchLimits, type ClaimScope, splitBatch } from '../../state/log/ops.ts'
import type { ClaimChanges } from '../../state/pins/option-merge.ts'
import { decodePin } from '../../state/pins/pin-codec.ts'
import { scopeOf } from './claim-scope.ts'
import type { Proposer, WriteOptions } from './proposer.ts'

/** After a command with many pins, the next command waits at most this long for the further pins of those callers. */
const CALLERS_RETURN_MS = 5

export interface PinWriteOptions extends WriteOptions, Pick<ClaimScope, 'upload'> {
  /** What the pin changes in the existing claim. If undefined, it replaces that claim. */
  readonly changes?: ClaimChanges | undefined
}

export interface PinsWriteOptions extends WriteOptions, Partial<ClaimScope> {
  /** For the pins that are merged with the existing claim, what they change in it. */
  readonly changesOfPins?: ReadonlyMap<Uint8Array, ClaimChanges>
  /**
   * Pin only the CIDs that are not pinned at the moment when the command is applied. Another caller may have pinned a
   * CID after this peer checked it, and that pin is then not overwritten.
   */
  readonly onlyNew?: boolean
}

export class PinCommits {
  readonly #proposer: Proposer
  readonly #changes = new WeakMap<Uint8Array, ClaimChanges>()
  /**
   * Groups concurrent pins into one command. Each command needs a timeout, a sequence number, a log entry and a stored
   * result. That overhead costs more than the pin itself.
   */
  readonly #pinGroups = this.#groupsOfPins({})
  readonly #newPinGroups = this.#groupsOfPins({ onlyNew: true })
  readonly #uploadGroups = {
    'keep-name': this.#groupsOfPins({ upload: 'keep-name' }),
    rename: this.#groupsOfPins({ upload: 'rename' })
  }

  constructor(proposer: Proposer) {
    this.#proposer = proposer
  }

  one(record: Uint8Array, options: PinWriteOptions): Promise<void> {
    if (options.changes !== undefined) this.#changes.set(record, options.changes)
    const groups = options.upload === undefined ? this.#pinGroups : this.#uploadGroups[options.upload]
    // A client's write carries its own sequence number, so it cannot share a command with other writes.
    if (options.stamp === undefined) return groups.add(record, options.signal)
    return this.#commitPins(() => [record], options)
  }

  /** Like `one`, but leaves the pinset unchanged if the CID is pinned when the command is applied. */
  oneNew(record: Uint8Array, signal: AbortSignal | undefined): Promise<void> {
    return this.#newPinGroups.add(record, signal)
  }

  many(pins: readonly Uint8Array[], options: PinsWriteOptions): Promise<unknown> {
    for (const [record, changes] of options.changesOfPins ?? []) this.#changes.set(record, changes)
    return Promise.all(
      // A client's request is not split, because each command needs its own sequence number and the request has only
      // one. Its pins always fit into one command.
      (options.stamp === undefined ? splitBatch(pins) : [pins]).map((some) => this.#commitPins(() => some, options))
    )
  }

  #groupsOfPins(how: PinsWriteOptions): CallGroups<Uint8Array> {
    return new CallGroups((records, signal) => this.#commitPins(records, { ...how, signal }), {
      maxItems: batchLimits.changes,
      maxBytes: batchLimits.bytes,
      bytesOf: ({ length }) => length,
      returnMs: CALLERS_RETURN_MS
    })
  }

  async #commitPins(records: () => readonly Uint8Array[], options: PinsWriteOptions): Promise<void> {
    // A batch with `untilMs` does not overwrite the pins that were added or changed after that time. Every pin is newer
    // than time 0, so `untilMs: 0` leaves all existing pins alone, which is what `onlyNew` asks for.
    const condition = options.onlyNew === true ? { untilMs: 0 } : {}
    const { result } = await this.#proposer.commit(() => {
      const pins = records()
      const merges = pins.map((record) => this.#changes.get(record))
      const scope = scopeOf(merges.some(Boolean) ? { ...options, merges } : options)
      return { kind: 'batch', pins, unpins: [], scope, ...condition }
    }, options)
    // `RESULT_GONE` means that an earlier attempt was applied, and only its result is lost. A pin does not need the
    // result.
    if (result.ok || result.code === 'RESULT_GONE') return
    if (result.code === 'TOO_MANY_CLAIMS') throw new InvalidPinError(result.message)
    if (result.code === 'CONTENT_ERASED') throw new ApiError('content-denied', result.message)
    const [first, ...others] = records()
    if (first === undefined) return
    const more = others.length === 0 ? '' : ` and ${others.length} more`
    throw new Error(`Cannot pin ${decodePin(first).pin.cid}${more}: ${result.message}`)
  }
}
