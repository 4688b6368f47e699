/** The JSON of a mirror: how far this datacenter has copied the pins of another one. */

import type { Codec } from './json.ts'
import * as s from './shape.ts'

/** `comparing`: it compares both pinsets. `following`: it copies each change. `waiting`: `error` says for what. */
export const mirrorStates = ['comparing', 'following', 'waiting'] as const

const mirrorStatus = {
  /** The datacenter that the pins come from. */
  from: s.text,
  state: s.oneOf(mirrorStates),
  /** For how long the other datacenter has had changes that are not copied yet, or has not answered. 0: everything is copied. */
  lagMs: s.integer,
  /** Pins that were copied or changed, since the leader has begun to lead. */
  copied: s.integer,
  removed: s.integer,
  /** Pins that this datacenter refuses. It tries them again each minute. */
  refused: s.integer,
  error: s.omitEmpty(s.text)
}
export interface MirrorStatus extends s.Shape<typeof mirrorStatus> {}
export const mirrorCodec: Codec<MirrorStatus> = s.object('mirror', mirrorStatus)
