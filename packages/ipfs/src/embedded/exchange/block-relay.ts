/**
 * Lets two trusted nodes (IPFS nodes of the same cluster) exchange blocks although neither can connect to the other,
 * for example because both are behind NAT routers. A third node, the relay, forwards their requests and responses
 * without storing anything. A relay only makes the calls `has` and `get`, which are never forwarded, so there can be no
 * loops.
 *
 * `network.ts` registers `relayBlocks`, and `block-client.ts` calls `findThroughRelays`.
 *
 * @see docs/decisions/0044-servers-pass-on.md
 */

import { Semaphore } from '@quorate/base'
import type { RpcEndpoint } from '@quorate/wire'
import type { CID } from 'multiformats/cid'
import { IpfsRequestError } from '../../errors.ts'
import { inBatches } from '../store/questions.ts'
import {
  decodeGet,
  decodeRelayed,
  encodeCids,
  encodeRelayed,
  MAX_CIDS,
  MAX_RELAYED_NODES,
  withTerms
} from './block-frames.ts'
import type { Uplink } from './uplink.ts'

/**
 * `HAS_TIMEOUT_MS` is how long a relay waits for the responses to `has`. `FIND_TIMEOUT_MS` is how long the asking node
 * waits for the relay.
 */
const HAS_TIMEOUT_MS = 1500
const FIND_TIMEOUT_MS = 3000
/**
 * Maximum number of concurrent `has` calls, and of concurrent `get` calls, that the relay forwards to one node. A node
 * accepts 20 calls from the relay in total, and the relay needs some of those for its own requests.
 */
const CALLS_OF_NODE = 3
/**
 * Maximum number of concurrent transfers through this relay. Each transfer keeps one flow-control window and two
 * messages in memory.
 */
const TRANSFERS = 16
/** A transfer is aborted if the sender sends no message, or the receiver reads no message, for this long. */
const IDLE_MS = 60_000

/**
 * Registers the two calls that make this node a relay. The request of each call lists target nodes and CIDs.
 *
 * - `find` asks the target nodes which of the blocks they have. The response starts with one byte for each node, which
 *   is 1 if the node answered. Two bytes for each CID follow: the 1-based position of a node that has the block, or 0
 *   if none has it.
 * - `pass` forwards a `get` to a single target node, and streams that node's response back.
 *
 * @param isReachable - true for the connected trusted nodes. Requests are not forwarded to a node of another
 *   datacenter, because that node decides for itself who may read from it
 * @param getsPrivate - false for a node on whose behalf only public blocks are requested
 */
export function relayBlocks(
  rpc: RpcEndpoint,
  isReachable: (node: string) => boolean,
  uplink: Pick<Uplink, 'admit'>,
  getsPrivate: (peer: string) => boolean = () => true
): void {
  const transfers = new Semaphore(TRANSFERS)
  const calls = new Map<string, { readonly has: Semaphore; readonly get: Semaphore }>()
  const callsOf = (node: string) =>
    calls.getOrInsertComputed(node, () => ({ has: new Semaphore(CALLS_OF_NODE), get: new Semaphore(CALLS_OF_NODE) }))

  rpc.handle('find', async (request) => {
    const { nodes, cids } = decodeRelayed(request)
    const question = encodeCids(cids)
    const answer = Buffer.alloc(nodes.length + 2 * cids.length)
    const signal = AbortSignal.timeout(HAS_TIMEOUT_MS)
    const asking = nodes.map(async (node, at) => {
      if (!isReachable(node)) return
      const has = await callsOf(node).has.run(() => firstItem(rpc.stream(node, 'has', question, { signal })))
      if (has?.length !== cids.length) return
      answer[at] = 1
      for (const i of cids.keys()) if (has[i] === 1) answer.writeUInt16LE(at + 1, nodes.length + 2 * i)
    })
    await Promise.allSettled(asking)
    return answer
  })

  rpc.handle('pass', async function* (request, { peer, signal }) {
    const { nodes, cids } = decodeRelayed(request)
    const [node = ''] = nodes
    if (!isReachable(node)) throw new IpfsRequestError(`this relay is not connected to '${node}'`, 'not-found')
    using held = new DisposableStack()
    held.defer(await callsOf(node).get.acquire())
    held.defer(await transfers.acquire())
    // The target sees only the relay, so the relay must state what the asking node may get.
    const asked = getsPrivate(peer) ? cids : publicOnly(cids)
    const messages = rpc.stream(node, 'get', encodeCids(asked), { signal, timeoutMs: IDLE_MS })
    held.defer(() => void messages.return())
    for await (const message of messages) {
      // If the receiver stops reading, its slots are released after a timeout, so that it does not block other
      // transfers.
      const idle = setTimeout(() => held.dispose(), IDLE_MS)
      try {
        await uplink.admit(peer, [message], signal)
        yield message
      } finally {
        clearTimeout(idle)
      }
    }
  })
}

function publicOnly(request: readonly CID[]): CID[] {
  const { cids, ...terms } = decodeGet(encodeCids(request))
  return withTerms({ ...terms, onlyPublic: true }, cids)
}

/**
 * Returns the first item of a streamed response. Unlike `rpc.call`, this does not buffer a response of unlimited size.
 */
async function firstItem(items: AsyncIterable<Uint8Array>): Promise<Uint8Array | undefined> {
  for await (const item of items) return item
  return undefined
}

/**
 * The result of locating a block through relays: a node that has the block and a relay that reaches it, `nowhere` if
 * all nodes have answered that they lack it, or undefined if some did not answer.
 */
export type Found = { readonly node: string; readonly relay: string } | 'nowhere' | undefined

export interface FindComponents {
  readonly rpc: RpcEndpoint
  /** Returns the connected relays. */
  readonly relays: () => readonly string[]
  /** Returns the trusted nodes that are not connected, and so must be asked through a relay. */
  readonly unreached: () => readonly string[]
}

/**
 * Returns a function that locates a block among the trusted nodes that are not connected. The function tries one relay
 * after another, until the block is found or all nodes have answered.
 */
export function findThroughRelays({ rpc, relays, unreached }: FindComponents) {
  return inBatches<CID, Found>(MAX_CIDS, async (questions) => {
    const silent = new Set(unreached())
    const open = new Set(questions)
    for (const relay of relays()) {
      if (silent.size === 0 || open.size === 0) break
      const { answered, sources } = await askRelay(
        rpc,
        relay,
        [...silent].slice(0, MAX_RELAYED_NODES),
        questions.map(({ cid }) => cid)
      )
      for (const node of answered) silent.delete(node)
      questions.forEach((question, at) => {
        const node = sources[at]
        if (node !== undefined && open.delete(question)) question.resolve({ node, relay })
      })
    }
    for (const { resolve } of open) resolve(silent.size === 0 ? 'nowhere' : undefined)
  })
}

/**
 * Sends one `find` call to a relay. Returns the nodes that answered the relay, and for each CID a node that has the
 * block, if any does. Both lists are empty if the call fails.
 */
async function askRelay(rpc: RpcEndpoint, relay: string, nodes: readonly string[], cids: readonly CID[]) {
  const asking = rpc.call(relay, 'find', encodeRelayed(nodes, cids), { timeoutMs: FIND_TIMEOUT_MS })
  const answer = Buffer.from(await asking.catch(() => new Uint8Array(0)))
  if (answer.length !== nodes.length + 2 * cids.length) return { answered: [], sources: [] }
  return {
    answered: nodes.filter((_node, at) => answer[at] === 1),
    sources: cids.map((_cid, at) => nodes[answer.readUInt16LE(nodes.length + 2 * at) - 1])
  }
}
