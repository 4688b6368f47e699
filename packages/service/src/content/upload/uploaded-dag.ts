/**
 * Checks that an upload has all blocks below its root. Only a CAR file or a backup can lack some. If a CAR file is pinned in one piece, the pin waits for
 * the missing blocks (`car-parts.ts`). But shards list only the blocks that were uploaded, so `sharded-uploads.ts` calls this, and so does a restore.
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

/** `OpenLinks` gives up beyond this many nodes, which take about 15 MB, or at a longer key. The DAGs are walked then. */
const MAX_NODES = 100_000
const MAX_KEY_LENGTH = 80

const keyOf = (cid: CID): string => `${cid.code} ${blockKey(cid)}`

/** Counts the links whose nodes have not arrived. If there are none, no DAG of the upload needs a walk. */
class OpenLinks {
  /** Whether a node has arrived, or is only linked to. */
  readonly #nodes = new Map<string, boolean>()
  #open = 0

  /** @returns false if the count is wrong from now on */
  add(cid: CID, bytes: Uint8Array): boolean {
    const key = keyOf(cid)
    const hasArrived = this.#nodes.get(key)
    if (hasArrived === true) return true
    if (hasArrived === false) this.#open--
    this.#nodes.set(key, true)
    try {
      for (const link of linksOf(cid, bytes).map(keyOf)) {
        if (this.#nodes.has(link)) continue
        if (link.length > MAX_KEY_LENGTH) return false
        this.#nodes.set(link, false)
        this.#open++
      }
    } catch {
      // The walk tells why, if a pin needs the block.
      return false
    }
    return this.#nodes.size <= MAX_NODES && key.length <= MAX_KEY_LENGTH
  }

  provesComplete(root: CID): boolean {
    return this.#open === 0 && this.#nodes.get(keyOf(root)) === true
  }
}

export class UploadedDag {
  readonly #blocks = new MultihashSet()
  /** Nodes without links, such as the parts of a file. They need not be read again. */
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

  /** @returns a block that the pin needs and the upload lacks; undefined if there is none */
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
