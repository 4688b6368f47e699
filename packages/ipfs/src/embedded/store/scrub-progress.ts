/** The state of `scrubber.ts` in the index. It is stored, because a pass can take longer than a peer runs. */

import type { BlockIndex, Change } from './block-index.ts'

/** When the last pass began, as a double. Earlier releases append a `blockKey` during a pass. */
const TIME_KEY = '/scrubbed'
const TIME_BYTES = 8
/** The other fields, as JSON. */
const PASS_KEY = '/scrub-pass'

export interface ScrubProgress {
  /** When the last complete pass began, or when the store was first used. Milliseconds since the Unix epoch. */
  readonly lastBeganAtMs: number
  /** How long that pass took, without the time for which the node did not run. */
  readonly lastTookMs?: number | undefined
  /** Undefined between two passes. */
  readonly pass?: ScrubPass | undefined
}

export interface ScrubPass {
  readonly beganAtMs: number
  tookMs: number
  /** The packs up to this number are read. */
  pack: number
  /** Packs whose list of blocks is incomplete. Their locations must be looked up in the index. */
  unlisted: number[]
}

function timeChange(atMs: number): Change {
  const value = Buffer.alloc(TIME_BYTES)
  value.writeDoubleBE(atMs)
  return { type: 'put', key: TIME_KEY, value }
}

/** Makes a pass due. */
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
