/**
 * Estimates the size of a DAG from its root block alone, because reading the whole DAG would take too long. Called by
 * `holders.ts`.
 */

import type { CidString } from '@quorate/client/api'
import { DAG_PB, PbNode } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'

/**
 * Returns the size of a DAG in bytes. It is exact for files and directories, whose links record the size of their
 * targets. For other DAGs, it is only the size of the root block.
 */
export function dagBytes(cid: CidString, root: Uint8Array): number {
  if (CID.parse(cid).code !== DAG_PB) return root.length
  return root.length + new PbNode(root).linkedBytes
}
