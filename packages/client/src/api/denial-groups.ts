/**
 * Which denials are about the same content. Each CID has an entry of its own in the list, so that every release refuses it and saves it in a backup.
 * The entry of a variant has `/ipfs/<CID of another entry>` as its path, and entries that are connected in this way form a group (decision 0075).
 */

import type { Denial } from './denial-codec.ts'

/** The CID whose variant this entry is. Undefined for other entries. */
export function variantOf({ cid, path }: Pick<Denial, 'cid' | 'path'>): string | undefined {
  const other = /^\/ipfs\/([^/]+)$/.exec(path)?.[1]
  return other === cid ? undefined : other
}

/** In the order of the list. Each group begins with the entry that was asked for, if the list still has it. */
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
