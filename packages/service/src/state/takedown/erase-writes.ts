/**
 * Applies the log commands that erase content, which `erase-ops.ts` defines. Called by `pin-batch.ts` as part of a
 * batch of commands.
 */

import type { BatchAccess } from '../log/batch-access.ts'
import { fenceIn, moveFence } from '../log/fence.ts'
import { type CommandOutcome, OUTCOME, refusal } from '../log/op-results.ts'
import type { Refused } from '../log/ops.ts'
import { cidToBytes, isProtected } from '../pins/pin-codec.ts'
import { type PinWrites, pinKey } from '../pins/pin-writes.ts'
import { recordIn } from '../pins/stored-claims.ts'
import type { DenialWrites } from './denial-writes.ts'
import { chunkKey, type EraseOperation, encodeChunk, listLimits } from './erase-ops.ts'

interface Writes {
  readonly batch: BatchAccess
  readonly pins: PinWrites
  readonly denials: DenialWrites
}

/**
 * Erasing a block also adds it to the deny list. The new entry gets this text as its reason if the request to erase
 * gives no reason.
 */
const NO_REASON = 'erased'

export function performErase(writes: Writes, index: number, operation: EraseOperation): CommandOutcome {
  const refused = protectionOf(writes.batch, operation) ?? change(writes, index, operation)
  if (refused === undefined) writes.batch.chain(index, OUTCOME.batch)
  else writes.batch.chain(index, OUTCOME.error, Buffer.from(refused.code))
  return { result: refused === undefined ? { ok: true, kind: 'batch' } : refusal(refused.code, refused.message) }
}

export const protectedMessage = (cid: string): string =>
  `cannot erase it, because the protected pin ${cid} contains it. Remove the protection first: quorate-ctl pin unprotect ${cid}`

function protectionOf(batch: BatchAccess, operation: EraseOperation): Refused | undefined {
  for (const { cid } of operation.kind === 'erase-list' ? [] : operation.endings) {
    const stored = batch.get(pinKey(cidToBytes(cid)))
    if (stored !== undefined && isProtected(recordIn(stored)))
      return { code: 'PIN_PROTECTED', message: protectedMessage(cid) }
  }
  return undefined
}

function change({ batch, pins, denials }: Writes, index: number, operation: EraseOperation): Refused | undefined {
  if (operation.kind === 'erase-begin') {
    const { denial } = operation
    if (denial.reason === '' && denials.get(denial.cid) !== undefined) return undefined
    return denials.add(index, { ...denial, reason: denial.reason || NO_REASON })
  }
  const { erased } = operation
  const denial = denials.get(erased)
  if (denial === undefined || (operation.kind === 'erase' && operation.isRepeat && denial.erasedIndex === 0))
    return { code: 'DENIAL_NOT_FOUND', message: `cannot erase ${erased}: it was allowed again meanwhile` }
  if (operation.kind === 'erase') {
    // A staged or leased version may have been built before the erasure, so the leader must check its edits again.
    if (!operation.isRepeat || operation.endings.length > 0) {
      for (const id of pins.trees.withStaged()) pins.trees.cancel(index, id)
      if (fenceIn(batch) > 0) moveFence(batch, index)
    }
    for (const ending of operation.endings) pins.erase(index, ending)
    denials.put(index, { ...denial, erasedIndex: index, isComplete: denial.isComplete || operation.isComplete })
    return undefined
  }
  const number = denial.chunkCount
  if (number >= listLimits.chunks)
    return { code: 'TOO_MANY_DENIALS', message: `cannot erase ${erased}: the list of its blocks is full` }
  const record = encodeChunk({ erased, number, blocks: operation.blocks })
  batch.set(chunkKey(erased, number), record)
  batch.chain(index, OUTCOME.denial, record)
  denials.put(index, { ...denial, chunkCount: number + 1 })
  return undefined
}
