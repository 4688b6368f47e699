/**
 * Applies the commands of `stored-denial.ts` to the list of denied content, within one batch. Called by `pin-batch.ts`.
 */

import { type CidString, type Denial, denialLimits } from '@quorate/client/api'
import type { BatchAccess } from '../log/batch-access.ts'
import { type CommandOutcome, OUTCOME, refusal } from '../log/op-results.ts'
import type { Refused } from '../log/ops.ts'
import { DENIAL_PREFIX } from '../store/state-store.ts'
import { chunkKey } from './erase-ops.ts'
import {
  type DenialOperation,
  encodeDenial,
  hashOfCid,
  type NewDenial,
  NOT_ERASED,
  type StoredDenial,
  type StoredDenials
} from './stored-denial.ts'

export class DenialWrites {
  readonly #batch: Pick<BatchAccess, 'set' | 'chain'>
  readonly #before: StoredDenials
  /** A copy of the list, made at the first change. Readers keep using the old list until the batch is written. */
  #changed: Map<string, StoredDenial> | undefined

  constructor(batch: Pick<BatchAccess, 'set' | 'chain'>, before: StoredDenials) {
    this.#batch = batch
    this.#before = before
  }

  /** The current denials. This is the same map object as before the batch, unless a command has changed the list. */
  get all(): StoredDenials {
    return this.#changed ?? this.#before
  }

  get(cid: CidString): StoredDenial | undefined {
    return this.all.size === 0 ? undefined : this.all.get(hashOfCid(cid))
  }

  /** Returns a refusal if adding these CIDs would exceed the maximum length of the list, and undefined otherwise. */
  excess(cids: readonly CidString[]): Refused | undefined {
    const added = new Set(cids.map(hashOfCid).filter((hash) => !this.all.has(hash))).size
    if (this.all.size + added <= denialLimits.count) return undefined
    const message = `cannot deny ${added} more: the list has ${this.all.size} of ${denialLimits.count} entries. Put longer lists into a denylist file`
    return { code: 'TOO_MANY_DENIALS', message }
  }

  /** Adds or replaces a denial. Call `excess` first to check that the list has room. */
  put(index: number, denial: StoredDenial): void {
    const [hash, record] = [hashOfCid(denial.cid), encodeDenial(denial)]
    this.#own().set(hash, denial)
    this.#batch.set(DENIAL_PREFIX + hash, record)
    this.#batch.chain(index, OUTCOME.denial, record)
  }

  perform(index: number, operation: DenialOperation): CommandOutcome {
    const refused =
      operation.kind === 'deny-add'
        ? this.add(index, operation.denial)
        : operation.kind === 'deny-remove'
          ? this.#remove(index, operation.cid)
          : this.#restore(index, operation.denials)
    if (refused === undefined) this.#batch.chain(index, OUTCOME.batch)
    else this.#batch.chain(index, OUTCOME.error, Buffer.from(refused.code))
    return { result: refused === undefined ? { ok: true, kind: 'batch' } : refusal(refused.code, refused.message) }
  }

  add(index: number, denial: NewDenial): Refused | undefined {
    const refused = this.excess([denial.cid])
    if (refused !== undefined) return refused
    const before = this.get(denial.cid) ?? { ...denial, ...NOT_ERASED }
    this.put(index, { ...before, path: denial.path || before.path, reason: denial.reason, by: denial.by })
    return undefined
  }

  #remove(index: number, cid: CidString): Refused | undefined {
    const hash = hashOfCid(cid)
    if (!this.all.has(hash)) return { code: 'DENIAL_NOT_FOUND', message: `${cid} is not in the list of denied content` }
    for (let left = this.all.get(hash)!.chunkCount; left > 0; left--)
      this.#batch.set(chunkKey(cid, left - 1), undefined)
    this.#own().delete(hash)
    this.#batch.set(DENIAL_PREFIX + hash, undefined)
    this.#batch.chain(index, OUTCOME.denial, Buffer.from(hash))
    return undefined
  }

  #restore(index: number, denials: readonly Denial[]): Refused | undefined {
    const refused = this.excess(denials.map(({ cid }) => cid))
    if (refused !== undefined) return refused
    for (const { erased, ...denial } of denials) {
      const before = this.get(denial.cid)
      if (before === undefined) this.put(index, { ...denial, ...NOT_ERASED, erasedIndex: erased ? index : 0 })
      else if (erased && before.erasedIndex === 0) this.put(index, { ...before, erasedIndex: index })
    }
    return undefined
  }

  #own(): Map<string, StoredDenial> {
    this.#changed ??= new Map(this.#before)
    return this.#changed
  }
}
