/**
 * The state machine of a simulated node: applies committed entries in batches, flushes the state, and answers proposals
 * and reads when the state has reached them. The state is an index, a few registers, and a digest of every command in
 * order.
 *
 * Called by `node.ts`, as the real driver calls its applier. Everything takes time, and a crash loses everything after
 * the last flush.
 */

import { payloadOf } from '../../../raft/src/core/record.ts'
import { type Entry, EntryKind, type Index, type Term } from '../../../raft/src/core/types.ts'
import { SessionTable } from '../../../raft/src/sessions/session-table.ts'
import { mix32, type Prng } from '../prng.ts'
import { EventKind } from '../world.ts'
import type { StateImage } from './disk.ts'
import { TraceCode } from './history.ts'
import { REGISTERS } from './judges/linearizable.ts'
import type { Settle } from './outcome.ts'
import { serialOf, sessionPart } from './sessions.ts'
import type { NodeSurroundings, SteppedNode } from './surroundings.ts'

interface PendingProposal {
  readonly last: Index
  readonly term: Term
  readonly settle: Settle
}

interface PendingRead {
  readonly index: Index
  readonly settle: Settle
}

/** In seeds that compare states, nodes do so at multiples of this index. */
const DIGEST_EVERY_ENTRIES = 8

/** A state is corrupted at one batch in this many. */
const BREAKS_ONE_IN = 30

/** The register to which the command with this serial number writes. */
export function registerOf(serial: number): number {
  return serial % REGISTERS
}

export class SimApplier {
  /** The state, in memory. */
  state: StateImage
  readonly #node: SteppedNode
  readonly #prng: Prng
  readonly #around: NodeSurroundings
  readonly #queue: Entry[] = []
  /** The number of entries in the current batch. 0 if there is none. */
  #applying = 0
  #flushing = false
  #flushedIndex: Index = 0
  /** The sessions in the state. Present only in seeds whose clients use sessions. */
  #sessions: SessionTable | undefined
  /** In the current batch, the indexes of commands that their session refused. */
  readonly #refused = new Set<Index>()
  #proposals: PendingProposal[] = []
  #reads: PendingRead[] = []
  readonly #breaks: Prng
  #broke = false

  constructor(node: SteppedNode, prng: Prng, around: NodeSurroundings) {
    this.#node = node
    this.#prng = prng
    this.#around = around
    this.state = node.disk.image.state
    this.#breaks = prng.fork('breaks')
  }

  /** The node starts with the state of the last flush. */
  started(): void {
    this.state = this.#node.disk.image.state
    this.#flushedIndex = this.state.index
    this.#loadSessions()
  }

  #loadSessions(): void {
    this.#node.view.broken = this.state.broken === true
    const { sessions } = this.#around.profile.workload
    this.#sessions = sessions && SessionTable.of(this.state.sessions ?? [], sessions.limits)
  }

  /** The node crashed. Answers all waiting requests with `unknown`. */
  crashed(): readonly { readonly settle: Settle }[] {
    const waiting = [...this.#proposals, ...this.#reads]
    this.#queue.length = 0
    this.#applying = 0
    this.#flushing = false
    this.#proposals = []
    this.#reads = []
    return waiting
  }

  /**
   * The state as it is written to disk. It includes the sessions, which are too expensive to assemble at every step.
   */
  stored(): StateImage {
    return this.#sessions === undefined ? this.state : { ...this.state, sessions: [...this.#sessions.rows()] }
  }

  enqueue(entries: readonly Entry[]): void {
    for (const entry of entries) this.#queue.push(entry)
  }

  /** Starts the next batch if none is being applied and entries are waiting. */
  beginApply(): void {
    if (this.#applying > 0 || this.#queue.length === 0) return
    this.#applying = 1 + this.#prng.below(this.#queue.length)
    if (this.#around.profile.node.digests) {
      const untilDigest = DIGEST_EVERY_ENTRIES - (this.state.index % DIGEST_EVERY_ENTRIES)
      this.#applying = Math.min(this.#applying, untilDigest)
    }
    const delayUs = 1 + this.#prng.exponential(this.#around.profile.node.meanApplyUs)
    this.#around.world.schedule(delayUs, EventKind.applyDone, this.#node.slot, this.#node.boot, 0, undefined)
  }

  finishApply(): void {
    const { history, panel } = this.#around
    const batch = this.#queue.splice(0, this.#applying)
    this.#applying = 0
    // While this batch was being applied, a snapshot may have replaced the state and emptied the queue.
    if (batch.length > 0) {
      let { index, digest } = this.state
      const registers = this.state.registers.slice()
      for (const entry of batch) {
        index = entry.index
        digest = mix32(digest ^ entry.index)
        if (entry.kind !== EntryKind.command) continue
        const payload = payloadOf(entry)
        const serial = serialOf(payload)
        digest = mix32(digest ^ serial)
        if (this.#applies(index, payload)) registers[registerOf(serial)] = serial
        else digest = mix32(digest)
      }
      const broken = this.#breaksNow() || this.state.broken === true
      this.state = { index, digest, registers, broken }
      this.#node.view.broken = broken
      history.note(TraceCode.applied, this.#node.slot, index, digest)
      panel.stateStands(this.#node.view, this.state)
      this.#settleProposals(batch)
      this.#refused.clear()
      this.#serveReads()
      this.#node.step({ type: 'applied', index, digest: this.#reported })
      this.#maybeFlush()
    }
    this.beginApply()
  }

  /**
   * Whether this node's state is corrupted now. This simulates a memory or disk error, or an application that is not
   * deterministic. It happens once, on one node.
   */
  #breaksNow(): boolean {
    if (this.#broke || this.#around.profile.node.brokenSlot !== this.#node.slot) return false
    this.#broke = this.#breaks.below(BREAKS_ONE_IN) === 0
    return this.#broke
  }

  /** The digest that the node reports, in seeds that compare states. */
  get #reported(): number | undefined {
    const { index, digest, broken } = this.state
    if (!this.#around.profile.node.digests || index % DIGEST_EVERY_ENTRIES !== 0) return undefined
    return (broken === true ? ~digest : digest) >>> 0
  }

  /**
   * Whether the command writes to a register. It may instead open a session, repeat an earlier command, or come too
   * late.
   */
  #applies(index: Index, payload: Uint8Array): boolean {
    const table = this.#sessions
    if (table === undefined) return true
    const { mutations, panel } = this.#around
    const part = sessionPart(payload)
    if (part === undefined) return true
    if (part === 'opens') {
      table.open(index)
      return false
    }
    const admission = table.admit(index, part)
    if (admission.type === 'refused') this.#refused.add(index)
    if (admission.type === 'new') table.record(part, payload.subarray(0, 4))
    const again = admission.type === 'repeated' && mutations.has('session-ignored')
    if (admission.type !== 'new' && !again) return false
    panel.effects.tookEffect(this.#node.slot, part, index)
    return true
  }

  /** A durable snapshot replaced the state. */
  restored(state: StateImage): void {
    this.#queue.length = 0
    this.state = state
    this.#flushedIndex = state.index
    this.#loadSessions()
    this.#around.panel.stateStands(this.#node.view, state)
    this.#settleProposals(undefined)
    this.#serveReads()
  }

  /** Answers a proposal once the state has reached `last`, its last entry. */
  proposed(last: Index, term: Term, settle: Settle): void {
    this.#proposals.push({ last, term, settle })
  }

  /** Serves a read once the state has reached `index`. */
  readable(index: Index, settle: Settle): void {
    this.#reads.push({ index, settle })
    this.#serveReads()
  }

  /** @param batch - the entries that were just applied. Undefined if a snapshot replaced the state. */
  #settleProposals(batch: readonly Entry[] | undefined): void {
    const { panel, history } = this.#around
    if (!this.#proposals.some(({ last }) => last <= this.state.index)) return
    const waiting: PendingProposal[] = []
    const reached: PendingProposal[] = []
    for (const proposal of this.#proposals) (proposal.last <= this.state.index ? reached : waiting).push(proposal)
    this.#proposals = waiting
    const { slot } = this.#node
    for (const { last, term, settle } of reached) {
      const entry = batch?.[last - (batch[0] as Entry).index]
      if (entry === undefined) settle({ type: 'unknown' })
      else if (entry.term !== term) settle({ type: 'lost' })
      else {
        history.note(TraceCode.acknowledged, slot, last, term)
        panel.promises.acknowledged(slot, last, entry.chain)
        settle(this.#refused.has(last) ? { type: 'expired' } : { type: 'acknowledged', index: last, term })
      }
    }
  }

  #serveReads(): void {
    if (!this.#reads.some(({ index }) => index <= this.state.index)) return
    const { promises } = this.#around.panel
    const waiting: PendingRead[] = []
    for (const read of this.#reads) {
      if (read.index > this.state.index) {
        waiting.push(read)
        continue
      }
      if (this.state.broken === true) {
        // The state is corrupted, so the answer cannot be judged.
        read.settle({ type: 'unknown' })
        continue
      }
      promises.readServed(this.state.index)
      read.settle({ type: 'read', index: this.state.index, registers: this.state.registers })
    }
    this.#reads = waiting
  }

  #maybeFlush(): void {
    const { profile } = this.#around
    if (this.#flushing || this.state.index - this.#flushedIndex < profile.node.flushEveryEntries) return
    this.#flushing = true
    this.#flushedIndex = this.state.index
    const delayUs = 1 + this.#prng.exponential(profile.disk.meanWriteUs)
    const flushed = this.stored()
    this.#node.after(delayUs, () => {
      const { image } = this.#node.disk
      // The flush reaches the disk even if the process is paused, unless a snapshot has replaced the state.
      if (flushed.index > image.state.index) image.state = flushed
      this.#node.whenAwake(() => this.#finishFlush(flushed.index))
    })
  }

  #finishFlush(index: Index): void {
    this.#flushing = false
    this.#node.step({ type: 'compactable', index })
    this.#maybeFlush()
  }
}
