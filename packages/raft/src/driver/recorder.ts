/**
 * The flight recorder keeps the recent inputs of the core. If the node halts, the steps that led there can be run again
 * in a debugger (`packages/simulator/src/raft/replay.ts`), because the core is deterministic: one checkpoint of its
 * state and the inputs since then determine everything.
 *
 * It keeps two generations, each a checkpoint and the inputs that followed. When the newer one is full or old, the
 * older one is dropped and a new one begins, so there is always a checkpoint some time back. Inputs and entries are
 * kept by reference, which avoids copies and holds them in memory a little longer. Created by `parts.ts`.
 */

import { membersOf } from '../core/members.ts'
import { type CoreCheckpoint, captureCore } from '../core/raft.ts'
import type { Effect, Input, RaftCore } from '../core/types.ts'
import { digestEffects } from './effect-digest.ts'
import { InputTape } from './input-tape.ts'

/** A generation ends when it reaches one of these limits. They allow about 50,000 inputs and 4 MiB. */
const MAX_SPAN_MS = 30_000
const MAX_NUMBERS = 512 * 1024
const MAX_BYTES = 8 * 1024 * 1024
/** The measured memory of a small entry or payload besides its bytes. A name needs less. */
const ITEM_BYTES = 512

/** A checkpoint of the core, and its inputs since then. */
export interface FlightGeneration {
  readonly checkpoint: CoreCheckpoint
  /** The digest of all effects before this generation. */
  readonly startDigest: number
  readonly inputs: readonly Input[]
  /** When each input arrived, in milliseconds of the node's clock. As long as `inputs`. */
  readonly timesMs: readonly number[]
  /** The digest of all effects up to and including those of each input. As long as `inputs`. */
  readonly digests: readonly number[]
}

/** The recent inputs of a node. */
export interface FlightRecord {
  /** Why the record was made. */
  readonly reason: string
  /** At least one generation, the oldest first. Each continues where the one before ends. */
  readonly generations: readonly FlightGeneration[]
}

interface Recording {
  readonly checkpoint: CoreCheckpoint
  readonly startDigest: number
  readonly tape: InputTape
}

export interface FlightLimits {
  readonly spanMs: number
  /** Limits the numbers on the tape (`input-tape.ts`). An input takes 3 to 12. */
  readonly numbers: number
  /** Limits the memory of payloads, entries and names, with the overhead of each. */
  readonly bytes: number
}

export class FlightRecorder {
  readonly #core: RaftCore
  readonly #limits: FlightLimits
  #older: Recording | undefined
  /** Undefined if the state of the core cannot be captured. Nothing is recorded then. */
  #newer: Recording | undefined
  /** The memory of the payloads, entries and names in the inputs of `#newer`. */
  #bytes = 0
  #sinceMs: number
  #digest = 0
  /** The core has halted, and ignores further inputs. */
  #over = false

  /** @param limits - the limits of one generation */
  constructor(
    core: RaftCore,
    nowMs: number,
    limits: FlightLimits = { spanMs: MAX_SPAN_MS, numbers: MAX_NUMBERS, bytes: MAX_BYTES }
  ) {
    this.#core = core
    this.#limits = limits
    this.#sinceMs = nowMs
    this.#begin()
  }

  /** Records a step of the core. Its effects are those from `from` on. */
  note(input: Input, nowMs: number, effects: readonly Effect[], from: number): void {
    const current = this.#newer
    if (current === undefined || this.#over) return
    this.#over = effects.length > from && effects[effects.length - 1]!.type === 'halt'
    this.#digest = digestEffects(this.#digest, effects, from)
    current.tape.add(input, nowMs, this.#digest, effects, from)
    this.#bytes += bytesOf(input)
    const { spanMs, bytes } = this.#limits
    if (!current.tape.full && this.#bytes < bytes && nowMs - this.#sinceMs < spanMs) return
    this.#sinceMs = nowMs
    this.#begin()
  }

  /** Returns the current record; undefined if nothing is recorded. Later steps do not change it. */
  record(reason: string): FlightRecord | undefined {
    const generations = [this.#older, this.#newer].filter((generation) => generation !== undefined)
    if (generations.length === 0) return undefined
    return {
      reason,
      generations: generations.map(({ tape, ...start }) => ({ ...start, ...tape.read() }))
    }
  }

  #begin(): void {
    const checkpoint = captureCore(this.#core)
    if (checkpoint === undefined) return
    // Reuses the memory of the tape that is dropped.
    const tape = this.#older?.tape ?? new InputTape(this.#limits.numbers)
    tape.clear()
    this.#older = this.#newer
    this.#newer = { checkpoint, startDigest: this.#digest, tape }
    this.#bytes = 0
  }
}

/** The memory of the parts of an input that can be large. */
function bytesOf(input: Input): number {
  let bytes = 0
  if (input.type === 'propose') for (const payload of input.payloads) bytes += ITEM_BYTES + payload.length
  if (input.type !== 'receive') return bytes
  const { message } = input
  if (message.type === 'append-entries-request') {
    for (const { record } of message.entries) bytes += ITEM_BYTES + record.length
  } else if (message.type === 'install-snapshot-request') {
    for (const name of membersOf(message.base.config)) bytes += ITEM_BYTES + name.length
  }
  return bytes
}
