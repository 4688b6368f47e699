/** The names of all bugs that a test can plant in the core, or in the simulated parts around it. */

import { CORE_PATCHES, type CoreBug } from './core-patches.ts'

/**
 * Bugs of the simulated state machine: it applies a repeated command again, or its snapshots do not contain the
 * sessions.
 */
const APPLICATION_BUGS = ['session-ignored', 'session-not-in-snapshot'] as const

/** A member that was away refuses messages from members that joined in the meantime. */
const NETWORK_BUGS = ['newcomers-refused'] as const

export type Mutation = CoreBug | (typeof APPLICATION_BUGS | typeof NETWORK_BUGS)[number]

export const MUTATIONS: readonly Mutation[] = [
  ...(Object.keys(CORE_PATCHES) as CoreBug[]),
  ...APPLICATION_BUGS,
  ...NETWORK_BUGS
]
