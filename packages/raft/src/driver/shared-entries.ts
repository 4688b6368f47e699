/**
 * Entries for a node that lost some: a peer serves them, and the node checks them. A request names an entry by its
 * chain, so a peer that has this entry also has the same entries before it. The answer includes the chain before its
 * first entry, so that the node can check all of it.
 */

import { isIntact } from '../core/record.ts'
import type { Index } from '../core/types.ts'
import type { EntriesAnswer, EntriesRequest, LinkedEntry } from '../ports.ts'
import { checksum } from '../storage/checksum.ts'

/** The most record bytes in one answer. One entry is sent even if it is larger. */
const MAX_ANSWER_BYTES = 512 * 1024
const MAX_ANSWER_ENTRIES = 8192

/** @param find - returns the entry at an index, if this node has it and it has that chain */
export function serveEntries(
  find: (index: Index, chain: number) => LinkedEntry | undefined,
  { from, to, chain }: EntriesRequest
): EntriesAnswer {
  const found: LinkedEntry[] = []
  let bytes = 0
  let wanted = chain
  for (let index = to; index >= from && index > 0 && found.length < MAX_ANSWER_ENTRIES; index--) {
    const link = find(index, wanted)
    if (link === undefined) break
    bytes += link.entry.record.length
    if (bytes > MAX_ANSWER_BYTES && found.length > 0) break
    found.push(link)
    wanted = link.previousChain
  }
  found.reverse()
  return { previousChain: found[0]?.previousChain ?? 0, entries: found.map(({ entry }) => entry) }
}

/** Returns the entries of an answer if they are the requested ones, and an empty list otherwise. */
export function checkAnswer({ from, to, chain }: EntriesRequest, answer: EntriesAnswer): readonly LinkedEntry[] {
  const links: LinkedEntry[] = []
  const { entries } = answer
  const last = entries.at(-1)
  const first = entries[0]
  if (first === undefined || last === undefined || last.index !== to || last.chain !== chain || first.index < from)
    return []
  let { previousChain } = answer
  for (const [n, entry] of entries.entries()) {
    if (entry.index !== first.index + n || !isIntact(entry, previousChain, checksum)) return []
    links.push({ entry, previousChain })
    previousChain = entry.chain
  }
  return links
}
