/**
 * Checks that a few registers are linearizable (Herlihy and Wing, 1990): all writes and reads have one order in which
 * each takes effect at a moment between its call and its answer, and each read returns the latest write. The judge sees
 * only calls and answers, not logs. Linearizability is local, so each register is checked by itself.
 *
 * All written values differ, so each read identifies its write and no search is needed (Gibbons and Korach, "Testing
 * Shared Memories", 1997). A write and its reads form a cluster. Its zone lies between the first of its answers and the
 * last of its calls. If the first answer comes before the last call, the register must hold the value for the whole
 * zone (a forward zone), so forward zones must not overlap. Otherwise all calls of the cluster overlapped at some
 * moment (a backward zone), and any moment in the zone will do, unless a forward zone of another value covers all of
 * it.
 *
 * A write with an unknown outcome may take effect at any time or never. It counts only if a read returned it.
 */

import { Violation } from '../../violation.ts'

/** The number of registers. */
export const REGISTERS = 8

/** A call of a client. */
export interface Operation {
  readonly register: number
  /**
   * The written value. Undefined for a read. Every write has a different value above 0, which is the initial value of
   * the registers.
   */
  readonly written: number | undefined
  readonly calledAt: number
  /** Undefined if the call was not answered, or its outcome is unknown. */
  answeredAt: number | undefined
  /** The value that a read returned. */
  seen: number | undefined
  /** Whether the write is known to have no effect, now and later. */
  failed: boolean
}

/** All calls that concern one value, and the time in which the register had it. */
interface Cluster {
  readonly value: number
  /** The time at which the write was called. */
  writtenFrom: number
  firstAnswer: number
  lastCall: number
}

export class Linearizability {
  readonly #operations: Operation[] = []
  #now = 0

  /** @param written - the value, for a write */
  called(register: number, written: number | undefined): Operation {
    const operation: Operation = {
      register,
      written,
      calledAt: ++this.#now,
      answeredAt: undefined,
      seen: undefined,
      failed: false
    }
    this.#operations.push(operation)
    return operation
  }

  answered(operation: Operation, seen?: number): void {
    operation.answeredAt = ++this.#now
    operation.seen = seen
  }

  /** Judges the complete run. @throws {Violation} if no order of the calls explains the results */
  judge(): void {
    for (let register = 0; register < REGISTERS; register++) {
      const operations = this.#operations.filter((operation) => operation.register === register)
      judgeRegister(register, operations)
    }
  }
}

/** @throws {Violation} if no order of the calls on one register explains the results. Requires unique values. */
function judgeRegister(register: number, operations: readonly Operation[]): void {
  const broken = (what: string): Violation => new Violation('linearizable', `register ${register}: ${what}`)
  const clusters = new Map<number, Cluster>()
  // The initial value counts as written, and answered, before all calls.
  clusters.set(0, { value: 0, writtenFrom: 0, firstAnswer: 0, lastCall: 0 })
  const refused = new Set<number>()
  for (const { written, calledAt, answeredAt, failed } of operations) {
    if (written === undefined) continue
    if (failed) refused.add(written)
    const firstAnswer = answeredAt ?? Number.POSITIVE_INFINITY
    clusters.set(written, { value: written, writtenFrom: calledAt, firstAnswer, lastCall: calledAt })
  }
  for (const { seen, calledAt, answeredAt } of operations) {
    if (seen === undefined || answeredAt === undefined) continue
    const cluster = clusters.get(seen)
    if (cluster === undefined) throw broken(`a read returned ${seen}, which was never written`)
    if (refused.has(seen)) throw broken(`a read returned ${seen}, but the write of it failed`)
    if (answeredAt < cluster.writtenFrom) throw broken(`a read returned ${seen} before it was written`)
    cluster.firstAnswer = Math.min(cluster.firstAnswer, answeredAt)
    cluster.lastCall = Math.max(cluster.lastCall, calledAt)
  }
  // A write without any answer may never have taken effect, so it needs no zone.
  judgeZones(
    [...clusters.values()].filter(({ firstAnswer }) => firstAnswer < Number.POSITIVE_INFINITY),
    broken
  )
}

function judgeZones(clusters: readonly Cluster[], broken: (what: string) => Violation): void {
  const forward = clusters.filter(({ firstAnswer, lastCall }) => firstAnswer < lastCall)
  forward.sort((a, b) => a.firstAnswer - b.firstAnswer)
  for (let i = 1; i < forward.length; i++) {
    const [one, other] = [forward[i - 1] as Cluster, forward[i] as Cluster]
    if (other.firstAnswer < one.lastCall) {
      throw broken(
        `it held ${one.value} from ${one.firstAnswer} to ${one.lastCall} and ${other.value} from ${other.firstAnswer} to ${other.lastCall}`
      )
    }
  }
  for (const { value, firstAnswer, lastCall } of clusters) {
    if (firstAnswer < lastCall) continue
    // Forward zones are sorted and do not overlap. So only the last one that begins before this zone can contain it.
    const holder = forward.findLast((zone) => zone.firstAnswer < lastCall)
    if (holder !== undefined && firstAnswer < holder.lastCall) {
      throw broken(
        `it held ${holder.value} from ${holder.firstAnswer} to ${holder.lastCall}, so that there was no moment for ${value}, from ${lastCall} to ${firstAnswer}`
      )
    }
  }
}
