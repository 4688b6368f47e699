/** Joins sorted lists by ID, for example the pinset with the operations of the tracker, or the lists of all peers. None has to fit into memory. */

interface Item {
  readonly id: string
}

/** The items with one ID, in the order of the lists; undefined for a list without it. */
type Row<Lists extends readonly unknown[]> = {
  readonly [At in keyof Lists]: Lists[At] extends AsyncIterable<readonly (infer T)[]> ? T | undefined : never
}

/**
 * Reads the lists page by page, because an `await` for each item of a long list would take longer than the work on it. The next page of a list is
 * requested when all rows before it were yielded.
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

/** An empty list, for a source that is not needed. */
export async function* noPages<T extends Item>(): AsyncGenerator<readonly T[]> {}
