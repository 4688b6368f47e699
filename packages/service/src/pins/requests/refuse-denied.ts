/** Checks a CID against the deny list, which the feature `takedown` maintains, before a request uses it. */

import type { CidString } from '@quorate/client/api'
import { DeniedBlockError, type DenyListSource, isDenied, parseCid } from '@quorate/ipfs/dag'

/** Undefined if the block is allowed. */
export function refusalOf(source: DenyListSource | undefined, text: CidString): DeniedBlockError | undefined {
  const list = source?.get()
  if (list === undefined || list.isEmpty) return undefined
  const cid = parseCid(text)
  return isDenied(list, cid) ? new DeniedBlockError(cid) : undefined
}

/** @throws {DeniedBlockError} */
export function refuseDenied(source: DenyListSource | undefined, cid: CidString): void {
  const refusal = refusalOf(source, cid)
  if (refusal !== undefined) throw refusal
}
