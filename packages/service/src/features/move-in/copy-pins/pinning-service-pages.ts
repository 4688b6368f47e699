/**
 * Reads all pages of a pinning service. The API has no cursor: a request asks for the pins that were created `before` a time, and gets the newest.
 *
 * A page may end among pins that share a time. So the next request names the second oldest time of the page, and gets those of the oldest again. Only
 * times that the service has written are sent, because its precision is unknown. If more pins share a time than a page holds, filters find the rest.
 *
 * @see https://ipfs.github.io/pinning-services-api-spec/
 */

export const STATUSES = ['queued', 'pinning', 'pinned', 'failed'] as const

/** The most requests that search among the pins of one time. */
const MAX_SCAN_REQUESTS = 5000

export interface Listed {
  /** Differs for each request to pin. */
  readonly id: string
  readonly name: string
  /** As the service has written it. */
  readonly created: string
  readonly createdNs: bigint
}

export interface Page<Item> {
  /** The number of all matches. Some services give the length of the page instead. */
  readonly count: number
  readonly items: readonly Item[]
}

export interface PageFilter {
  readonly before?: string | undefined
  readonly status?: string
  /** A part of the name. */
  readonly name?: string
}

type ReadPage<Item> = (filter: PageFilter) => Promise<Page<Item>>

/** Yields each pin once, the newest first. @param onGap - is told if pins may be missing */
export async function* readAllPages<Item extends Listed>(
  readPage: ReadPage<Item>,
  onGap: (reason: string) => void
): AsyncGenerator<Item> {
  let page = await readPage({})
  const total = page.count
  let read = 0
  let longestPage = 0
  let cursor: Item | undefined
  /** The pins that were yielded, and that are older than the cursor. */
  let seen = new Set<string>()
  /** The latest time whose pins did not fit on a page. */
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

/** How many pins have the one time of a page that shows `shown` of them. Infinite if the page is full, and the service does not count. */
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
 * Yields further pins of one time. It asks for each status, and then for parts of names, which grow until their pins fit on a page.
 *
 * @param readPage - its pages begin with the pins of that time
 * @param known - a full page of them
 * @param seen - the IDs of those that were yielded. The others are added
 * @param wanted - how many there are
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
    // The service ignores the filter.
    if (items.some((item) => !item.name.toLowerCase().includes(name.toLowerCase()))) return
    if (tied.length < known.length) continue
    // A part that has found new pins is the most likely to find more.
    if (unseen.length > 0) filters.unshift(...longer(name))
    else filters.push(...longer(name))
    filters.length = Math.min(filters.length, left)
  }
}
