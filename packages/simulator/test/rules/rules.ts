/**
 * Rules that keep the group correct. Other implementations of Raft have broken each of them. A row names the rule, the code that follows it, the tests
 * that show it, and the bugs that a test can plant to break it. `rules.test.ts` checks that every name in the table exists. `table.ts` prints the table
 * into `docs/design/raft.md`.
 *
 * A place is a file in `packages/raft/src`, followed by names that occur in it. A scenario is a file in `packages/raft/test`, followed by the name of the test
 * if the file has several; `name.txt` is a transcript in `core/interaction`. Paths that begin with `packages/` or `test/` start at the root.
 */

import { CONSENSUS_RULES } from './consensus-rules.ts'
import type { Rule } from './rule.ts'
import { STATE_RULES } from './state-rules.ts'

export const RULES: readonly Rule[] = [...CONSENSUS_RULES, ...STATE_RULES]
