/**
 * Lets a given number of new servers form exactly one cluster (`--bootstrap-expect`), in whatever order they start,
 * restart or are partitioned.
 *
 * One server proposes a cluster, which consists of a random ID and the list of its first members. Each of these members
 * accepts or refuses the proposal, and writes its decision to disk before it responds. A server that has accepted forms
 * the cluster once it knows that all the others have accepted too. Three rules make this safe:
 *
 * 1. A server accepts at most one proposal at a time.
 * 2. A server that has refused a proposal never accepts it later. It refuses all rounds up to the highest round that it
 *    has seen.
 * 3. A server drops a proposal that it has accepted only if another member has refused that proposal.
 *
 * A proposal that all members have accepted is therefore never refused or dropped, and two clusters that are formed
 * this way have no first member in common. Forming two clusters would take twice the expected number of servers.
 *
 * `bootstrap-expect-plan.ts` decides which servers to propose, and `wait-for-cluster.ts` drives both files.
 */

import { randomBytes } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import { errorMessage, Lock, type Logger } from '@quorate/base'
import { type BootstrapPromise, type Proposal, readPromise, writePromise } from '../../node/data-folder/group-file.ts'
import { rpcMethods } from '../rpc/methods.ts'
import type { PeerRpc } from '../rpc/peer-rpc.ts'
import type { Opinion } from './bootstrap-expect-plan.ts'

const ASK_TIMEOUT_MS = 3_000
/**
 * A proposal may skip at most this many rounds. A larger jump cannot come from a server that follows the rules, and
 * could exhaust the round numbers.
 */
const MAX_ROUNDS_AHEAD = 1_000

export type Answer = 'accepted' | 'refused' | 'undecided'

export interface BootstrapExpectComponents {
  readonly id: string
  readonly rpc: Pick<PeerRpc, 'handle' | 'call'>
  readonly logger: Logger
}

/**
 * Decides how to respond to one proposal, without side effects. If the result has a `promise`, it must be written to
 * disk before the response is sent.
 */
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
 * Returns the new promise after dropping an accepted proposal that another member has refused. The round is raised,
 * because this server's next proposal must be above the rounds that the others have seen.
 *
 * @param rounds - the highest rounds that the other members have reported
 */
export const drop = ({ round }: BootstrapPromise, rounds: readonly number[]): BootstrapPromise => ({
  round: Math.min(Math.max(round, ...rounds), round + MAX_ROUNDS_AHEAD)
})

export class BootstrapExpect {
  readonly #parts: BootstrapExpectComponents
  readonly #folder: string
  #promise: BootstrapPromise
  /** The ID of the cluster that this server belongs to, once it has one. */
  #clusterId: string | undefined
  #opinion: (voters: readonly string[]) => Opinion = () => 'later'
  /** Serializes the decisions, because each must be on disk before the next is made. */
  readonly #deciding = new Lock()

  private constructor(parts: BootstrapExpectComponents, folder: string, promise: BootstrapPromise) {
    this.#parts = parts
    this.#folder = folder
    this.#promise = promise
  }

  /**
   * Loads the stored promise, and starts to answer the proposals of other servers.
   *
   * @param raftFolder - the folder in which the promise is stored
   */
  static async open(parts: BootstrapExpectComponents, raftFolder: string): Promise<BootstrapExpect> {
    const bootstrapExpect = new BootstrapExpect(parts, raftFolder, (await readPromise(raftFolder)) ?? { round: 0 })
    parts.rpc.handle(rpcMethods.cluster.found, async (proposal, { peer }) => {
      const isMember = proposal.voters.includes(peer) && proposal.voters.includes(parts.id)
      const answer = isMember ? await bootstrapExpect.#consider(proposal) : 'undecided'
      return { answer, round: bootstrapExpect.#promise.round }
    })
    return bootstrapExpect
  }

  /** Returns the proposal that this server has accepted, if any. */
  accepted(): Proposal | undefined {
    return this.#promise.accepted
  }

  /** Sets the function that judges each proposed list of first members that includes this server. */
  setOpinion(opinion: (voters: readonly string[]) => Opinion): void {
    this.#opinion = opinion
  }

  /** Records that this server now belongs to a cluster, so that it refuses to form any other. */
  setCluster(clusterId: string): void {
    this.#clusterId = clusterId
  }

  /** Proposes a new cluster of the given servers, which must include this server. */
  async propose(voters: readonly string[]): Promise<void> {
    const clusterId = randomBytes(16).toString('hex')
    await this.#consider({ clusterId, round: this.#promise.round + 1, voters: [...voters] })
  }

  /**
   * Asks the other proposed members whether they accept the proposal, and drops the proposal if one of them refuses.
   *
   * @returns the members that have not accepted yet, or undefined if the proposal was dropped. An empty list means that
   *   the cluster may be formed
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
