/**
 * Lets a number of new servers form exactly one cluster (`--bootstrap-expect`), whatever the order of their starts, restarts and partitions.
 *
 * One server proposes a cluster: a random ID and the list of its first members. Each of them accepts or refuses, and writes that to disk before it
 * answers. A server that has accepted forms the cluster once it knows that all others have accepted too. Three rules make this safe:
 *
 * 1. A server has accepted at most one proposal at a time.
 * 2. A server that has refused a proposal never accepts it. It refuses all rounds up to the highest that it has seen.
 * 3. A server drops a proposal that it has accepted only if another member has refused it.
 *
 * So a proposal that all members have accepted is never refused or dropped, and two clusters that are formed this way have no first member in common.
 * Two clusters would need twice the expected number of servers.
 *
 * The server finds out whom to propose in `bootstrap-expect-plan.ts`. `cluster/bootstrap/wait-for-cluster.ts` calls both.
 */

import { randomBytes } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import { errorMessage, Lock, type Logger } from '@quorate/base'
import { type BootstrapPromise, type Proposal, readPromise, writePromise } from '../../node/data-folder/group-file.ts'
import { rpcMethods } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'
import type { Opinion } from './bootstrap-expect-plan.ts'

const ASK_TIMEOUT_MS = 3_000
/** A proposal that skips more rounds is not from a server that follows the rules, and could use up all rounds. */
const MAX_ROUNDS_AHEAD = 1_000

export type Answer = 'accepted' | 'refused' | 'undecided'

export interface BootstrapExpectComponents {
  readonly id: string
  readonly rpc: Pick<PeerRpc, 'handle' | 'call'>
  readonly logger: Logger
}

/** Decides about one proposal. Pure. `promise` is undefined if nothing has to be written. */
export function decide(
  { round, accepted }: BootstrapPromise,
  proposal: Proposal,
  opinion: Opinion
): { readonly answer: Answer; readonly promise?: BootstrapPromise } {
  if (accepted !== undefined && isDeepStrictEqual(accepted, proposal)) return { answer: 'accepted' }
  if (proposal.round <= round) return { answer: 'refused' }
  if (proposal.round > round + MAX_ROUNDS_AHEAD) return { answer: 'undecided' }
  const next = { round: proposal.round, ...(accepted === undefined ? {} : { accepted }) }
  if (accepted !== undefined || opinion === 'never') return { answer: 'refused', promise: next }
  if (opinion === 'later') return { answer: 'undecided' }
  return { answer: 'accepted', promise: { round: proposal.round, accepted: proposal } }
}

/**
 * Drops an accepted proposal that another member has refused. The next proposal of this server must be above the rounds that the others know.
 *
 * @param rounds - as the others have answered
 */
export const drop = ({ round }: BootstrapPromise, rounds: readonly number[]): BootstrapPromise => ({
  round: Math.min(Math.max(round, ...rounds), round + MAX_ROUNDS_AHEAD)
})

export class BootstrapExpect {
  readonly #parts: BootstrapExpectComponents
  readonly #folder: string
  #promise: BootstrapPromise
  /** Of the cluster that this server is in. */
  #clusterId: string | undefined
  #opinion: (voters: readonly string[]) => Opinion = () => 'later'
  /** One decision at a time, because each is written before the next. */
  readonly #deciding = new Lock()

  private constructor(parts: BootstrapExpectComponents, folder: string, promise: BootstrapPromise) {
    this.#parts = parts
    this.#folder = folder
    this.#promise = promise
  }

  /** Answers other servers from now on. @param raftFolder - where the promise is kept */
  static async open(parts: BootstrapExpectComponents, raftFolder: string): Promise<BootstrapExpect> {
    const bootstrapExpect = new BootstrapExpect(parts, raftFolder, (await readPromise(raftFolder)) ?? { round: 0 })
    parts.rpc.handle(rpcMethods.cluster.found, async (proposal, { peer }) => {
      const isMember = proposal.voters.includes(peer) && proposal.voters.includes(parts.id)
      const answer = isMember ? await bootstrapExpect.#consider(proposal) : 'undecided'
      return { answer, round: bootstrapExpect.#promise.round }
    })
    return bootstrapExpect
  }

  /** The cluster that this server has promised to form. */
  accepted(): Proposal | undefined {
    return this.#promise.accepted
  }

  /** @param opinion - asked about each list of first members that includes this server */
  setOpinion(opinion: (voters: readonly string[]) => Opinion): void {
    this.#opinion = opinion
  }

  /** This server is in a cluster from now on, and forms no other. */
  setCluster(clusterId: string): void {
    this.#clusterId = clusterId
  }

  /** Proposes a new cluster of these servers. This one must be among them. */
  async propose(voters: readonly string[]): Promise<void> {
    const clusterId = randomBytes(16).toString('hex')
    await this.#consider({ clusterId, round: this.#promise.round + 1, voters: [...voters] })
  }

  /**
   * Asks the other members about the accepted proposal, and drops it if one of them has refused.
   *
   * @returns the members that have not accepted yet. If there are none, the cluster may be formed. Undefined if the proposal was dropped
   */
  async settle(proposal: Proposal, signal: AbortSignal): Promise<readonly string[] | undefined> {
    const { id, rpc, logger } = this.#parts
    const others = proposal.voters.filter((peer) => peer !== id)
    const answers = await Promise.all(
      others.map(async (peer) => {
        try {
          return await rpc.call(peer, rpcMethods.cluster.found, proposal, { signal, timeoutMs: ASK_TIMEOUT_MS })
        } catch (error) {
          signal.throwIfAborted()
          logger.debug({ peer, error: errorMessage(error) }, 'cannot ask a server to form a cluster yet')
          return undefined
        }
      })
    )
    if (answers.some((answer) => answer?.answer === 'refused')) {
      const rounds = answers.flatMap((answer) => answer?.round ?? [])
      await this.#deciding.run(() => this.#write(drop(this.#promise, rounds)))
      return undefined
    }
    return others.filter((_, at) => answers[at]?.answer !== 'accepted')
  }

  #consider(proposal: Proposal): Promise<Answer> {
    return this.#deciding.run(async () => {
      if (this.#clusterId !== undefined) return this.#clusterId === proposal.clusterId ? 'accepted' : 'refused'
      const { answer, promise } = decide(this.#promise, proposal, this.#opinion(proposal.voters))
      if (promise !== undefined) await this.#write(promise)
      return answer
    })
  }

  async #write(promise: BootstrapPromise): Promise<void> {
    await writePromise(this.#folder, promise)
    this.#promise = promise
  }
}
