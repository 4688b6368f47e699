/**
 * Sends the writes of this peer to the leader. Many writes share one call, because a call, and the batch that the leader makes of it, cost every
 * peer more than the writes in them. So writes are gathered until they are as many as those in progress: half of the callers wait for a commit
 * while the other half gathers, as at the leader itself (`proposals.ts` of `@quorate/raft`). A write never waits if at most one other is in
 * progress. Used by `raft-consensus.ts`.
 */

import type { PeerIdString } from '@quorate/client/api'
import { ApiError } from '@quorate/client/api'
import { RpcRemoteError } from '@quorate/wire'
import { MAX_PROPOSED_OPS, type ProposeOutcome } from '../rpc/schemas.ts'

/** The maximum size of one call, unless a single write is larger. */
const MAX_CALL_BYTES = 1024 * 1024

/** Sends operations to a leader. @returns the outcomes, in the order of the operations, once they are applied on this peer too */
type CallLeader = (
  leader: PeerIdString,
  ops: readonly Uint8Array[],
  signal: AbortSignal
) => Promise<readonly ProposeOutcome[]>

type Committed = Exclude<ProposeOutcome, { error: unknown }>

interface Write {
  readonly op: Uint8Array
  readonly resolve: (committed: Committed) => void
  readonly reject: (error: unknown) => void
  /** The caller has stopped waiting. */
  abandoned: boolean
  /** Called if the caller stops waiting while the write is part of a call. */
  onAbandoned: (() => void) | undefined
}

interface Lane {
  queued: Write[]
  /** The number of writes in calls that have not ended. */
  sent: number
}

export class Forwarder {
  readonly #call: CallLeader
  /** One lane for each leader to which writes are being sent. There is more than one only after a change of the leader. */
  readonly #lanes = new Map<PeerIdString, Lane>()

  constructor(call: CallLeader) {
    this.#call = call
  }

  /**
   * Resolves once the operation is applied by the leader and on this peer.
   *
   * @throws {RpcRemoteError} if the leader refused it; the errors of the call; the reason of the signal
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
    const lane = this.#lanes.get(leader) ?? { queued: [], sent: 0 }
    this.#lanes.set(leader, lane)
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
    this.#call(leader, ops, controller.signal)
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

/** Takes the writes of the next call from the queue, and drops abandoned ones. */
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
