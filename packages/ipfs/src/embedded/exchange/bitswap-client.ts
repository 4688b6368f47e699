/**
 * The bitswap client: the only code that requests blocks from other nodes by bitswap. `@helia/bitswap` is not used for
 * that, because it sends each request to every connected node, on a new stream. `bitswap-server.ts` reads the incoming
 * streams and passes the responses to this client.
 *
 * A *session* tracks the nodes that are useful for one DAG. Its *suppliers* are the nodes that are known to have had a
 * block of that DAG. There are two ways to request a block:
 *
 * - `want` is for a public node, where `routing/provider-fetch.ts` finds the providers. The block is requested from the
 *   supplier with the fewest pending requests. If all suppliers lack the block, the session's providers and a few other
 *   likely nodes are asked whether they have it. A node that has it becomes a supplier. If a block is overdue, it is
 *   also requested from a second supplier that has no overdue requests.
 * - `wantFrom` is for a private node, which must control who learns a CID. The block is requested from all nodes that
 *   an `Audience` (`private-audiences.ts`) selects, and from no other node.
 *
 * @see docs/decisions/0066-fetch-from-suppliers.md
 */

import type { Connection, Libp2p, PeerId } from '@libp2p/interface'
import type { CID } from 'multiformats/cid'
import { blockKey } from '../../dag/cids.ts'
import { BITSWAP_PROTOCOL, decodeBlocks, decodePresences, type Request } from '../transport/bitswap-frames.ts'
import type { Interest } from './bitswap-reader.ts'
import { WantSender } from './want-sender.ts'

const TICK_MS = 250
const OVERDUE_MS = 1500
/** A node is considered to have stopped sending if no block data has arrived from it for this long. */
const SILENCE_MS = 2000
/**
 * How long a supplier is used only as a last resort after it lacked a block, or after another node delivered its
 * overdue block first.
 */
const AVOID_MS = 15_000
/**
 * The first and the longest delay before an unanswered request is repeated. The first delay is longer than the period
 * in which a node refuses to send the same block twice.
 */
const FIRST_REPEAT_MS = 6000
const LONGEST_REPEAT_MS = 60_000
/**
 * Maximum number of unknown nodes that are asked for a block on the chance that they have it, although they were not
 * found as providers.
 */
const LIKELY_NODES = 16
/** The total size of the blocks to request at a time. Kubo sends less than this in one round trip. */
const FLIGHT_BYTES = 8 * 1024 * 1024
/**
 * Maximum number of blocks to request at a time, however small they are. Bitswap has no flow control, and large blocks
 * may follow small ones.
 */
const MAX_WANTS = 128
/**
 * The penalty that is added to the load of a supplier to make it the last choice. It exceeds any possible number of
 * pending requests.
 */
const LAST_CHOICE = 1e6
/**
 * The initial estimate of the block size. Each block that arrives moves the estimate towards its own size by
 * `ESTIMATE_WEIGHT` of the difference.
 */
const USUAL_BLOCK_BYTES = 256 * 1024
const ESTIMATE_WEIGHT = 1 / 8

/** A connected node that speaks bitswap. */
interface Node {
  readonly id: string
  readonly isInbound: boolean
  readonly sender: WantSender
  /** The blocks that this node was asked to send, each with the time of the request. The oldest request is first. */
  readonly pending: Map<Wanted, number>
  /** When a requested block, or a part of one, last arrived from this node. -Infinity if nothing has arrived yet. */
  heardAtMs: number
  isConnected: boolean
}

interface Question {
  /**
   * The state of the request to one node for one block. `asked`: the node was asked whether it has the block. `has` and
   * `lacks`: its answer. `pending`: the block itself was requested, and is listed in `Node.pending`.
   */
  state: 'asked' | 'has' | 'lacks' | 'pending'
  readonly sinceMs: number
  readonly repeatMs: number
}

interface Wanted {
  readonly cid: CID
  readonly key: string
  /** The session of each running `want` call for this block. */
  readonly sessions: Session[]
  /** The audience of each running `wantFrom` call for this block. */
  readonly audiences: Set<Audience>
  readonly questions: Map<Node, Question>
}

/** Decides which nodes `wantFrom` asks for one block. */
export interface Audience {
  /**
   * Returns the nodes to ask now. This method is called four times a second, even while an earlier call is pending, and
   * must not reject.
   *
   * @param due - the IDs of the connected nodes that have not been asked yet, or whose request is due to be repeated
   */
  select(due: readonly string[]): readonly string[] | Promise<readonly string[]>
  /**
   * Whether the block is expected to come from this node. If so, the node's messages may use the part of the receive
   * memory that `bitswap-reader.ts` reserves for such nodes.
   */
  reliesOn(peer: string): boolean
  /** Called when a node that was asked has sent the block. */
  onBlock?(peer: string): void
}

/**
 * Tracks the nodes from which the blocks of one DAG are fetched. Only `BitswapClient` reads and changes its sets of
 * nodes.
 */
export class Session {
  /** The connected nodes that a lookup has found for this DAG, or that the pin names as origins. */
  readonly providers = new Set<Node>()
  /**
   * The nodes that are known to have had a block of this DAG. The value is the time until which the node is used only
   * as a last resort.
   */
  readonly suppliers = new Map<Node, number>()
  /** The total size of the blocks that have arrived. */
  bytes = 0
}

/**
 * How likely a wanted block is to arrive:
 *
 * - `coming`: it was just requested from a supplier, or from a node that is sending blocks.
 * - `slow`: it is overdue, but the node that was asked is still sending data.
 * - `unanswered`: it was just requested from some other node, which has not responded yet.
 * - `missing`: no node is expected to send it.
 */
export type Outlook = 'coming' | 'slow' | 'unanswered' | 'missing'

export interface BitswapClientComponents {
  readonly libp2p: Pick<Libp2p, 'getConnections' | 'addEventListener'>
  readonly isSource: (peer: string) => boolean
  /**
   * Resolves to true for a known node that answers the block protocol (`block-client.ts`), and therefore need not be
   * asked by bitswap.
   */
  readonly isAskedOtherwise: (peer: string) => Promise<boolean>
  /** Called for each wanted block that arrives. The bytes are verified against the CID. */
  readonly onBlock: (cid: CID, bytes: Uint8Array) => void
}

export class BitswapClient {
  readonly #components: BitswapClientComponents
  /** The connected nodes by peer ID, in the order in which they connected. */
  readonly #nodes = new Map<string, Node>()
  readonly #wants = new Map<string, Wanted>()
  /** The cached result of `#likelyNodes`. Undefined if it must be computed again. */
  #likely: readonly Node[] | undefined
  /** The node that sent the most recent block. */
  #latest: Node | undefined
  #blockBytes = USUAL_BLOCK_BYTES
  /** The timer for `#tick`. It runs only while blocks are wanted. */
  #timer: NodeJS.Timeout | undefined

  constructor(components: BitswapClientComponents) {
    this.#components = components
    const { libp2p, isAskedOtherwise } = components
    libp2p.addEventListener('peer:identify', ({ detail: { protocols, connection } }) => {
      if (!protocols.includes(BITSWAP_PROTOCOL)) return
      void isAskedOtherwise(connection.remotePeer.toString()).then((isAsked) => isAsked || this.#nodeOf(connection))
    })
    libp2p.addEventListener('peer:disconnect', ({ detail }) => this.#onDisconnected(detail))
  }

  /**
   * How many blocks should be requested at a time to keep a high-latency link busy. 0 if no node is sending blocks at
   * the moment.
   */
  get usefulWants(): number {
    return this.#latest !== undefined && isSending(this.#latest)
      ? Math.min(MAX_WANTS, Math.ceil(FLIGHT_BYTES / this.#blockBytes))
      : 0
  }

  /** Requests a block from the nodes that are most likely to send it, until the signal aborts. */
  want(session: Session, cid: CID, signal: AbortSignal): void {
    if (signal.aborted) return
    const wanted = this.#track(cid, signal, () => wanted.sessions.splice(wanted.sessions.indexOf(session), 1))
    wanted.sessions.push(session)
    this.#plan(wanted)
  }

  /**
   * Requests a block from the nodes that the audience selects, until the signal aborts. Each call needs its own
   * audience.
   */
  wantFrom(audience: Audience, cid: CID, signal: AbortSignal): void {
    if (signal.aborted) return
    const wanted = this.#track(cid, signal, () => wanted.audiences.delete(audience))
    wanted.audiences.add(audience)
    void this.#askAudience(audience, wanted)
  }

  /**
   * Returns the entry of a wanted block, and creates it if necessary. When the signal aborts, `leave` is called. If no
   * other caller wants the block then, its requests are cancelled.
   */
  #track(cid: CID, signal: AbortSignal, leave: () => void): Wanted {
    const key = blockKey(cid)
    const wanted: Wanted = this.#wants.get(key) ?? {
      cid,
      key,
      sessions: [],
      audiences: new Set(),
      questions: new Map()
    }
    this.#wants.set(key, wanted)
    signal.addEventListener('abort', () => {
      leave()
      if (wanted.sessions.length + wanted.audiences.size > 0) return
      this.#wants.delete(key)
      for (const node of wanted.questions.keys()) this.#cancel(node, wanted)
    })
    this.#timer ??= setInterval(() => this.#tick(), TICK_MS).unref()
    return wanted
  }

  /**
   * Adds a provider or an origin to a session. The node is asked for the session's wanted blocks that no supplier has.
   * It is also asked whether it has the most recently wanted block, so that it can become a supplier.
   */
  addProvider(session: Session, connection: Connection): void {
    const node = this.#nodeOf(connection)
    if (node === undefined) return
    session.providers.add(node)
    const wants = [...this.#wants.values()].filter(({ sessions }) => sessions.includes(session))
    for (const wanted of wants) this.#plan(wanted)
    const newest = wants.at(-1)
    if (newest !== undefined && !newest.questions.has(node)) this.#ask(node, newest, 'have')
  }

  /** Asks all connected nodes whether they have a wanted block. */
  askAll(cid: CID): void {
    const wanted = this.#wants.get(blockKey(cid))
    if (wanted === undefined) return
    for (const node of this.#nodes.values()) if (!wanted.questions.has(node)) this.#ask(node, wanted, 'have')
  }

  outlookOf(cid: CID): Outlook {
    const wanted = this.#wants.get(blockKey(cid))
    return wanted === undefined ? 'missing' : outlookOf(wanted)
  }

  /** Rates how important the messages of a node are, based on the blocks that it was asked to send. */
  interestIn(peer: string): Interest {
    const pending = this.#nodes.get(peer)?.pending
    if (pending === undefined || pending.size === 0) return 'none'
    const isNeeded = ({ sessions, audiences }: Wanted): boolean =>
      sessions.length > 0 || audiences.values().some((audience) => audience.reliesOn(peer))
    return pending.keys().some(isNeeded) ? 'needed' : 'asked'
  }

  /** Must be called when a part of a large message has arrived. */
  onProgress(peer: string): void {
    const node = this.#nodes.get(peer)
    if (node !== undefined && node.pending.size > 0) node.heardAtMs = performance.now()
  }

  /**
   * Processes the blocks in a message, and its statements about which blocks the sender has.
   *
   * @throws if the message is malformed
   */
  onMessage(peer: string, message: Uint8Array): void {
    const node = this.#nodes.get(peer)
    if (node === undefined || this.#wants.size === 0) return
    for (const { cid, bytes } of decodeBlocks(message)) {
      const wanted = this.#wants.get(blockKey(cid))
      if (wanted !== undefined) this.#onBlock(node, wanted, bytes)
    }
    for (const { cid, has } of decodePresences(message)) {
      const wanted = this.#wants.get(blockKey(cid))
      if (wanted !== undefined) this.#onPresence(node, wanted, has)
    }
  }

  #onBlock(node: Node, wanted: Wanted, bytes: Uint8Array): void {
    node.heardAtMs = performance.now()
    if (this.#latest !== node) this.#likely = undefined
    this.#latest = node
    this.#blockBytes += (Math.max(1, bytes.length) - this.#blockBytes) * ESTIMATE_WEIGHT
    for (const other of wanted.questions.keys())
      if (other !== node && isOverdue(other.pending.get(wanted))) avoid(other, wanted)
    for (const session of wanted.sessions) session.bytes += bytes.length
    addSupplier(node, wanted)
    if (wanted.questions.has(node)) for (const audience of wanted.audiences) audience.onBlock?.(node.id)
    this.#components.onBlock(wanted.cid, bytes)
  }

  #onPresence(node: Node, wanted: Wanted, has: boolean): void {
    const question = wanted.questions.get(node)
    if (question === undefined) return
    const wasPending = question.state === 'pending'
    if (has) addSupplier(node, wanted)
    else if (node.pending.delete(wanted)) avoid(node, wanted)
    if (has && wasPending) return
    question.state = has ? 'has' : 'lacks'
    if (has || wasPending) this.#plan(wanted)
  }

  /**
   * Requests the block from the nodes that the audience selects. The request tells a node not to respond if it lacks
   * the block. Such a node sends the block later if it ever gets it.
   */
  async #askAudience(audience: Audience, wanted: Wanted): Promise<void> {
    const { libp2p, isSource } = this.#components
    // Unknown nodes are registered here so that they can be asked even if they have not completed libp2p's identify
    // exchange.
    for (const each of libp2p.getConnections()) if (!isSource(each.remotePeer.toString())) this.#nodeOf(each)
    const isDue = (node: Node): boolean => {
      const question = wanted.questions.get(node)
      return question === undefined || performance.now() - question.sinceMs >= question.repeatMs
    }
    const due = [...this.#nodes.values()].filter(isDue).map(({ id }) => id)
    for (const id of await audience.select(due)) {
      const node = this.#nodes.get(id)
      if (node === undefined || !isDue(node) || !wanted.audiences.has(audience)) continue
      this.#ask(node, wanted, 'silent', wanted.questions.has(node))
    }
  }

  /** Decides which nodes to ask next for a block that sessions want, and sends those requests. */
  #plan(wanted: Wanted): void {
    if (wanted.sessions.length === 0) return
    const outlook = outlookOf(wanted)
    if (outlook === 'coming') return
    const supplier = bestSupplier(wanted, outlook === 'slow')
    if (supplier !== undefined) this.#ask(supplier, wanted, 'block')
    if (supplier !== undefined || outlook === 'slow') return
    // The most promising node is asked for the block itself, which saves a round trip. The other nodes are only asked
    // whether they have it.
    let isGuessed = outlook === 'unanswered'
    const providers = wanted.sessions.flatMap((session) => [...session.providers])
    for (const node of [...providers, ...this.#likelyNodes()]) {
      if (!node.isConnected || wanted.questions.has(node)) continue
      const isGuess = !isGuessed && (node === this.#latest || providers.includes(node))
      this.#ask(node, wanted, isGuess ? 'block' : 'have')
      if (isGuess && isSending(node)) return
      isGuessed ||= isGuess
    }
  }

  #ask(node: Node, wanted: Wanted, request: Exclude<Request, 'cancel'>, isRepeat = false): void {
    const sinceMs = performance.now()
    const repeatMs = isRepeat ? Math.min(2 * wanted.questions.get(node)!.repeatMs, LONGEST_REPEAT_MS) : FIRST_REPEAT_MS
    wanted.questions.set(node, { state: request === 'have' ? 'asked' : 'pending', sinceMs, repeatMs })
    if (request !== 'have' && !node.pending.has(wanted)) node.pending.set(wanted, sinceMs)
    if (isRepeat) node.sender.send(wanted.key, wanted.cid, 'cancel')
    node.sender.send(wanted.key, wanted.cid, request)
  }

  /**
   * Cancels the request for a block. This is also done for the node that sent the block, because a node that runs
   * `@helia/bitswap` would otherwise ignore the next request for the same block.
   */
  #cancel(node: Node, wanted: Wanted): void {
    node.pending.delete(wanted)
    node.sender.send(wanted.key, wanted.cid, 'cancel')
  }

  #tick(): void {
    if (this.#wants.size === 0) {
      clearInterval(this.#timer)
      this.#timer = undefined
    }
    this.#likely = undefined
    const nowMs = performance.now()
    for (const wanted of this.#wants.values()) {
      for (const audience of wanted.audiences) void this.#askAudience(audience, wanted)
      if (wanted.sessions.length === 0) continue
      // Old requests are repeated, because a node drops requests when its want list is full, and a response is lost if
      // its stream fails.
      for (const [node, { state, sinceMs, repeatMs }] of wanted.questions) {
        const waitMs = state === 'pending' && isSending(node) ? LONGEST_REPEAT_MS : repeatMs
        if (nowMs - sinceMs < waitMs || !this.#isCandidate(node, wanted)) continue
        this.#ask(node, wanted, state === 'pending' ? 'block' : 'have', true)
      }
      this.#plan(wanted)
    }
  }

  #isCandidate(node: Node, { sessions }: Wanted): boolean {
    return (
      sessions.some(({ providers, suppliers }) => providers.has(node) || suppliers.has(node)) ||
      this.#likelyNodes().includes(node)
    )
  }

  /**
   * Returns the nodes that are worth asking even though they are not known to have the block: the cluster's known
   * sources, the nodes that sent blocks most recently, and the nodes that most recently connected to this node. Nodes
   * that this node dialled are mostly DHT servers, so they are added only if there are few connections.
   */
  #likelyNodes(): readonly Node[] {
    if (this.#likely !== undefined) return this.#likely
    const all = [...this.#nodes.values()].reverse()
    const earlier = all.filter(({ heardAtMs }) => Number.isFinite(heardAtMs)).sort((a, b) => b.heardAtMs - a.heardAtMs)
    const others = all.filter(({ isInbound }) => isInbound || all.length <= LIKELY_NODES)
    const strangers = [...new Set([...earlier.slice(0, LIKELY_NODES / 2), ...others])].slice(0, LIKELY_NODES)
    this.#likely = [...strangers, ...all.filter(({ id }) => this.#components.isSource(id))]
    return this.#likely
  }

  /**
   * Returns the entry for the node at the other end of a connection, and creates it if necessary. Undefined if the node
   * has no entry and the connection has closed.
   */
  #nodeOf({ remotePeer, direction, status }: Connection): Node | undefined {
    const id = remotePeer.toString()
    const known = this.#nodes.get(id)
    if (known !== undefined || status !== 'open') return known
    const sender = new WantSender({
      connection: () => this.#components.libp2p.getConnections(remotePeer).find((each) => each.status === 'open'),
      // Only the requests of a session keep the stream open. An audience may include every unknown node, and open
      // streams would prevent all those connections from being closed as idle.
      isStreamNeeded: () => node.pending.keys().some(({ sessions }) => sessions.length > 0),
      onFailed: () => {
        for (const wanted of [...node.pending.keys()]) this.#onPresence(node, wanted, false)
      }
    })
    const isInbound = direction === 'inbound'
    const node: Node = {
      id,
      isInbound,
      sender,
      pending: new Map(),
      heardAtMs: Number.NEGATIVE_INFINITY,
      isConnected: true
    }
    this.#nodes.set(id, node)
    this.#likely = undefined
    return node
  }

  #onDisconnected(peer: PeerId): void {
    const node = this.#nodes.get(peer.toString())
    if (node === undefined) return
    this.#nodes.delete(node.id)
    this.#likely = undefined
    node.isConnected = false
    node.pending.clear()
    for (const { questions, sessions } of this.#wants.values()) {
      questions.delete(node)
      for (const { providers, suppliers } of sessions) {
        providers.delete(node)
        suppliers.delete(node)
      }
    }
  }
}

const isSending = ({ heardAtMs }: Node): boolean => performance.now() - heardAtMs < SILENCE_MS

const isOverdue = (sinceMs: number | undefined): boolean =>
  sinceMs !== undefined && performance.now() - sinceMs > OVERDUE_MS

function outlookOf(wanted: Wanted): Outlook {
  let outlook: Outlook = 'missing'
  for (const [node, { state }] of wanted.questions) {
    if (state !== 'pending') continue
    if (isOverdue(node.pending.get(wanted))) {
      if (isSending(node)) outlook = 'slow'
    } else if (isSending(node) || wanted.sessions.some(({ suppliers }) => suppliers.has(node))) return 'coming'
    else if (outlook === 'missing') outlook = 'unanswered'
  }
  return outlook
}

/**
 * Returns the supplier that should be asked next for a block.
 *
 * @param isSecond - true if the block is overdue at another node that is still sending. Suppliers that are slow
 *   themselves are then skipped, because the bottleneck may be this node's own link
 */
function bestSupplier(wanted: Wanted, isSecond: boolean): Node | undefined {
  const nowMs = performance.now()
  let best: Node | undefined
  let lowest = Number.POSITIVE_INFINITY
  for (const { suppliers } of wanted.sessions) {
    for (const [node, avoidedUntilMs] of suppliers) {
      const state = wanted.questions.get(node)?.state
      if (!node.isConnected || state === 'lacks' || state === 'pending') continue
      const isBehind = isOverdue(node.pending.values().next().value)
      if (isSecond && (isBehind || avoidedUntilMs > nowMs)) continue
      const load = node.pending.size + (isBehind || avoidedUntilMs > nowMs ? LAST_CHOICE : 0)
      if (load < lowest) [best, lowest] = [node, load]
    }
  }
  return best
}

function addSupplier(node: Node, { sessions }: Wanted): void {
  for (const { suppliers } of sessions) if (!suppliers.has(node)) suppliers.set(node, 0)
}

function avoid(node: Node, { sessions }: Wanted): void {
  for (const { suppliers } of sessions) if (suppliers.has(node)) suppliers.set(node, performance.now() + AVOID_MS)
}
