/**
 * Recognises the rows that the export of a pinning service marks as unpinned. Called by `columns.ts` and
 * `json-object.ts`.
 */

import type { Entry } from './entry.ts'

export const UNPINNED: Entry = { note: 'pins left out, because the list marks them as unpinned', counted: true }

export const isUnpinnedStatus = (cell: string): boolean =>
  /^(?:unpinned|unpinning|not[ _-]?pinned|deleted|removed)$/i.test(cell.trim())

const isNo = (cell: string): boolean => /^(?:false|no|0)$/i.test(cell.trim())
const isYes = (cell: string): boolean => /^(?:true|yes|1)$/i.test(cell.trim())
/**
 * True if the cell contains a real time. Programs write a missing time as a word, a dash, zeros, Go's zero time
 * (0001-01-01) or the Unix epoch.
 */
const isTime = (cell: string): boolean => /[1-9]/.test(cell) && !/^\s*(?:0001|1970)-01-01/.test(cell)

/** Whether a cell says that the pin of its row was removed. */
export type UnpinnedTest = (cell: string) => boolean

const TESTS: readonly (readonly [title: RegExp, UnpinnedTest])[] = [
  [/^(?:pin|pinning)?(?:status|state)$/, isUnpinnedStatus],
  [/^(?:is)?pinned$/, isNo],
  [/^(?:is)?(?:unpinned|deleted|removed)$/, (cell) => isYes(cell) || isTime(cell)],
  [/^(?:(?:date|time)(?:unpinned|deleted|removed)|(?:unpin|unpinned|deleted|removed)(?:at|on|date|time))$/, isTime]
]

/**
 * Returns the test for a column that can mark a row as unpinned, or undefined for any other column.
 *
 * @param title - the column's title in lower case, without punctuation
 */
export const unpinnedTestOf = (title: string): UnpinnedTest | undefined =>
  TESTS.find(([known]) => known.test(title))?.[1]
