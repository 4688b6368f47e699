/**
 * Joins lists that are sorted by ID, for example the pinset with the tracker's operations, or the status lists of all
 * peers. The lists are streamed, so none of them has to fit into memory.
 */

interface Item {
  readonly id: string
}

/**
 * The items that share one ID, with one element for each list. An element is undefined if its list does not contain the
 * ID.
 */
type Row<Lists extends readonly unknown[]> = {
  readonly [At in keyof Lists]: Lists[At] extends AsyncIterable<readonly (infer T)[]> ? T | undefined : never
}

/**
 * Joins lists that are sorted by ID, and yields one row for each ID. The lists are read and the rows are yielded in
 * pages, because an `await` for each item would take longer than processing the item. The next page of a list is
 * requested only after the rows from its previous page have been yielded.
 */
export async function* mergePages<const Lists extends readonly AsyncIterable<readonly Item[]>[]>(
  lists: Lists
): AsyncGenerator<readonly Row<Lists>[]> {
  const heads = lists.map((list) => ({
    iterator: list[Symbol.asyncIterator](),
    page: [] as readonly Item[],
    at: 0,
    ended: false
  }))
  try {
    for (;;) {
      await Promise.all(
        heads.map(async (head) => {
          while (!head.ended && head.at === head.page.length) {
            const step = await head.iterator.next()
            head.ended = step.done === true
            head.page = step.done === true ? [] : step.value
            head.at = 0
          }
        })
      )
      const rows: (Item | undefined)[][] = []
      while (heads.every((head) => head.ended || head.at < head.page.length)) {
        let first: string | undefined
        for (const { page, at } of heads) {
          const id = page[at]?.id
          if (id !== undefined && (first === undefined || id < first)) first = id
        }
        if (first === undefined) break
        rows.push(heads.map((head) => (head.page[head.at]?.id === first ? head.page[head.at++] : undefined)))
      }
      if (rows.length === 0) return
      yield rows as unknown as readonly Row<Lists>[]
    }
  } finally {
    await Promise.allSettled(heads.map(({ iterator }) => iterator.return?.()))
  }
}

/** Returns an empty list, as a placeholder for an input of `mergePages` that is not needed. */
export async function* noPages<T extends Item>(): AsyncGenerator<readonly T[]> {}
