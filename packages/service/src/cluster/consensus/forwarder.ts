/**
 * Forwards the writes of this peer to the leader in batches. Each RPC call has an overhead, and makes the leader append
 * a batch to its log. Those two cost more than the writes themselves, so fewer calls are much cheaper. Used by
 * `proposer.ts`.
 *
 * New writes are queued until the queue has as many writes as are in flight, which means sent but not answered yet. For
 * example, with 100 concurrent writers, about 50 wait for a commit while the next 50 collect in the queue. If at most
 * one write is in flight, a new write is sent at once. The leader batches its own proposals in the same way
 * (`proposals.ts` of `@quorate/raft`).
 */

import { ApiError, type PeerIdString } from '@quorate/client/api'
import { RpcRemoteError } from '@quorate/wire'
import { MAX_PROPOSED_OPS, type ProposeOutcome } from '../rpc/schemas.ts'

/** The maximum size of one call, unless a single write is larger. */
const MAX_CALL_BYTES = 1024 * 1024

/**
 * Sends operations to a leader.
 *
 * @param call - is aborted when no writer waits any more. The function may also abort it itself
 * @returns one outcome for each operation, in the same order, after this peer has applied the operations too
 */
type CallLeader = (
  leader: PeerIdString,
  ops: readonly Uint8Array[],
  call: AbortController
) => Promise<readonly ProposeOutcome[]>

type Committed = Exclude<ProposeOutcome, { error: unknown }>

interface Write {
  readonly op: Uint8Array
  readonly resolve: (committed: Committed) => void
  readonly reject: (error: unknown) => void
  /** True if the writer has stopped waiting for the result. */
  abandoned: boolean
  /** Called if the writer stops waiting after the write was sent. */
  onAbandoned: (() => void) | undefined
}

interface Lane {
  queued: Write[]
  /** The number of writes in flight to this leader. */
  sent: number
}

export class Forwarder {
  readonly #call: CallLeader
  /** The queue of writes for each leader. There is more than one queue only just after the leader has changed. */
  readonly #lanes = new Map<PeerIdString, Lane>()

  constructor(call: CallLeader) {
    this.#call = call
  }

  /**
   * Sends an operation to the leader. Resolves once both the leader and this peer have applied it.
   *
   * @throws {RpcRemoteError} if the leader refused the operation
   * @throws any error of the RPC call, or the reason of `signal` if it aborts
   */
  async propose(leader: PeerIdString, op: Uint8Array, signal: AbortSignal): Promise<Committed> {
    signal.throwIfAborted()
    const { promise, resolve, reject } = Promise.withResolvers<Committed>()
    const write: Write = { op, resolve, reject, abandoned: false, onAbandoned: undefined }
    const onAbort = (): void => {
      write.abandoned = true
      reject(signal.reason)
      write.onAbandoned?.()
    }
    signal.addEventListener('abort', onAbort, { once: true })
    const lane = this.#lanes.getOrInsertComputed(leader, () => ({ queued: [], sent: 0 }))
    lane.queued.push(write)
    this.#send(leader, lane)
    try {
      return await promise
    } finally {
      signal.removeEventListener('abort', onAbort)
    }
  }

  #send(leader: PeerIdString, lane: Lane): void {
    if (lane.queued.length < lane.sent) return
    const writes = takeWrites(lane)
    if (writes.length === 0) {
      if (lane.sent === 0) this.#lanes.delete(leader)
      return
    }
    lane.sent += writes.length
    const controller = new AbortController()
    let waiting = writes.length
    for (const write of writes) {
      write.onAbandoned = () => {
        if (--waiting === 0) controller.abort(new DOMException('no caller waits for the call', 'AbortError'))
      }
    }
    const ops = writes.map(({ op }) => op)
    this.#call(leader, ops, controller)
      .then(
        (outcomes) => {
          for (const [at, write] of writes.entries()) settle(write, leader, outcomes[at])
        },
        (error: unknown) => {
          for (const { reject } of writes) reject(error)
        }
      )
      .finally(() => {
        lane.sent -= writes.length
        this.#send(leader, lane)
      })
  }
}

/** Takes the writes for the next call from the queue. Writes that nobody waits for any more are dropped. */
function takeWrites(lane: Lane): readonly Write[] {
  const writes: Write[] = []
  let [taken, bytes] = [0, 0]
  for (const write of lane.queued) {
    if (writes.length > 0 && (writes.length === MAX_PROPOSED_OPS || bytes + write.op.length > MAX_CALL_BYTES)) break
    taken++
    if (write.abandoned) continue
    writes.push(write)
    bytes += write.op.length
  }
  lane.queued = lane.queued.slice(taken)
  return writes
}

function settle({ resolve, reject }: Write, leader: PeerIdString, outcome: ProposeOutcome | undefined): void {
  if (outcome === undefined) reject(new RpcRemoteError(leader, 'OutcomeUnknownError', '', 'the leader sent no outcome'))
  else if ('error' in outcome) {
    const { name, code, message } = outcome.error
    const isDiskFull = name === 'ApiError' && code === 'disk-full'
    reject(isDiskFull ? new ApiError(code, message) : new RpcRemoteError(leader, name, code, message))
  } else resolve(outcome)
}
