/**
 * A log as a list of entries after a base. It is both the content of a simulated disk, and the judges' own copy of a
 * node's log, which they build from its `persist` effects. Entries are shared, not copied.
 */

import { decodeConfig } from '../../../raft/src/core/members.ts'
import { payloadOf } from '../../../raft/src/core/record.ts'
import {
  type ClusterConfig,
  type Entry,
  EntryKind,
  type Index,
  type LogBase,
  type Term
} from '../../../raft/src/core/types.ts'
import { Violation } from '../violation.ts'

const decodedConfigs = new WeakMap<Entry, ClusterConfig>()

/** Decodes the configuration of an entry. Nodes share entries, so each is decoded only once. */
export function configOf(entry: Entry): ClusterConfig {
  let config = decodedConfigs.get(entry)
  if (config === undefined) {
    config = decodeConfig(payloadOf(entry))
    if (config === undefined) throw new Violation('config', `entry ${entry.index} holds no configuration`)
    decodedConfigs.set(entry, config)
  }
  return config
}

export class LogImage {
  base: LogBase
  /** Invariant: `entries[i].index === base.index + 1 + i`. */
  readonly entries: Entry[] = []
  /** The indexes of the entries with a configuration, in ascending order. */
  readonly configIndexes: Index[] = []

  constructor(base: LogBase, entries: readonly Entry[]) {
    this.base = base
    for (const entry of entries) this.append(entry)
  }

  get lastIndex(): Index {
    return this.base.index + this.entries.length
  }

  get lastTerm(): Term {
    const last = this.entries[this.entries.length - 1]
    return last === undefined ? this.base.term : last.term
  }

  get lastChain(): number {
    const last = this.entries[this.entries.length - 1]
    return last === undefined ? this.base.chain : last.chain
  }

  entryAt(index: Index): Entry | undefined {
    return index > this.base.index ? this.entries[index - this.base.index - 1] : undefined
  }

  /** The chain at `index`. Undefined outside of this log. */
  chainAt(index: Index): number | undefined {
    return index === this.base.index ? this.base.chain : this.entryAt(index)?.chain
  }

  termAt(index: Index): Term | undefined {
    return index === this.base.index ? this.base.term : this.entryAt(index)?.term
  }

  /** Whether this log contains the history that ends at `index` with `chain`, as entries or below its base. */
  holds(index: Index, chain: number): boolean {
    return index < this.base.index || this.chainAt(index) === chain
  }

  /** Appends an entry. Returns false, and changes nothing, if the entry does not follow the last one. */
  append(entry: Entry): boolean {
    if (entry.index !== this.lastIndex + 1) return false
    this.entries.push(entry)
    if (entry.kind === EntryKind.config) this.configIndexes.push(entry.index)
    return true
  }

  /** Drops all entries from `index` on. Returns false, and changes nothing, if `index` is not above the base. */
  truncateFrom(index: Index): boolean {
    if (index <= this.base.index) return false
    if (index > this.lastIndex) return true
    this.entries.length = index - this.base.index - 1
    const configs = this.configIndexes
    while (configs.length > 0 && (configs[configs.length - 1] as Index) >= index) configs.pop()
    return true
  }

  /** Drops all entries up to `base.index`. Does nothing if the log already begins there or later. */
  compact(base: LogBase): void {
    if (base.index <= this.base.index) return
    this.entries.splice(0, base.index - this.base.index)
    this.base = base
    const configs = this.configIndexes
    while (configs.length > 0 && (configs[0] as Index) <= base.index) configs.shift()
  }

  /** Replaces the log by an empty one after `base`. */
  reset(base: LogBase): void {
    this.entries.length = 0
    this.configIndexes.length = 0
    this.base = base
  }

  /**
   * The index of the configuration that is `back` configurations before the latest one. If the log does not have that
   * many, the index of the base.
   */
  configIndex(back: number): Index {
    const configs = this.configIndexes
    return configs.length > back ? (configs[configs.length - 1 - back] as Index) : this.base.index
  }

  /** The configuration that is `back` before the latest one. 0 is the active one. */
  config(back: number): ClusterConfig {
    const configs = this.configIndexes
    if (configs.length <= back) return this.base.config
    const entry = this.entryAt(configs[configs.length - 1 - back] as Index)
    return entry === undefined ? this.base.config : configOf(entry)
  }
}
