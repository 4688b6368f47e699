/** Where the proxy is meant to answer otherwise than Kubo. docs/reference/compatibility.md has the same for users. */

import type { Case } from './generate.ts'

/** What a node did with a command. */
export interface Outcome {
  readonly error?: string
  readonly result?: unknown
  readonly pins: readonly string[]
}

export interface Difference {
  readonly reason: string
  readonly applies: (generated: Case, kubo: Outcome, proxy: Outcome) => boolean
}

/** The parts of Kubo's errors that clients look for. The other wording may differ. */
export const PHRASES = [
  'not pinned',
  'pinned recursively',
  'no link named',
  'this dag node is a directory',
  'invalid path',
  'could not find'
]

export const DIFFERENCES: readonly Difference[] = []
