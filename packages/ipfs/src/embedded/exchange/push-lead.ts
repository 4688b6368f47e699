/**
 * Decides whether the blocks of an upload leave this node only once (decision 0091). If all nodes receive them slowly,
 * the cause is probably this node's uplink. `block-pusher.ts` then sends them only to one node, the *lead*, and tells
 * the others to fetch them from there.
 */

/** A node is slow once a message to it has taken this long. */
const SLOW_MS = 250
/** It is fast again when a message has reached it at this rate, including the wait behind earlier messages. */
const FAST_BYTES_PER_MS = 16_000
const LEAST_FETCH_MS = 1000
/** A fetch shares the link with three others. At less than half of this node's rate, direct copies are faster. */
const FETCH_FACTOR = 4 * 2
/** After a failed fetch, a node gets the blocks from this node for so long. */
const DIRECT_MS = 30_000

export interface PushLeadInit<Node> {
  /** The nodes that still take part in the upload. */
  readonly nodes: () => readonly Node[]
  readonly mayLead: (node: Node) => boolean
  /** How much of the upload a node has stored, without gaps. */
  readonly storedBytes: (node: Node) => number
}

export class PushLead<Node> {
  /** The time for which failed fetches have held nodes back. */
  lostMs = 0
  readonly #init: PushLeadInit<Node>
  readonly #slow = new Set<Node>()
  readonly #directUntilMs = new Map<Node, number>()
  #lead: Node | undefined
  /**
   * The best rate of a message so far. The latest rate would mislead: the lead's answers wait behind the blocks that it
   * passes on, so a slow lead would extend its own time limit.
   */
  #bytesPerMs = 0

  constructor(init: PushLeadInit<Node>) {
    this.#init = init
  }

  /** Must be called when a node has stored a message that this node sent. */
  onSent(node: Node, bytes: number, tookMs: number): void {
    const { mayLead, storedBytes } = this.#init
    const nodes = this.#init.nodes()
    if (tookMs >= SLOW_MS) this.#slow.add(node)
    else if (bytes >= FAST_BYTES_PER_MS * tookMs) this.#slow.delete(node)
    if (!nodes.every((one) => this.#slow.has(one))) this.#lead = undefined
    else this.#lead ??= nodes.filter(mayLead).sort((a, b) => storedBytes(b) - storedBytes(a))[0]
    // A link may let a short burst pass at a higher rate.
    this.#bytesPerMs = Math.max(this.#bytesPerMs, bytes / Math.max(tookMs, SLOW_MS))
  }

  /** The time limit for fetching a message of this size from the lead. */
  fetchMs(bytes: number): number {
    return Math.max(LEAST_FETCH_MS, (FETCH_FACTOR * bytes) / this.#bytesPerMs)
  }

  /** Must be called when a node has failed to store or to fetch blocks. */
  onFailed(node: Node, fetchMs = LEAST_FETCH_MS): void {
    // The node has waited for the lead first, and then for its fetch.
    if (this.sourceOf(node) !== undefined) this.lostMs += 2 * fetchMs
    this.#directUntilMs.set(node, performance.now() + DIRECT_MS)
    if (this.#lead === node) this.#lead = undefined
  }

  /** Returns the node from which `node` should fetch its next blocks, or undefined if they must be sent. */
  sourceOf(node: Node): Node | undefined {
    if (this.#lead === undefined || this.#lead === node) return undefined
    return performance.now() < (this.#directUntilMs.get(node) ?? 0) ? undefined : this.#lead
  }
}
