/**
 * Wraps a Kubo so that reads keep private content out of it (decision 0108). Kubo stores what it fetches, gives it to
 * strangers, and tells the network which CIDs it wants. So private blocks come from the block reader instead, which
 * stores nothing. Called by `agent/start-role.ts`.
 */

import { type AbortOptions, Deadline, forwardTo, untilAborted } from '@quorate/base'
import { type CidString, isPrivate, parseContentPath } from '@quorate/client/api'
import { BlockLocator } from '@quorate/gateway'
import { type IpfsConnector, IpfsRequestError } from '@quorate/ipfs'
import { parseCid, readableBlocks, readFile, resolvePath } from '@quorate/ipfs/dag'
import type { BlockReader, Pins } from '@quorate/ports'

/** How long a read of a block that Kubo has waits for a server to say whether the block is private. */
const ASK_MS = 2000

/** The parts of the peer, which exist only after the IPFS node. */
export interface KuboCluster {
  readonly pins: Pick<Pins, 'get' | 'mayReveal'>
  readonly blocks: BlockReader
  /** A storing member may neither ask a server about a block, nor use the block reader. */
  readonly onlyStores: () => boolean
}

export class DiscreetKubo implements Disposable {
  readonly connector: IpfsConnector
  readonly #kubo: IpfsConnector
  readonly #stopping = new AbortController()
  #cluster: (KuboCluster & { readonly locator: BlockLocator }) | undefined

  constructor(kubo: IpfsConnector) {
    this.#kubo = kubo
    this.connector = forwardTo(() => kubo, {
      getBlock: (cid, options) => this.#getBlock(cid, options),
      resolve: (path, call) => this.#resolve(path, call),
      cat: (cid, call) => this.#cat(cid, call),
      openFetch: async (root, origins, call = {}) =>
        (await this.#mayFetch(root.cid, call))
          ? await kubo.openFetch!(root, origins, call)
          : { getBlock: (cid, own) => this.#getBlock(cid, own), keep: async () => undefined, release: () => undefined }
    })
  }

  /** Until this is called, Kubo is used as it is. No request of a caller runs before. */
  connect(cluster: KuboCluster): void {
    this.#cluster = { ...cluster, locator: new BlockLocator(cluster.blocks, this.#stopping.signal) }
  }

  async #mayFetch(cid: CidString, call: AbortOptions): Promise<boolean> {
    if (this.#cluster === undefined) return true
    const { pins, onlyStores } = this.#cluster
    if (!onlyStores()) return await pins.mayReveal(cid, call)
    const pin = await untilAborted(pins.get(cid), call.signal ?? this.#stopping.signal)
    return pin === undefined || !isPrivate(pin)
  }

  async #getBlock(cid: CidString, options: Parameters<IpfsConnector['getBlock']>[1] = {}): Promise<Uint8Array> {
    const { isLocal, privacy, signal = this.#stopping.signal } = options
    if (privacy === 'published' || this.#cluster === undefined) return await this.#kubo.getBlock(cid, options)
    const missing = () => new IpfsRequestError(`no member has the block ${cid}`, 'not-found')
    if (isLocal === true) {
      const bytes = await this.#kubo.getBlock(cid, options)
      if (privacy === 'only-public' && !(await this.#seemsPublic(cid, signal))) throw missing()
      return bytes
    }
    try {
      return await this.#kubo.getBlock(cid, { ...options, isLocal: true })
    } catch (error) {
      if (!(error instanceof IpfsRequestError)) throw error
    }
    if (privacy !== 'private' && (await this.#mayFetch(cid, { signal }))) return await this.#kubo.getBlock(cid, options)
    return (await this.#cluster.locator.get(parseCid(cid), signal)) ?? (await Promise.reject(missing()))
  }

  /** Without a server, a block counts as public. Kubo gives it to every stranger anyway, and websites must stay up. */
  async #seemsPublic(cid: CidString, signal: AbortSignal): Promise<boolean> {
    using deadline = new Deadline(ASK_MS, signal)
    return await this.#mayFetch(cid, { signal: deadline.signal }).catch(() => {
      signal.throwIfAborted()
      return true
    })
  }

  /** Whether Kubo may read a whole DAG by itself. If that is unknown, the blocks that it has can still be read. */
  #mayWalk(root: CidString, call: AbortOptions): Promise<boolean> {
    return this.#mayFetch(root, call).catch(() => {
      call.signal?.throwIfAborted()
      return false
    })
  }

  async #resolve(path: string, call: AbortOptions = {}): Promise<CidString> {
    const { namespace, root } = parseContentPath(path)
    if (namespace === 'ipns' || (await this.#mayWalk(root, call))) return await this.#kubo.resolve(path, call)
    const { signal = this.#stopping.signal } = call
    return (await resolvePath(path, readableBlocks(this.connector, signal).read, signal)).toString()
  }

  async *#cat(cid: CidString, call: AbortOptions = {}): AsyncIterable<Uint8Array> {
    if (await this.#mayWalk(cid, call)) return yield* this.#kubo.cat(cid, call)
    const { signal = this.#stopping.signal } = call
    yield* readFile(parseCid(cid), readableBlocks(this.connector, signal).read, signal)
  }

  [Symbol.dispose](): void {
    this.#stopping.abort()
  }
}
