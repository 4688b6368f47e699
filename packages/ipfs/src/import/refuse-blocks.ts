/** Aborts an upload that contains a denied block, before that block is stored. Called by `import-files.ts`. */

import type { CID } from 'multiformats/cid'
import type { IpfsBlock } from '../connector.ts'
import { matchesCid, parseCid, unpackCid } from '../dag/cids.ts'
import { DeniedBlockError, type DenyListSource, isDenied } from '../deny/read-guard.ts'
import type { CidString, ImportOutput } from '../types.ts'

export type ImportEvent = { readonly block: IpfsBlock } | { readonly output: ImportOutput }

/**
 * Forwards the events of an import until it meets a denied block. The error should name the affected file or directory,
 * but that name only arrives after the entry's blocks. So the remaining blocks are dropped until the name arrives, and
 * then the error is thrown.
 *
 * @param hasNames - false for CAR files, for which the error is thrown at once
 * @throws {DeniedBlockError} if a block is denied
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
      // Check outputs as well as blocks, because a CAR file may name a root without containing its block.
      denied ??= 'block' in event ? deniedOf(event.block.cid, event.block.packedCid) : deniedOf(event.output.cid)
      // Copy the bytes, because the upload's buffers are reused.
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
