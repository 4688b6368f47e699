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
  blockKey,
  inlineBytes,
  isLeafCodec,
  linksOf,
  MultihashSet,
  mayHaveLinks,
  NodeSet,
  parseCid,
  walkDag
} from '@quorate/ipfs/dag'
import { AddError } from '@quorate/ipfs/import'
import type { CID } from 'multiformats/cid'

/**
 * Limits for the quick check of completeness in `OpenLinks`. It gives up if it has more than `MAX_NODES` nodes, which
 * take about 15 MB. It also gives up if the key of a node (its codec and hash) is longer than `MAX_KEY_LENGTH`.
 * Completeness is then checked by walking the DAG.
 */
const MAX_NODES = 100_000
const MAX_KEY_LENGTH = 80
/** It gives up for a larger block with links too, because the walk decodes that without stalling the thread. */
const MAX_DECODED_BYTES = 512 * 1024

const keyOf = (cid: CID): string => `${cid.code} ${blockKey(cid)}`

/**
 * Counts the links whose target has not been uploaded yet. If the count is zero, the upload is complete and its DAGs do
 * not have to be walked.
 */
class OpenLinks {
  /** For each node, true if it has been uploaded, and false if it has only been linked to. */
  readonly #nodes = new Map<string, boolean>()
  #open = 0

  /**
   * Records an uploaded node and its links.
   *
   * @returns false if the count can no longer be relied on
   */
  add(cid: CID, bytes: Uint8Array): boolean {
    const key = keyOf(cid)
    const hasArrived = this.#nodes.get(key)
    if (hasArrived === true) return true
    if (hasArrived === false) this.#open--
    this.#nodes.set(key, true)
    if (bytes.length > MAX_DECODED_BYTES && mayHaveLinks(cid, bytes)) return false
    try {
      for (const link of linksOf(cid, bytes).map(keyOf)) {
        if (this.#nodes.has(link)) continue
        if (link.length > MAX_KEY_LENGTH) return false
        this.#nodes.set(link, false)
        this.#open++
      }
    } catch {
      // The links cannot be decoded. If a pin needs this block, the walk of the DAG will report the error.
      return false
    }
    return this.#nodes.size <= MAX_NODES && key.length <= MAX_KEY_LENGTH
  }

  provesComplete(root: CID): boolean {
    return this.#open === 0 && this.#nodes.get(keyOf(root)) === true
  }
}

/** Records the blocks of an upload as they arrive, in order to check afterwards that its DAGs are complete. */
export class UploadedDag {
  readonly #blocks = new MultihashSet()
  /** Nodes that have no links, such as the chunks of a file. A walk of the DAG does not have to read them. */
  readonly #leaves = new NodeSet()
  #links: OpenLinks | undefined = new OpenLinks()

  add(cid: CID, bytes: Uint8Array): void {
    if (this.#links?.add(cid, bytes) === false) this.#links = undefined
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
    if (this.#links?.provesComplete(root) === true) return undefined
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
