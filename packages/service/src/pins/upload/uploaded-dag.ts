/**
 * Checks that an upload has all blocks below its root. Only a CAR file can lack some. If it is pinned in one piece, the pin waits for the missing blocks. But
 * shards list only the blocks that were uploaded, so `sharded-uploads.ts` calls this.
 */

import type { AbortOptions } from '@quorate/base'
import type { CidString } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import { inlineBytes, isLeafCodec, MultihashSet, mayHaveLinks, NodeSet, parseCid, walkDag } from '@quorate/ipfs/dag'
import { AddError } from '@quorate/ipfs/import'
import type { CID } from 'multiformats/cid'

export class UploadedDag {
  readonly #blocks = new MultihashSet()
  /** Nodes without links, such as the parts of a file. They need not be read again. */
  readonly #leaves = new NodeSet()

  add(cid: CID, bytes: Uint8Array): void {
    this.#blocks.add(cid)
    if (!isLeafCodec(cid) && !mayHaveLinks(cid, bytes)) this.#leaves.add(cid)
  }

  /** @throws {AddError} `invalid-content` if a block is missing */
  async assertComplete(
    root: CidString,
    connector: Pick<IpfsConnector, 'getBlock'>,
    { signal }: AbortOptions
  ): Promise<void> {
    const read = async (cid: CID, readSignal: AbortSignal): Promise<Uint8Array> =>
      inlineBytes(cid) ?? (await connector.getBlock(cid.toString(), { signal: readSignal }))
    await walkDag({
      root: parseCid(root),
      seen: new NodeSet(),
      visit: async (cid, visitSignal) => {
        if (inlineBytes(cid) === undefined && !this.#blocks.has(cid))
          throw new AddError('invalid-content', `the CAR file is not complete: it lacks block ${cid}`)
        return isLeafCodec(cid) || this.#leaves.has(cid) ? undefined : await read(cid, visitSignal)
      },
      reread: read,
      signal
    })
  }
}
