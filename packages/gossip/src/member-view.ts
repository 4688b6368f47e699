/**
 * Converts the entries of the core's member table to the `Member` objects that callers see, and resolves conflicts
 * between names.
 */

import type { Member } from './api.ts'
import type { Entry } from './core/table.ts'

type ReadEntry = Readonly<Entry>

export function memberOf(
  { record, status, sinceMs, accusation }: Omit<ReadEntry, 'idHash'>,
  name = record.name
): Member {
  return {
    name,
    peerId: record.peerId,
    addresses: record.addresses,
    role: record.role,
    datacenter: record.datacenter,
    tags: record.tags,
    status,
    since: Math.round(sinceMs),
    permanent: status === 'left' && (record.departure === 'permanent' || (accusation?.forced ?? false) !== false)
  }
}

/**
 * Whether an administrator has removed this member from the list. Its entry stays in the table, so that it is not added
 * again when other members send its record.
 */
export const isPruned = ({ status, accusation }: ReadEntry): boolean =>
  status === 'left' && accusation?.forced === 'pruned'

const isLive = ({ status }: ReadEntry): boolean => status === 'alive' || status === 'suspect'

/** Returns the member's name in lower case, because names are compared without regard to case. */
const keyOf = ({ record }: ReadEntry): string => record.name.toLowerCase()

/**
 * Decides which member keeps a name if several members publish the same one. The member that this node first saw with
 * the name keeps it for as long as that member is alive or suspect. A member therefore cannot take over the name of
 * another member by publishing it.
 */
export class Names {
  /** Maps each name, in lower case, to the peer ID of the member that keeps the name. */
  #namedPeers = new Map<string, string>()
  readonly #entryOf: (peerId: string) => ReadEntry | undefined

  constructor(entryOf: (peerId: string) => ReadEntry | undefined) {
    this.#entryOf = entryOf
  }

  get size(): number {
    return this.#namedPeers.size
  }

  /** Returns the member that keeps this name, or undefined if no member has it. */
  named(name: string): ReadEntry | undefined {
    const key = name.toLowerCase()
    const entry = this.#entryOf(this.#namedPeers.get(key) ?? '')
    return entry !== undefined && keyOf(entry) === key ? entry : undefined
  }

  /**
   * Gives a member its name if the name is free, or if a live member can take it over from a member that has failed or
   * left. Call this whenever a member changes.
   */
  update(entry: ReadEntry): void {
    const named = this.named(entry.record.name)
    if (named === undefined || (isLive(entry) && !isLive(named)))
      this.#namedPeers.set(keyOf(entry), entry.record.peerId)
  }

  /**
   * Returns all members sorted by name, and forgets the names that no member uses any more. A member whose name belongs
   * to another member is listed as `name~suffix`, where the suffix is the end of its peer ID.
   */
  list(entries: readonly ReadEntry[]): readonly Member[] {
    for (const entry of entries) this.update(entry)
    this.#namedPeers = new Map(entries.map((entry) => [keyOf(entry), this.#namedPeers.get(keyOf(entry))!]))
    return entries.map((entry) => this.memberOf(entry)).sort((a, b) => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0))
  }

  memberOf(entry: ReadEntry): Member {
    const { name, peerId } = entry.record
    const keepsName = (this.named(name) ?? entry) === entry
    return memberOf(entry, keepsName ? name : `${name}~${peerId.slice(-6)}`)
  }
}
