/** Aborts an upload that contains a denied block, before that block is stored. Called by `import-files.ts`. */

import type { CID } from 'multiformats/cid'
import type { IpfsBlock } from '../connector.ts'
import { matchesCid, parseCid, unpackCid } from '../dag/cids.ts'
import { DeniedBlockError, type DenyListSource, isDenied } from '../deny/read-guard.ts'
import type { CidString, ImportOutput } from '../types.ts'
import { deniedFormOf } from './plain-form.ts'

export type ImportEvent = { readonly block: IpfsBlock } | { readonly output: ImportOutput }

/**
 * Forwards the events of an import until it meets a denied block, and then throws. The error should name the file or
 * directory that contains the block, but the event with that name comes after the entry's blocks. The function
 * therefore drops the blocks that follow, and throws when the name arrives.
 *
 * @param hasNames - false for a CAR upload, whose blocks belong to no named file. The error is then thrown at once.
 * @throws {DeniedBlockError} if a block is denied
 */
export async function* refuseBlocks(
  events: AsyncIterable<ImportEvent>,
  source: DenyListSource,
  hasNames: boolean
): AsyncGenerator<ImportEvent, void> {
  const deniedOf = (text: CidString | undefined, block?: IpfsBlock): CID | undefined => {
    const list = source.get()
    if (list.isEmpty || text === undefined) return undefined
    const cid = block?.packedCid === undefined ? parseCid(text) : unpackCid(block.packedCid)
    return isDenied(list, cid) ? cid : block && deniedFormOf(list, cid, block.bytes)
  }
  let denied: CID | undefined
  let bytes: Uint8Array | undefined
  for await (const event of events) {
    // The CIDs in outputs are checked too, because a CAR file may name a denied root without containing its block.
    denied ??= 'block' in event ? deniedOf(event.block.cid, event.block) : deniedOf(event.output.cid)
    // The error carries the bytes of the denied block. They are copied, because the upload's buffers are reused.
    if (denied !== undefined && 'block' in event && matchesCid(denied, event.block.bytes))
      bytes ??= Uint8Array.from(event.block.bytes)
    if (denied === undefined) yield event
    else if (!hasNames) throw new DeniedBlockError(denied, '', bytes)
    else if ('output' in event) throw new DeniedBlockError(denied, event.output.name, bytes)
  }
  if (denied !== undefined) throw new DeniedBlockError(denied, '', bytes)
}
