/**
 * Runs a flight record (`packages/raft/src/driver/recorder.ts`) through the real core: the same state, and the same
 * inputs at the same times. At each step the effects must be the recorded ones. Then the run shows exactly what the
 * node did, and a debugger can follow it.
 */

import { readFile } from 'node:fs/promises'
import { isDeepStrictEqual } from 'node:util'
import { serialize } from 'node:v8'
import { captureCore, restoreCore } from '../../../raft/src/core/raft.ts'
import type { Effect, Input, NodeId, RaftCore } from '../../../raft/src/core/types.ts'
import { digestEffects } from '../../../raft/src/driver/effect-digest.ts'
import { decodeFlightRecord } from '../../../raft/src/driver/flight-record.ts'
import type { FlightGeneration } from '../../../raft/src/driver/recorder.ts'
import { checksum } from '../../../raft/src/storage/checksum.ts'
import { describeEffect, describeInput } from './describe.ts'

export interface ReplayOptions {
  /** The number of last steps to describe in words. @default 40 */
  readonly lastSteps?: number
  /** Called before each step with the core that is about to execute it. Set a breakpoint here. */
  readonly onStep?: (step: number, input: Input, core: RaftCore) => void
}

export interface ReplayReport {
  readonly node: NodeId
  /** Why the record was made. */
  readonly reason: string
  /** The number of inputs that were replayed. Ends at the first difference, if there is one. */
  readonly steps: number
  /** The time between the first and the last input, in milliseconds. */
  readonly spanMs: number
  /**
   * The first step, counted from 1, after which this core differs from the recorded one. Undefined if there is no
   * difference.
   */
  readonly differsAt: number | undefined
  /** Why the core halted, if it did. */
  readonly halted: string | undefined
  /** The last steps, oldest first: one line for the input, then one for each effect. */
  readonly transcript: readonly string[]
}

/**
 * Replays a flight record.
 *
 * @param file - the path of a record, or its bytes
 * @throws {FlightRecordError} when the record is damaged, not a flight record, or of a newer version
 * @throws {Error} the error of the file system, when the file cannot be read
 *
 * @example
 * const { differsAt, halted, transcript } = await replayFlightRecord('flight-2026-11-21T14-00-00-000Z.record')
 * console.log(transcript.join('\n'), halted ?? 'it did not halt', differsAt ?? 'as recorded')
 */
export async function replayFlightRecord(
  file: string | Uint8Array,
  { lastSteps = 40, onStep }: ReplayOptions = {}
): Promise<ReplayReport> {
  const { reason, generations } = decodeFlightRecord(typeof file === 'string' ? await readFile(file) : file)
  const [first] = generations
  const last: { readonly step: number; readonly nowMs: number; readonly input: Input; readonly effects: Effect[] }[] =
    []
  let steps = 0
  let differs = false
  let halted: string | undefined
  let core: RaftCore | undefined
  for (const generation of generations) {
    // A generation begins with the state at the end of the one before. If this core has the same state, it continues.
    differs ||= core !== undefined && !isSameState(core, generation)
    if (differs) break
    core ??= restoreCore(generation.checkpoint, checksum)
    let digest = generation.startDigest
    for (const [at, input] of generation.inputs.entries()) {
      steps++
      onStep?.(steps, input, core)
      const nowMs = generation.timesMs[at]!
      const effects: Effect[] = []
      core.step(input, nowMs, effects)
      last.push({ step: steps, nowMs, input, effects })
      if (last.length > lastSteps) last.shift()
      for (const effect of effects) if (effect.type === 'halt') halted = effect.reason
      digest = digestEffects(digest, effects, 0)
      differs = digest !== generation.digests[at]
      if (differs) break
    }
  }
  const times = generations.flatMap(({ timesMs }) => timesMs)
  return {
    node: first?.checkpoint.id ?? '',
    reason,
    steps,
    spanMs: (times[steps - 1] ?? 0) - (times[0] ?? 0),
    differsAt: differs ? steps : undefined,
    halted,
    transcript: last.flatMap(({ step, nowMs, input, effects }) => [
      `${step} at ${nowMs.toFixed(3)}: ${describeInput(input)}`,
      ...effects.map((effect) => `    ${describeEffect(effect)}`)
    ])
  }
}

/**
 * Compares serialized bytes, because equal values may be one shared object in one state and several objects in the
 * other.
 */
function isSameState(core: RaftCore, { checkpoint }: FlightGeneration): boolean {
  const plain = (value: unknown): unknown => structuredClone(value)
  const own = plain(captureCore(core))
  const recorded = plain(checkpoint)
  return serialize(own).equals(serialize(recorded)) || isDeepStrictEqual(own, recorded)
}
