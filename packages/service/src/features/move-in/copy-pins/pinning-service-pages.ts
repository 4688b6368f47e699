/**
 * Reads all pages of a pinning service's list of pins. The API has no cursor. A request asks for the pins that were
 * created `before` a given time, and gets the newest of them.
 *
 * A page may end in the middle of a group of pins with the same creation time. So the next request uses the second
 * oldest time of the page as `before`, and gets the pins with the oldest time again. Only timestamps that the service
 * itself has returned are sent, because its precision is unknown. If more pins have the same time than fit on a page,
 * filters by status and name find the rest.
 *
 * @see https://ipfs.github.io/pinning-services-api-spec/
 */

export const STATUSES = ['queued', 'pinning', 'pinned', 'failed'] as const

/** Maximum number of filtered requests that are made to find the pins with one creation time. */
const MAX_SCAN_REQUESTS = 5000

export interface Listed {
  /** Identifies the entry in the list. It is unique even if a CID is pinned several times. */
  readonly id: string
  readonly name: string
  /** The creation time exactly as the service reported it. */
  readonly created: string
  readonly createdNs: bigint
}

export interface Page<Item> {
  /** Total number of pins that match the request. Some services report the length of the page instead. */
  readonly count: number
  readonly items: readonly Item[]
}

export interface PageFilter {
  readonly before?: string | undefined
  readonly status?: string
  /** Matches the pins whose name contains this text. */
  readonly name?: string
}

type ReadPage<Item> = (filter: PageFilter) => Promise<Page<Item>>

/** Yields each pin once, newest first. @param onGap - called with the reason if pins may be missing */
export async function* readAllPages<Item extends Listed>(
  readPage: ReadPage<Item>,
  onGap: (reason: string) => void
): AsyncGenerator<Item> {
  let page = await readPage({})
  const total = page.count
  let read = 0
  let longestPage = 0
  let cursor: Item | undefined
  /** IDs of the pins that were already yielded, but will appear again because they are older than the cursor. */
  let seen = new Set<string>()
  /** The last creation time encountered for which not all pins could be found. */
  let crowded: string | undefined
  for (;;) {
    longestPage = Math.max(longestPage, page.items.length)
    const items = page.items
      .filter(({ createdNs }) => cursor === undefined || createdNs < cursor.createdNs)
      .sort((a, b) => Number(b.createdNs - a.createdNs))
    const oldest = items.at(-1)
    if (oldest === undefined) break
    const unseen = items.filter(({ id }) => !seen.has(id))
    read += unseen.length
    yield* unseen
    const tied = items.filter(({ createdNs }) => createdNs === oldest.createdNs)
    const secondOldest = items.at(-1 - tied.length)
    const next = await readPage({ before: (secondOldest ?? oldest).created })
    const wanted = secondOldest === undefined ? countTied(page, next, tied.length, longestPage) : tied.length
    if (wanted > tied.length) {
      const before = cursor?.created
      for (const { id } of tied) seen.add(id)
      for await (const item of scanTied((filter) => readPage({ before, ...filter }), tied, seen, wanted)) {
        read++
        yield item
      }
      if (seen.size < wanted) crowded = oldest.created
    }
    seen = new Set(secondOldest === undefined ? [] : tied.map(({ id }) => id))
    cursor = secondOldest ?? oldest
    page = next
  }
  const gap = describeGap(read, total, crowded, longestPage)
  if (gap !== undefined) onGap(gap)
}

/**
 * Returns the total number of pins with one creation time, given a page that contains only `shown` pins with that time.
 * Returns infinity if the page is full and the service reports no total.
 */
function countTied(page: Page<Listed>, next: Page<Listed>, shown: number, longestPage: number): number {
  if (page.count > page.items.length) return page.count - next.count
  const { length } = next.items
  const isFull = length > 0 && next.count <= length && shown >= Math.max(2, longestPage, length)
  return isFull ? Number.POSITIVE_INFINITY : shown
}

function describeGap(
  read: number,
  total: number,
  crowded: string | undefined,
  longestPage: number
): string | undefined {
  const cause =
    crowded === undefined
      ? 'Either pins were removed meanwhile, or it does not page by time'
      : `More pins were created at ${crowded} than its page of ${longestPage} holds, and its filters did not find all`
  if (read < total) return `the service counts ${total} pins, and has listed ${read}. ${cause}`
  if (crowded === undefined || read === total) return undefined
  return `the service may have more than the ${read} pins that it has listed. ${cause}`
}

/**
 * Yields the remaining pins that have the same creation time. It filters by each status, and then by parts of names. A
 * part is made longer until its matches fit on one page.
 *
 * @param readPage - returns pages that begin with the pins of that time
 * @param known - one full page of such pins
 * @param seen - the IDs of the pins that were already yielded. This function adds the IDs that it yields
 * @param wanted - the total number of pins with that time
 */
async function* scanTied<Item extends Listed>(
  readPage: ReadPage<Item>,
  known: readonly Item[],
  seen: Set<string>,
  wanted: number
): AsyncGenerator<Item> {
  const { createdNs } = known[0]!
  const letters = new Set(known.flatMap(({ name }) => [...name]))
  if (letters.size > 0) for (const digit of '0123456789') letters.add(digit)
  const longer = (start: string): PageFilter[] => [...letters].map((letter) => ({ name: start + letter }))
  const filters: PageFilter[] = [...STATUSES.map((status) => ({ status })), ...longer('')]
  for (let left = MAX_SCAN_REQUESTS; left > 0 && seen.size < wanted && filters.length > 0; left--) {
    const filter = filters.shift()!
    const { items } = await readPage(filter)
    const tied = items.filter((item) => item.createdNs === createdNs)
    const unseen = tied.filter(({ id }) => !seen.has(id))
    for (const item of unseen) {
      seen.add(item.id)
      for (const letter of item.name) letters.add(letter)
      yield item
    }
    const { name } = filter
    if (name === undefined) continue
    // A pin that does not match shows that the service ignores the name filter.
    if (items.some((item) => !item.name.toLowerCase().includes(name.toLowerCase()))) return
    if (tied.length < known.length) continue
    // A part of a name that has found new pins is the most likely to find more, so its extensions are tried first.
    if (unseen.length > 0) filters.unshift(...longer(name))
    else filters.push(...longer(name))
    filters.length = Math.min(filters.length, left)
  }
}
