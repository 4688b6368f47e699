/**
 * Finds the IPFS nodes of the other datacenters while this server is the leader. The leader publishes them in two
 * metrics, which `cluster/swarm/swarm-peering.ts` applies:
 *
 * - The nodes of the datacenters that this one may read from. The IPFS nodes of this cluster connect to them, so that a
 *   pin can fetch content that only another datacenter has.
 * - The nodes of the datacenters that may read from this one. A private IPFS node sends blocks only to these nodes and
 *   to the nodes of members.
 */

import { nextBeat, readUpTo } from '@quorate/base'
import type { MultiaddrString, PeerIdString } from '@quorate/client/api'
import type { HttpDatacenters, Informer } from '@quorate/ports'
import * as z from 'zod'
import { measured } from '../../cluster/monitor/informers/measured.ts'
import { ONLY_PUBLIC, REMOTE_NODES_METRIC, REMOTE_READERS_METRIC } from '../../cluster/swarm/remote-metrics.ts'

const METRIC_TTL_MS = 10_000

/** The path at which a server returns the IDs of its datacenter's IPFS nodes, as a JSON array. */
export const IPFS_NODES_PATH = '/ipfs-nodes'

/**
 * The interval for requesting a datacenter's list of peers. Until the next request, no content can be fetched from a
 * node that is new or has another address. The answer costs that datacenter a call to each of its peers.
 */
const intervalMs = (nodeCount: number): number => Math.min(Math.max(10, nodeCount), 60) * 1000
/** Maximum number of IPFS nodes per datacenter to which this cluster connects. */
const MAX_NODES = 32
/** Interval at which this server checks for other datacenters. The check is cheap. */
const LOOK_INTERVAL_MS = 2_000
/**
 * Interval for requesting the IDs of a datacenter's IPFS nodes. A new node in that datacenter gets no blocks from
 * private nodes until the next request.
 */
const IDS_INTERVAL_MS = 5_000
const IDS_TIMEOUT_MS = 5_000
const MAX_ANSWER_BYTES = 1024 * 1024
/** Maximum number of IDs that fit into a metric. It is divided equally among the datacenters. */
const MAX_READERS = 1100

const idsSchema = z.array(z.string().regex(/^[0-9A-Za-z]{1,56}$/))

export interface RemoteIpfsNodesComponents {
  readonly datacenters: Pick<HttpDatacenters, 'local' | 'list' | 'client' | 'request' | 'answerWith'>
  readonly isLeader: () => boolean
  /** Returns whether the named datacenter may read from this one. */
  readonly mayRead: (datacenter: string) => boolean
  /** For 0.26.0: whether the nodes of the named datacenter get only public blocks. @default false */
  readonly getsOnlyPublic?: (datacenter: string) => boolean
  /**
   * The IDs of the IPFS nodes that this server knows: the nodes of its own cluster, and the remote nodes that may read
   * from it.
   */
  readonly known: { memberNodes(): readonly PeerIdString[]; readers(): readonly PeerIdString[] }
}

/** What this server has learned about the IPFS nodes of one other datacenter. */
interface Found {
  /** The addresses of each IPFS node, taken from the datacenter's list of peers. */
  nodes: readonly (readonly MultiaddrString[])[]
  nodesAtMs: number
  /** The IDs of the IPFS nodes. Empty until the datacenter has responded at `IPFS_NODES_PATH`. */
  ids: readonly PeerIdString[]
  idsAtMs: number
}

export class RemoteIpfsNodes {
  readonly #parts: RemoteIpfsNodesComponents
  readonly #stopping = new AbortController()
  /** The findings by datacenter name. Undefined until this server, as leader, has asked every datacenter once. */
  #found: ReadonlyMap<string, Found> | undefined

  constructor(components: RemoteIpfsNodesComponents) {
    this.#parts = components
  }

  async start(): Promise<void> {
    const { signal } = this.#stopping
    const { datacenters, known, isLeader } = this.#parts
    datacenters.answerWith('ipfs-nodes', (_request, response) => response.end(JSON.stringify(known.memberNodes())))
    while (!signal.aborted) {
      if (isLeader()) await this.#find(signal).catch(() => undefined)
      else this.#found = undefined
      await nextBeat(LOOK_INTERVAL_MS, signal)
    }
  }

  stop(): void {
    this.#stopping.abort()
  }

  async #find(signal: AbortSignal): Promise<void> {
    const { datacenters } = this.#parts
    const others = (await datacenters.list({ signal })).filter(({ name }) => name !== datacenters.local)
    const never = Number.NEGATIVE_INFINITY
    const all = new Map(this.#found)
    const asking = others.map(async ({ name, reachable }) => {
      const found = all.getOrInsertComputed(name, () => ({ nodes: [], nodesAtMs: never, ids: [], idsAtMs: never }))
      if (reachable) await Promise.all([this.#askPeers(name, found, signal), this.#askIds(name, found, signal)])
    })
    await Promise.all(asking)
    this.#found = all
  }

  async #askPeers(name: string, found: Found, signal: AbortSignal): Promise<void> {
    if (performance.now() - found.nodesAtMs < intervalMs(found.nodes.length)) return
    found.nodesAtMs = performance.now()
    const nodes: (readonly MultiaddrString[])[] = []
    try {
      for await (const { ipfs } of this.#parts.datacenters.client(name).peers({ signal })) {
        if (ipfs.addresses.length > 0 && nodes.length < MAX_READERS) nodes.push(ipfs.addresses)
      }
    } catch {
      // The datacenter did not respond, or does not allow this one to read. The previous list is kept.
    }
    if (nodes.length > 0) found.nodes = nodes
  }

  async #askIds(name: string, found: Found, stopped: AbortSignal): Promise<void> {
    if (!this.#parts.mayRead(name) || performance.now() - found.idsAtMs < IDS_INTERVAL_MS) return
    found.idsAtMs = performance.now()
    const signal = AbortSignal.any([stopped, AbortSignal.timeout(IDS_TIMEOUT_MS)])
    try {
      const request = { method: 'GET', target: IPFS_NODES_PATH, headers: {}, signal }
      const bytes = await readUpTo(await this.#parts.datacenters.request(name, request), MAX_ANSWER_BYTES)
      if (bytes !== undefined) found.ids = idsSchema.parse(JSON.parse(bytes.toString()))
    } catch {
      // The datacenter did not respond. The previous list is kept.
    }
  }

  /** Returns the informer for the two metrics. It reports values only on the leader. */
  informer(): Informer {
    return {
      name: REMOTE_NODES_METRIC,
      ttlMs: METRIC_TTL_MS,
      measure: async () => {
        if (this.#found === undefined) return []
        const addresses = [...this.#found.values()].flatMap(({ nodes }) => nodes.slice(0, MAX_NODES).flat())
        const permitted = [...this.#found].filter(([name]) => this.#parts.mayRead(name))
        const readers = permitted.flatMap(([name, { ids }]) => {
          const most = MAX_READERS / permitted.length
          if (this.#parts.getsOnlyPublic?.(name) !== true) return ids.slice(0, most)
          return ids.slice(0, most / 2).flatMap((id) => [id, ONLY_PUBLIC + id])
        })
        // An empty list is published too, because it revokes the permissions that the members still remember.
        const hasReaders = this.#found.size > 0 || this.#parts.known.readers().length > 0
        return [
          ...(addresses.length > 0 ? [measured(REMOTE_NODES_METRIC, JSON.stringify(addresses))] : []),
          ...(hasReaders ? [measured(REMOTE_READERS_METRIC, JSON.stringify(readers))] : [])
        ]
      }
    }
  }
}
