/** Selects the rows that the lists of removed pins and removed files show. */

/** Maximum number of rows. Only the most recently removed are shown, but all are counted and can be restored. */
const MAX_ROWS = 200

export interface Newest<T> {
  /** The most recently removed entries, newest first. */
  readonly rows: readonly T[]
  /** The number of all entries. */
  readonly count: number
}

/** Reads a list of any length, and keeps only its newest entries in memory. */
export async function newestRemoved<T extends { readonly removedAtMs: number }>(
  entries: AsyncIterable<T>
): Promise<Newest<T>> {
  const newest = (some: T[]) => some.sort((a, b) => b.removedAtMs - a.removedAtMs).slice(0, MAX_ROWS)
  let rows: T[] = []
  let count = 0
  for await (const entry of entries) {
    count++
    if (rows.push(entry) === 10 * MAX_ROWS) rows = newest(rows)
  }
  return { rows: newest(rows), count }
}
