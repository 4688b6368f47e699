/** The options that say what a restore brings back besides pins and content. */

import type { ExtraKind } from '../ports.ts'
import type { RestoredKind } from './report.ts'

export interface ExtrasChoice {
  /** What to restore into any cluster. The restore fails if the backup was made without it. @default none */
  readonly extras?: readonly RestoredKind[] | undefined
  /** What to leave out on purpose. @default none */
  readonly omit?: readonly RestoredKind[] | undefined
  /** The pins to restore, given as CIDs or as names with the wildcards `*` and `?`. @default all pins */
  readonly select?: readonly string[] | undefined
}

/** Returns whether the options leave it to the restore whether it brings back this kind. */
export const isLeftOpen = (kind: ExtraKind, { extras = [], omit = [], select = [] }: ExtrasChoice): boolean =>
  select.length === 0 && !extras.includes(kind) && !omit.includes(kind)
