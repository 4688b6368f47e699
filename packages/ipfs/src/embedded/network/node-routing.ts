/**
 * Publishes and looks up provider records and IPNS records in the public network, on behalf of the embedded node. It
 * also runs the announcer, if the node announces its content. On a private node, lookups find nothing outside the node,
 * and publishing is refused.
 */

import { join } from 'node:path'
import type { Logger, WorkerStatus } from '@quorate/base'
import type { LevelDatastore } from 'datastore-level'
import type { CID } from 'multiformats/cid'
import type { PublicStatus } from '../../connector.ts'
import { blockKey, inlineBytes, parseCid } from '../../dag/cids.ts'
import type { DenyList } from '../../deny/deny-list.ts'
import { isDenied } from '../../deny/read-guard.ts'
import { IpfsRequestError } from '../../errors.ts'
import type { NodeAddresses } from '../../network-features.ts'
import type { CidString } from '../../types.ts'
import type { EmbeddedNodeInit } from '../init.ts'
import { AnnouncedContent } from '../routing/announced-content.ts'
import { Announcer } from '../routing/announcer.ts'
import { provide } from '../routing/provide.ts'
import { loadSweep, saveSweep } from '../routing/sweep-store.ts'
import type { BlockStore } from '../store/block-store.ts'
import type { PinStore } from '../store/pin-store.ts'
import type { Network } from './network.ts'

export interface NodeRoutingComponents {
  readonly database: LevelDatastore
  readonly blocks: BlockStore
  readonly pins: PinStore
  readonly denyList: () => DenyList
  readonly network: () => Network
  /** See `Embedder.mayReveal`. Never rejects. */
  readonly mayReveal: (cid: CID, signal: AbortSignal) => Promise<boolean>
  readonly logger: Logger
}

export class NodeRouting {
  /** The announcer. Undefined before `start`, and if the node does not announce its content. */
  announcer: Announcer | undefined
  readonly #parts: NodeRoutingComponents
  readonly #init: EmbeddedNodeInit

  constructor(components: NodeRoutingComponents, init: EmbeddedNodeInit) {
    this.#parts = components
    this.#init = init
  }

  /**
   * Creates and starts the announcer. If the deny list has not arrived yet, the announcer is only created, and the
   * caller must start it when the list arrives.
   */
  start(): void {
    const { database, blocks, pins, denyList, network, logger } = this.#parts
    const { announce = 'none', folder } = this.#init
    if (this.#init.network === 'private' || announce === 'none') return
    this.announcer = new Announcer(
      {
        dht: network().dht,
        startStranger: () => network().startStranger(),
        content: new AnnouncedContent({ strategy: announce, blocks, pins, denyList }),
        loadState: () => loadSweep(database),
        saveState: (state) => saveSweep(blocks, state),
        logger
      },
      { spoolFile: join(folder, 'sweep.tmp') }
    )
    if (!denyList().data.isPending) this.announcer.start()
  }

  /** Returns the announcer's entry for the list of background work. */
  status(): WorkerStatus {
    return this.announcer?.status() ?? { name: 'announcing', state: 'off', detail: this.#whyNoAnnouncer }
  }

  /**
   * Reports whether other nodes on the internet can reach this node and find its content. Undefined for a private node.
   */
  publicStatus(): PublicStatus | undefined {
    const status = this.#parts.network().publicStatus()
    if (status === undefined) return undefined
    return this.announcer ? { ...status, announcing: this.announcer.health } : { ...status, state: 'silent' }
  }

  /**
   * Returns up to `count` providers of a block. This node is listed first if it has the block and the block is
   * public and not denied. A private block has no providers.
   */
  async findProviders(text: CidString, count: number, signal: AbortSignal): Promise<NodeAddresses[]> {
    const { blocks, denyList, network, mayReveal } = this.#parts
    const cid = parseCid(text)
    const { directory, peerId, routing } = network()
    const isPublic = blocks.labels.get(blockKey(cid)) === 'public'
    if (!isPublic && !(await mayReveal(cid, signal))) return []
    const own = isPublic && blocks.has(cid) && !isDenied(denyList(), cid) ? [await directory.describe(peerId)] : []
    return [...own, ...((await routing?.findProviders(cid, count - own.length, signal)) ?? [])]
  }

  /** Announces a stored block to the DHT once. With `isRecursive`, also announces all blocks below it. */
  async provide(text: CidString, isRecursive: boolean, signal: AbortSignal): Promise<void> {
    const { blocks, pins, denyList, network } = this.#parts
    const cid = parseCid(text)
    if (this.announcer === undefined)
      throw new IpfsRequestError(`cannot provide: ${this.#whyNoAnnouncer}`, 'unsupported')
    if (inlineBytes(cid) !== undefined) return
    if (!blocks.has(cid)) throw new IpfsRequestError(`block ${cid} not found locally, cannot provide`, 'not-found')
    await provide({ dht: network().dht, blocks, pins, denyList }, cid, isRecursive, signal)
  }

  async getNameRecords(name: string, signal: AbortSignal): Promise<Uint8Array[]> {
    return (await this.#parts.network().routing?.getNameRecords(name, signal)) ?? []
  }

  async putNameRecord(name: string, record: Uint8Array, signal: AbortSignal): Promise<void> {
    const { routing } = this.#parts.network()
    if (routing === undefined)
      throw new IpfsRequestError(`cannot publish the record of ${name}: the network is private`, 'unsupported')
    await routing.putNameRecord(name, record, signal)
  }

  get #whyNoAnnouncer(): string {
    return this.#init.network === 'private' ? 'the network is private' : 'announce is none'
  }
}
