/** Ends an upload that has a denied block, before that block is stored. Called by `import-files.ts`. */

import type { CID } from 'multiformats/cid'
import type { IpfsBlock } from '../connector.ts'
import { matchesCid, parseCid, unpackCid } from '../dag/cids.ts'
import { DeniedBlockError, type DenyListSource, isDenied } from '../deny/read-guard.ts'
import type { CidString, ImportOutput } from '../types.ts'

export type ImportEvent = { readonly block: IpfsBlock } | { readonly output: ImportOutput }

/**
 * Passes the events on. The name of a file or directory follows its blocks, so the rest of them is dropped before the error.
 *
 * @param hasNames - false for CAR files
 * @throws {DeniedBlockError}
 */
export async function* refuseBlocks(
  events: AsyncGenerator<ImportEvent, CidString>,
  source: DenyListSource,
  hasNames: boolean
): AsyncGenerator<ImportEvent, CidString> {
  const deniedOf = (text: CidString | undefined, packed?: string): CID | undefined => {
    const list = source.get()
    if (list.isEmpty || text === undefined) return undefined
    const cid = packed === undefined ? parseCid(text) : unpackCid(packed)
    return isDenied(list, cid) ? cid : undefined
  }
  let denied: CID | undefined
  let bytes: Uint8Array | undefined
  try {
    for (;;) {
      const step = await events.next()
      if (step.done === true) {
        if (denied !== undefined) throw new DeniedBlockError(denied, '', bytes)
        return step.value
      }
      const event = step.value
      // A CAR file may name a root without having its block.
      denied ??= 'block' in event ? deniedOf(event.block.cid, event.block.packedCid) : deniedOf(event.output.cid)
      // A copy, because the memory of the upload is used again.
      if (denied !== undefined && 'block' in event && matchesCid(denied, event.block.bytes))
        bytes ??= Uint8Array.from(event.block.bytes)
      if (denied === undefined) yield event
      else if (!hasNames) throw new DeniedBlockError(denied, '', bytes)
      else if ('output' in event) throw new DeniedBlockError(denied, event.output.name, bytes)
    }
  } finally {
    await events.return('')
  }
}
