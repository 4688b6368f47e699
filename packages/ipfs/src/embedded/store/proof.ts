/** Gets the proof that a collection needs before it deletes anything (`docs/decisions/0039-proof-before-deleting.md`). Used by `node.ts`. */

import { existsSync } from 'node:fs'
import { errorMessage } from '@quorate/base'
import { parseCid } from '../../dag/cids.ts'
import { IpfsRequestError } from '../../errors.ts'
import type { PinRoot } from '../../types.ts'
import type { BlockStore } from './block-store.ts'
import type { Disks } from './disks.ts'
import { lostPinsNoteIn } from './lost-pins-note.ts'
import type { StoredPin } from './pin-store.ts'
import type { Upkeep } from './upkeep.ts'

/** How long a collection waits for the check of the store, before it says why it cannot run. */
const CHECK_MS = 60_000

export interface ProofComponents {
  readonly blocks: BlockStore
  readonly disks: Disks
  readonly upkeep: Upkeep
  readonly owner: { missingPins(signal: AbortSignal): AsyncIterable<PinRoot> }
}

const refusal = (cause: unknown): Error =>
  new IpfsRequestError(`garbage is not collected before all pins are known: ${errorMessage(cause)}`, 'failed', {
    cause
  })

/** Resolves when the index agrees with the packs. See `GarbageComponents.missingPins`. */
export async function proveComplete(
  { blocks, disks, upkeep, owner }: ProofComponents,
  folder: string,
  signal: AbortSignal
): Promise<AsyncIterable<StoredPin>> {
  await upkeep.settledWithin(CHECK_MS, signal)
  if (upkeep.doubt !== undefined) throw refusal(new Error(upkeep.doubt))
  blocks.packs.allowDeleting()
  const { hasLoss } = blocks
  async function* missing(): AsyncGenerator<StoredPin> {
    try {
      for await (const { cid, mode } of owner.missingPins(signal)) {
        disks.assertNoneNeeded(true)
        yield { cid: parseCid(cid), mode }
      }
      disks.assertNoneNeeded(hasLoss || existsSync(lostPinsNoteIn(folder)))
    } catch (cause) {
      signal.throwIfAborted()
      throw refusal(cause)
    }
  }
  return missing()
}
