/**
 * Stores the progress of the scrub (`scrubber.ts`, the periodic check of all blocks) in the index. A pass can take
 * longer than a peer stays up, so it must be able to resume after a restart.
 */

import type { BlockIndex, Change } from './block-index.ts'

/**
 * Key of the time when the last pass began, stored as a double. Earlier releases appended a `blockKey` to the value
 * during a pass.
 */
const TIME_KEY = '/scrubbed'
const TIME_BYTES = 8
/** Key of the other fields of `ScrubProgress`, stored as JSON. */
const PASS_KEY = '/scrub-pass'

export interface ScrubProgress {
  /** When the last complete pass began, or when the store was first used. Milliseconds since the Unix epoch. */
  readonly lastBeganAtMs: number
  /** How long the last complete pass took, excluding time during which the node was stopped. */
  readonly lastTookMs?: number | undefined
  /** The pass that is in progress. Undefined between passes. */
  readonly pass?: ScrubPass | undefined
}

export interface ScrubPass {
  readonly beganAtMs: number
  tookMs: number
  /** All packs up to this number have been checked. */
  pack: number
  /** Packs whose blocks could not all be listed because of damage. Their blocks must be found by scanning the index. */
  unlisted: number[]
}

function timeChange(atMs: number): Change {
  const value = Buffer.alloc(TIME_BYTES)
  value.writeDoubleBE(atMs)
  return { type: 'put', key: TIME_KEY, value }
}

/** Returns an index change that makes the next scrub pass due immediately. */
export const scrubAtOnce = (): Change => timeChange(0)

export function scrubChanges({ lastBeganAtMs, ...rest }: ScrubProgress): Change[] {
  return [timeChange(lastBeganAtMs), { type: 'put', key: PASS_KEY, value: Buffer.from(JSON.stringify(rest)) }]
}

export function loadScrubProgress(index: BlockIndex): ScrubProgress | undefined {
  const time = Buffer.from(index.get(TIME_KEY) ?? [])
  if (time.length < TIME_BYTES || !Number.isFinite(time.readDoubleBE())) return undefined
  const lastBeganAtMs = time.length > TIME_BYTES ? 0 : time.readDoubleBE()
  try {
    const { lastTookMs, pass } = JSON.parse(Buffer.from(index.get(PASS_KEY) ?? []).toString()) as ScrubProgress
    const isValid =
      pass !== undefined && [pass.beganAtMs, pass.tookMs, pass.pack, ...pass.unlisted].every(Number.isFinite)
    return { lastBeganAtMs, lastTookMs, pass: isValid ? pass : undefined }
  } catch {
    return { lastBeganAtMs }
  }
}
