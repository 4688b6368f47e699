/** Checks a CID against the deny list before a request uses it. The feature `takedown` maintains that list. */

import type { CidString } from '@quorate/client/api'
import { DeniedBlockError, type DenyListSource, isDenied, parseCid } from '@quorate/ipfs/dag'

/** Returns the error with which to reject a denied CID, or undefined if the CID is allowed. */
export function refusalOf(source: DenyListSource | undefined, text: CidString): DeniedBlockError | undefined {
  const list = source?.get()
  if (list === undefined || list.isEmpty) return undefined
  const cid = parseCid(text)
  return isDenied(list, cid) ? new DeniedBlockError(cid) : undefined
}

/** @throws {DeniedBlockError} if the CID is on the deny list */
export function refuseDenied(source: DenyListSource | undefined, cid: CidString): void {
  const refusal = refusalOf(source, cid)
  if (refusal !== undefined) throw refusal
}
