/**
 * Detects that this server has lost its membership, either because it was removed or because its data is outdated.
 *
 * The server's own log cannot show this reliably. The leader sends no entries to a removed peer, so a peer that was
 * offline never receives the entry that removes it. Conversely, a peer that has joined again finds its earlier removal
 * in the log. The server therefore asks the members that it can reach. It does so when it has no leader, when it is
 * missing from its own Raft configuration, or when a member refuses its messages. It accepts only a response that a
 * leader has confirmed, which requires a quorum.
 *
 * If a member refuses this server as an older copy of itself, the server first stops sending Raft messages
 * (`stopMessages` of the transport). The quorum that confirms the response then does not include this server. A single
 * member therefore cannot make a majority give up its data.
 *
 * The responses also show whether another server has been recovered. That server then leads a cluster with a new ID,
 * which this server must join.
 */

import { errorMessage, type Logger } from '@quorate/base'
import type { PeerIdString } from '@quorate/client/api'
import type { NodeId, NodeStart, Raft } from '@quorate/raft'
import type { OpResult } from '../../state/log/ops.ts'
import { namesIn, namesOf } from '../consensus/member-names.ts'
import { withPeerId } from '../network/address-book.ts'
import { nameOfPeer } from '../peer-names.ts'
import { type RpcResponse, rpcMethods } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'

/** Why this peer is no longer a member with valid data, as confirmed by a leader. */
export type MembershipLoss =
  /** This peer is not in the Raft configuration under any name. */
  | { readonly type: 'removed' }
  /**
   * The peer is still a member, but this data must not be used. Either log entries that the peer acknowledged are
   * missing, or the peer has since rejoined with newer data.
   */
  | { readonly type: 'quarantined'; readonly reason: string }

/** A server of this peer's cluster that now runs a recovered cluster. */
export interface Recovery {
  readonly peer: PeerIdString
  /** Tells the operator what has happened and how to join the recovered cluster. */
  readonly message: string
}

type Answer = RpcResponse<typeof rpcMethods.cluster.membership>

export interface MembershipWatchComponents {
  readonly raft: Raft<OpResult>
  readonly rpc: PeerRpc
  readonly logger: Logger
  readonly connected: () => ReadonlySet<PeerIdString>
  /** Returns the founding ID of the cluster, or undefined if it has none. A recovered cluster keeps its founding ID. */
  readonly foundingId: () => string | undefined
}

export interface MembershipWatchInit {
  readonly id: PeerIdString
  readonly clusterId: string
  /** Identifies this start of the process. */
  readonly nodeStart: NodeStart
  /** How often to ask the other members while there is no leader (`peer_watch_interval`). */
  readonly intervalMs: number
  /** Called at most once, when the loss of the membership is confirmed. */
  readonly onLost: (loss: MembershipLoss) => void
}

function lossIn(answer: Answer, name: NodeId): MembershipLoss | undefined {
  if (answer.names.length === 0) return { type: 'removed' }
  if (answer.objection !== undefined) return { type: 'quarantined', reason: answer.objection }
  if (answer.names.includes(name)) return undefined
  return {
    type: 'quarantined',
    reason: `this data belongs to ${name}, and this peer has rejoined under a newer name since`
  }
}

export class MembershipWatch {
  readonly #components: MembershipWatchComponents
  readonly #init: MembershipWatchInit
  readonly #off: () => void
  readonly #stopping = new AbortController()
  #timer: NodeJS.Timeout | undefined
  #told = false
  #asking = false
  #refused = false
  #recovery: Recovery | undefined

  constructor(components: MembershipWatchComponents, init: MembershipWatchInit) {
    this.#components = components
    this.#init = init
    this.#off = components.raft.on('config', () => {
      if (!this.#isMember()) void this.#ask()
    })
  }

  start(): void {
    this.#timer = setInterval(() => void this.#ask(), this.#init.intervalMs)
    this.#timer.unref()
  }

  stop(): void {
    clearInterval(this.#timer)
    this.#stopping.abort()
    this.#off()
  }

  /**
   * Called when a member refuses this peer as an older copy of itself. The watch then asks the members immediately, and
   * again at each interval.
   */
  onRefused(): void {
    this.#refused = true
    void this.#ask()
  }

  /**
   * Returns the recovery of another server, if one has been detected. Returns undefined while this peer has a leader.
   * The recovery is remembered even while the recovered server is down.
   */
  recovery(): Recovery | undefined {
    if (this.#components.raft.status().leader !== undefined) this.#recovery = undefined
    return this.#recovery
  }

  #noteRecovery(peer: PeerIdString, { clusterId, confirmed, founding, peers }: Answer): void {
    const { raft, foundingId } = this.#components
    const own = foundingId()
    // A different founding ID means that this is not a recovery: the other server has lost its data and has started a
    // new cluster by mistake.
    const isUnrelated = own !== undefined && founding !== undefined && founding.id !== own
    if (clusterId === this.#init.clusterId || isUnrelated) {
      if (this.#recovery?.peer === peer) this.#recovery = undefined
      return
    }
    if (!confirmed || namesOf(raft.status().config, peer).length === 0) return
    const [address] = peers.find(({ id }) => id === peer)?.addresses ?? []
    const name = nameOfPeer(peer)
    const isCertain = own !== undefined && own === founding?.id
    const message =
      (isCertain
        ? `${name} has been recovered, and is now in the new cluster ${clusterId}. `
        : `${name} is now in cluster ${clusterId}, probably after a recovery. Check that it has your pins. `) +
      'A second recovery would split the cluster. Stop each remaining server, and let it join: ' +
      `quorate-service daemon --bootstrap ${address === undefined ? `<address of ${name}>` : withPeerId(address, peer)}`
    // Keep naming the same server, because several servers may have joined the recovered cluster already.
    if (this.#recovery === undefined || this.#recovery.peer === peer) this.#recovery = { peer, message }
  }

  #isMember(): boolean {
    const { raft } = this.#components
    return namesIn(raft.status().config).includes(raft.id)
  }

  async #ask(): Promise<void> {
    const { raft, rpc, connected, logger } = this.#components
    const { id, clusterId, nodeStart } = this.#init
    if (this.#asking || this.#told) return
    if (!this.#refused && raft.status().leader !== undefined && this.#isMember()) return
    this.#asking = true
    try {
      for (const peer of [...connected()].filter((other) => other !== id)) {
        const answer = await rpc
          .call(
            peer,
            rpcMethods.cluster.membership,
            { name: raft.id, life: nodeStart },
            { signal: this.#stopping.signal, timeoutMs: 5_000 }
          )
          .catch((error: unknown) => logger.debug({ peer, error: errorMessage(error) }, 'membership check failed'))
        if (answer !== undefined) this.#noteRecovery(peer, answer)
        if (answer === undefined || !answer.confirmed || answer.clusterId !== clusterId) continue
        // Keep asking if this member has no objection, because perhaps only another member knows that entries were
        // lost.
        const loss = lossIn(answer, raft.id)
        if (loss === undefined) continue
        this.#tell(peer, loss)
        return
      }
    } finally {
      this.#asking = false
    }
  }

  #tell(peer: PeerIdString, loss: MembershipLoss): void {
    if (this.#told || this.#stopping.signal.aborted) return
    this.#told = true
    const how = `reported by peer ${nameOfPeer(peer)} and confirmed by the leader`
    if (loss.type === 'removed') this.#components.logger.warn({ how }, 'this peer was removed from the cluster')
    else
      this.#components.logger.warn(
        { how, reason: loss.reason },
        'the consensus data of this peer is outdated or incomplete, and is no longer used'
      )
    this.#init.onLost(loss)
  }
}
