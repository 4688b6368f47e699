/**
 * Lets two trusted nodes exchange blocks although neither can connect to the other, for example because both are behind a router. A relay passes
 * their requests and answers on, and stores nothing. It only calls `has` and `get`, which no node passes on, so there are no loops. `network.ts` registers
 * `relayBlocks`, and `block-client.ts` calls `findThroughRelays`.
 *
 * @see docs/decisions/0044-servers-pass-on.md
 */

import { Semaphore } from '@quorate/base'
import type { RpcEndpoint } from '@quorate/wire'
import type { CID } from 'multiformats/cid'
import { IpfsRequestError } from '../../errors.ts'
import { inBatches } from '../batches.ts'
import { decodeRelayed, encodeCids, encodeRelayed, MAX_CIDS, MAX_RELAYED_NODES } from './block-frames.ts'

/** How long a relay waits for the answers to `has`, and how long a node waits for the relay. */
const HAS_TIMEOUT_MS = 1500
const FIND_TIMEOUT_MS = 3000
/** Concurrent calls of each kind to one node. It accepts 16 from this relay, which also needs some for itself. */
const CALLS_OF_NODE = 3
/** Concurrent transfers through this relay. Each keeps one window and two messages in memory. */
const TRANSFERS = 16
/** A transfer ends if one of the two nodes does not send or read a message for this time. */
const IDLE_MS = 60_000

/**
 * Answers two calls, whose requests name nodes and CIDs:
 *
 * - `find`: one byte for each node, 1 if it has answered. Then two bytes for each CID: the position of a node that has the block, counted from 1, or 0.
 * - `pass`: the answer of the one node to `get`.
 *
 * @param isReachable - true for the connected trusted nodes. A remote node decides itself who may read from it
 */
export function relayBlocks(rpc: RpcEndpoint, isReachable: (node: string) => boolean): void {
  const transfers = new Semaphore(TRANSFERS)
  const calls = new Map<string, { readonly has: Semaphore; readonly get: Semaphore }>()
  const callsOf = (node: string) => {
    const known = calls.get(node) ?? { has: new Semaphore(CALLS_OF_NODE), get: new Semaphore(CALLS_OF_NODE) }
    calls.set(node, known)
    return known
  }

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

  rpc.handle('pass', async function* (request, { signal }) {
    const { nodes, cids } = decodeRelayed(request)
    const [node = ''] = nodes
    if (!isReachable(node)) throw new IpfsRequestError(`this relay is not connected to '${node}'`, 'not-found')
    using held = new DisposableStack()
    held.defer(await callsOf(node).get.acquire())
    held.defer(await transfers.acquire())
    const messages = rpc.stream(node, 'get', encodeCids(cids), { signal, timeoutMs: IDLE_MS })
    held.defer(() => void messages.return())
    for await (const message of messages) {
      // A node that stops reading must not keep the others waiting.
      const idle = setTimeout(() => held.dispose(), IDLE_MS)
      try {
        yield message
      } finally {
        clearTimeout(idle)
      }
    }
  })
}

/** Unlike `rpc.call`, this does not collect an answer of any size. */
async function firstItem(items: AsyncIterable<Uint8Array>): Promise<Uint8Array | undefined> {
  for await (const item of items) return item
  return undefined
}

/** A node that has a block, and the relay that reaches it. `nowhere`: all nodes have answered that they lack it. */
export type Found = { readonly node: string; readonly relay: string } | 'nowhere' | undefined

export interface FindComponents {
  readonly rpc: RpcEndpoint
  /** The connected relays. */
  readonly relays: () => readonly string[]
  /** The nodes to ask. */
  readonly unreached: () => readonly string[]
}

/** Returns a function that looks for a block at the trusted nodes that are not connected. It asks one relay after the other, until all nodes have answered. */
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

/** The nodes that have answered the relay, and for each CID a node that has it. Both lists are empty if the relay fails. */
async function askRelay(rpc: RpcEndpoint, relay: string, nodes: readonly string[], cids: readonly CID[]) {
  const asking = rpc.call(relay, 'find', encodeRelayed(nodes, cids), { timeoutMs: FIND_TIMEOUT_MS })
  const answer = Buffer.from(await asking.catch(() => new Uint8Array(0)))
  if (answer.length !== nodes.length + 2 * cids.length) return { answered: [], sources: [] }
  return {
    answered: nodes.filter((_node, at) => answer[at] === 1),
    sources: cids.map((_cid, at) => nodes[answer.readUInt16LE(nodes.length + 2 * at) - 1])
  }
}
