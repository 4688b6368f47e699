/**
 * Checks that an upload contains all blocks below its root. Only a CAR file or a backup can be incomplete. The check is
 * used by `sharded-uploads.ts` and by the restore of a backup.
 *
 * An upload without shards does not need the check, because its pin simply waits for the missing blocks
 * (`car-parts.ts`). Shards list only the blocks that were uploaded, so their pins would complete and nobody would
 * notice that blocks are missing.
 */

import type { AbortOptions } from '@quorate/base'
import type { CidString, Pin } from '@quorate/client/api'
import type { IpfsConnector } from '@quorate/ipfs'
import {
  inlineBytes,
  isLeafCodec,
  MultihashSet,
  mayHaveLinks,
  NodeSet,
  OpenLinks,
  parseCid,
  walkDag
} from '@quorate/ipfs/dag'
import { AddError } from '@quorate/ipfs/import'
import type { CID } from 'multiformats/cid'

/** With more nodes than this, which take about 10 MB in `OpenLinks`, the DAG is walked instead. */
const MAX_NODES = 100_000

/** Records the blocks of an upload as they arrive, in order to check afterwards that its DAGs are complete. */
export class UploadedDag {
  readonly #blocks = new MultihashSet()
  /** Nodes that have no links, such as the chunks of a file. A walk of the DAG does not have to read them. */
  readonly #leaves = new NodeSet()
  #links: OpenLinks | undefined = new OpenLinks()

  add(cid: CID, bytes: Uint8Array): void {
    if (this.#links?.add(cid, bytes) !== true || this.#links.size > MAX_NODES) this.#links = undefined
    this.#blocks.add(cid)
    if (!isLeafCodec(cid) && !mayHaveLinks(cid, bytes)) this.#leaves.add(cid)
  }

  /** @throws {AddError} `invalid-content` if a block is missing */
  async assertComplete(root: CidString, connector: Pick<IpfsConnector, 'getBlock'>, call: AbortOptions): Promise<void> {
    const missing = await this.findMissing({ cid: root, mode: 'recursive' }, connector, call)
    if (missing !== undefined)
      throw new AddError('invalid-content', `the CAR file is not complete: it lacks block ${missing}`)
  }

  /**
   * Checks whether the upload contains every block that a pin needs.
   *
   * @returns a missing block, or undefined if none is missing
   */
  async findMissing(
    { cid: text, mode }: Pick<Pin, 'cid' | 'mode'>,
    connector: Pick<IpfsConnector, 'getBlock'>,
    { signal }: AbortOptions
  ): Promise<CID | undefined> {
    const root = parseCid(text)
    const lacks = (cid: CID): boolean => inlineBytes(cid) === undefined && !this.#blocks.has(cid)
    const isLeaf = (cid: CID): boolean => isLeafCodec(cid) || this.#leaves.has(cid)
    if (mode === 'direct' || isLeaf(root)) return lacks(root) ? root : undefined
    if (this.#links?.completes(root) === true) return undefined
    const read = async (cid: CID, readSignal: AbortSignal): Promise<Uint8Array> =>
      inlineBytes(cid) ?? (await connector.getBlock(cid.toString(), { signal: readSignal }))
    let missing: CID | undefined
    await walkDag({
      root,
      seen: new NodeSet(),
      visit: async (cid, visitSignal) => {
        if (lacks(cid)) missing ??= cid
        return missing !== undefined || isLeaf(cid) ? undefined : await read(cid, visitSignal)
      },
      reread: read,
      signal
    })
    return missing
  }
}
