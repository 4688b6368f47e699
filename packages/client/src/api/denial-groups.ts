/**
 * Groups the denials that refer to the same content. The same content can have several CIDs, which are called variants.
 * Each CID has its own entry in the list of denials, so that every release refuses it and includes it in backups. A
 * variant's entry has the path `/ipfs/<CID of another entry>`, and entries that are linked in this way form a group
 * (decision 0075).
 */

import type { Denial } from './denial-codec.ts'

/** Returns the CID of which this entry is a variant, or undefined if the entry is not a variant. */
export function variantOf({ cid, path }: Pick<Denial, 'cid' | 'path'>): string | undefined {
  const other = /^\/ipfs\/([^/]+)$/.exec(path)?.[1]
  return other === cid ? undefined : other
}

/**
 * Groups each denial with its variants. The groups are in list order. Each group begins with the entry that was
 * originally denied, if the list still contains it.
 */
export function groupDenials<Entry extends Pick<Denial, 'cid' | 'path'>>(all: readonly Entry[]): Entry[][] {
  const parents = new Map<string, string>()
  const topOf = (cid: string): string => {
    let top = cid
    while (parents.has(top)) top = parents.get(top)!
    return top
  }
  for (const denial of all) {
    const [own, other] = [topOf(denial.cid), topOf(variantOf(denial) ?? denial.cid)]
    if (own !== other) parents.set(own, other)
  }
  const rank = (denial: Entry): number => Number(variantOf(denial) !== undefined)
  const groups = new Map<string, Entry[]>()
  for (const denial of all) {
    const top = topOf(denial.cid)
    if (!groups.has(top)) groups.set(top, [])
    groups.get(top)!.push(denial)
  }
  return Array.from(groups.values(), (group) => group.sort((a, b) => rank(a) - rank(b)))
}
