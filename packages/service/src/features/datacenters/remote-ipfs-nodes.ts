/**
 * Finds the IPFS nodes of the other datacenters, while this server leads. All servers learn them through two metrics (`cluster/swarm/swarm-peering.ts`):
 *
 * - The nodes of the datacenters in which this one may read. The own nodes connect with them, so a pin finds content that only another datacenter has.
 * - The nodes of the datacenters that may read here. A private node gives blocks only to them and to the members.
 */

import { pause, readUpTo } from '@quorate/base'
import type { MultiaddrString, PeerIdString } from '@quorate/client/api'
import type { HttpDatacenters, Informer } from '@quorate/ports'
import * as z from 'zod'
import { measured } from '../../cluster/monitor/informers/measured.ts'
import { REMOTE_NODES_METRIC, REMOTE_READERS_METRIC } from '../../cluster/swarm/remote-metrics.ts'
import { nodeIn } from '../../cluster/swarm/swarm-peering.ts'

const METRIC_TTL_MS = 10_000

/** Where a server tells the IDs of the IPFS nodes of its datacenter, as a JSON array. Releases up to 0.2.0 do not. */
export const IPFS_NODES_PATH = '/ipfs-nodes'

/** How often each datacenter is asked for its peers: until it has told its nodes, and afterwards. */
const FIRST_INTERVAL_MS = 10_000
const INTERVAL_MS = 60_000
/** How many nodes of each datacenter this one connects with. */
const MAX_NODES = 32
/** How often this server looks for other datacenters, which costs it little. */
const LOOK_INTERVAL_MS = 2_000
/** How often each datacenter is asked for its IDs. A new node there gets no blocks until then. */
const IDS_INTERVAL_MS = 5_000
const IDS_TIMEOUT_MS = 5_000
const MAX_ANSWER_BYTES = 1024 * 1024
/** So many IDs fit into a metric. The datacenters get equal shares. */
const MAX_READERS = 1100

const idsSchema = z.array(z.string().regex(/^[0-9A-Za-z]{1,56}$/))

export interface RemoteIpfsNodesComponents {
  readonly datacenters: Pick<HttpDatacenters, 'local' | 'list' | 'client' | 'request' | 'answerWith'>
  readonly isLeader: () => boolean
  /** Whether a datacenter may read here. */
  readonly mayRead: (datacenter: string) => boolean
  /** The IDs of the nodes that this server knows: those of its cluster, and those that may read here. */
  readonly known: { memberNodes(): readonly PeerIdString[]; readers(): readonly PeerIdString[] }
}

/** What is known of one datacenter. */
interface Found {
  /** The addresses of each node, from the list of its peers. */
  nodes: readonly (readonly MultiaddrString[])[]
  nodesAtMs: number
  /** Undefined unless it has answered at `IPFS_NODES_PATH`. */
  ids: readonly PeerIdString[] | undefined
  idsAtMs: number
}

export class RemoteIpfsNodes {
  readonly #parts: RemoteIpfsNodesComponents
  readonly #stopping = new AbortController()
  /** By datacenter. Undefined until this leader has asked all of them once. */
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
      await pause(LOOK_INTERVAL_MS, signal, { ref: false })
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
      const found = all.get(name) ?? { nodes: [], nodesAtMs: never, ids: undefined, idsAtMs: never }
      all.set(name, found)
      if (reachable) await Promise.all([this.#askPeers(name, found, signal), this.#askIds(name, found, signal)])
    })
    await Promise.all(asking)
    this.#found = all
  }

  async #askPeers(name: string, found: Found, signal: AbortSignal): Promise<void> {
    if (performance.now() - found.nodesAtMs < (found.nodes.length === 0 ? FIRST_INTERVAL_MS : INTERVAL_MS)) return
    found.nodesAtMs = performance.now()
    const nodes: (readonly MultiaddrString[])[] = []
    try {
      for await (const { ipfs } of this.#parts.datacenters.client(name).peers({ signal })) {
        if (ipfs.addresses.length > 0 && nodes.length < MAX_READERS) nodes.push(ipfs.addresses)
      }
    } catch {
      // It does not answer, or does not let this datacenter read.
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
      // It does not answer, or runs an older release.
    }
  }

  /** The metrics of the leader. */
  informer(): Informer {
    return {
      name: REMOTE_NODES_METRIC,
      ttlMs: METRIC_TTL_MS,
      measure: async () => {
        if (this.#found === undefined) return []
        const addresses = [...this.#found.values()].flatMap(({ nodes }) => nodes.slice(0, MAX_NODES).flat())
        const permitted = [...this.#found].filter(([name]) => this.#parts.mayRead(name))
        const readers = permitted.flatMap(([, found]) => idsOf(found).slice(0, MAX_READERS / permitted.length))
        // An empty list ends the permissions that the members remember.
        const hasReaders = this.#found.size > 0 || this.#parts.known.readers().length > 0
        return [
          ...(addresses.length > 0 ? [measured(REMOTE_NODES_METRIC, JSON.stringify(addresses))] : []),
          ...(hasReaders ? [measured(REMOTE_READERS_METRIC, JSON.stringify(readers))] : [])
        ]
      }
    }
  }
}

const idsOf = ({ ids, nodes }: Found): readonly PeerIdString[] =>
  ids ?? nodes.flatMap(([address = '']) => idsSchema.safeParse([nodeIn(address)]).data ?? [])
