/**
 * A folder that is being edited. It is decoded once, changed in memory any number of times, and encoded when its CID is
 * needed. Of a sharded folder, only the shards on the way to the changed names are read. Every change records how to
 * undo it, so that a list of edits can fail as a whole.
 *
 * @see https://specs.ipfs.tech/unixfs/#dag-pb-hamtdirectory
 */

import { MAX_BLOCK_BYTES } from '../dag/cids.ts'
import { encodeDirectory, encodeShard, linkLength, MURMUR3_X64_64, type NamedNode, utf8Of } from '../import/dag-pb.ts'
import { hashOfName, labelOf, levelsOf, slotOf } from '../import/shards.ts'
import { DEFAULT_FANOUT, FANOUTS, SHARDING_THRESHOLD_BYTES } from '../import/unixfs.ts'
import type { FileStat } from '../types.ts'
import { type CidFormat, cidOf, type DecodedBlock, type EditBlocks, type Link, malformed } from './edit-blocks.ts'
import { TreeEditError } from './edits.ts'

/** An upper bound on what a link takes in a shard's block in addition to the name and CID of its entry. */
const LINK_OVERHEAD_BYTES = 128
/** An upper bound on the tags, lengths and size of one link. */
const MAX_FRAMING_BYTES = 21
/** The size of an entry with a name of one byte and a version 0 CID. Only unusual CIDs make an entry smaller. */
const SMALL_ENTRY_BYTES = 35
/** No folder whose entries fit into one block has more shards than this. */
const MAX_SHARDS_TO_MERGE = 8192

export interface FolderContext {
  readonly blocks: EditBlocks
  /** The functions that undo the changes of the current list of edits, in the order of the changes. */
  readonly undo: (() => void)[]
}

/** An entry of a folder, or the link from a shard to a shard below it. */
export interface Slot {
  /** Undefined for a link to a shard. */
  readonly name: string | undefined
  /** The bytes of the entry's name and CID, whose sum decides whether the folder is sharded. 0 for a shard. */
  readonly bytes: number
  /** Whether this editor has added the entry. */
  readonly isNew?: boolean
  /** A link is replaced by its folder when that is opened. This is not a change, and so is never undone. */
  target: Link | Folder
}

interface State {
  /** Undefined if the folder has changed since it was last encoded. */
  readonly link: Link | undefined
  readonly format: CidFormat
  readonly stat: FileStat | undefined
  /** Undefined if the folder is not sharded. */
  readonly fanout: number | undefined
  /** The keys are names, or in a shard the numbers of the slots. */
  readonly slots: Map<string | number, Slot>
  /** The sum of `bytes` over the slots. */
  readonly bytes: number
}

/** The shards from the root shard down to the place of a name, each with the name's slot in it. */
type Trail = { readonly shard: Folder; readonly key: string | number }[]

const cidLengths = new Map<string, number>()

/** Each shard of a sharded folder is also an object of this class. */
export class Folder {
  readonly #context: FolderContext
  #state: State

  /** Creates an empty folder, or with a fanout an empty shard. */
  constructor(context: FolderContext, format: CidFormat, fanout?: number) {
    this.#context = context
    this.#state = { link: undefined, format, stat: undefined, fanout, slots: new Map(), bytes: 0 }
  }

  /** Returns undefined if the block is not a folder. @throws {TreeEditError} `malformed` */
  static of(context: FolderContext, block: DecodedBlock): Folder | undefined {
    const { type, link, format, stat } = block
    if (type !== 'directory' && type !== 'shard') return undefined
    const fanout = type === 'shard' ? block.fanout : undefined
    if (type === 'shard' && (!FANOUTS.includes(fanout!) || block.hashType !== MURMUR3_X64_64))
      throw malformed(link, 'its shards have an unknown size or hash function')
    const slots = new Map<string | number, Slot>()
    const labelLength = fanout === undefined ? 0 : labelOf(0, fanout).length
    let bytes = 0
    for (const target of block.links) {
      const [label, name] = [target.name.slice(0, labelLength), target.name.slice(labelLength)]
      const key = fanout === undefined ? name : Number.parseInt(label, 16)
      if (typeof key === 'number' && !(key >= 0 && key < fanout! && labelOf(key, fanout!) === label))
        throw malformed(link, 'a link of a shard names no slot')
      if (slots.has(key)) throw malformed(link, 'two of its links are in the same slot')
      const slot = fanout !== undefined && name === '' ? shardSlot(target) : entrySlot(name, target)
      slots.set(key, slot)
      bytes += slot.bytes
    }
    const folder = new Folder(context, format)
    folder.#state = { link, format, stat, fanout, slots, bytes }
    return folder
  }

  get format(): CidFormat {
    return this.#state.format
  }

  get cidLength(): number {
    const { link, format } = this.#state
    if (link !== undefined) return link.packedCid.length
    const key = `${format.version} ${format.hash.name}`
    return cidLengths.getOrInsertComputed(key, () => cidOf(new Uint8Array(), format).bytes.length)
  }

  /** Changes the format of the folder's CID, and the given parts of its mode and time. */
  async restyle(format: CidFormat, stat?: FileStat): Promise<void> {
    this.#change({ format, stat: { ...this.#state.stat, ...stat } })
    await this.#splitIfLarge()
  }

  async get(name: string): Promise<Slot | undefined> {
    const { shard, key } = (await this.#trail(name)).at(-1)!
    const slot = shard.#state.slots.get(key)
    return slot?.name === name ? slot : undefined
  }

  async names(): Promise<string[]> {
    return (await this.#entries(Number.POSITIVE_INFINITY))!.map((slot) => slot.name!)
  }

  /** Returns the blocks of this folder on the way to a name. */
  async shardsTo(name: string): Promise<Link[]> {
    return (await this.#trail(name)).map(({ shard }) => shard.seal())
  }

  /** Returns the entries in the folder's own block, and in the shards with these packed CIDs. */
  async entriesIn(shards: ReadonlySet<string>, depth = 1): Promise<Slot[]> {
    const entries: (Slot | Slot[])[] = []
    for (const slot of this.#state.slots.values())
      if (slot.name !== undefined) entries.push(slot)
      else if (shards.has(linkOf(slot.target).packedCid))
        entries.push(await (await this.#openShard(slot, depth)).entriesIn(shards, depth + 1))
    return entries.flat()
  }

  /** Adds or replaces an entry. It must also be called after a change in a subfolder. */
  async set(name: string, target: Link | Folder): Promise<void> {
    const old = await this.get(name)
    const slot = { ...entrySlot(name, target), isNew: old === undefined || old.isNew === true }
    const trail = await this.#insert(slot)
    await this.#splitIfLarge()
    if (old === undefined || trail[0]!.key === name) return
    // Options of an upload can shard a small folder, and Kubo merges such a folder when an entry is replaced. A root
    // shard that links only to other shards is not examined for that, because it would slow down every write.
    const mayBeSmall = !slot.isNew && (this.#state.bytes > 0 || this.#state.fanout! < DEFAULT_FANOUT)
    if (slot.bytes < old.bytes || mayBeSmall) await this.#mergeIfSmall(trail)
  }

  /** Removes an entry that exists. */
  async delete(name: string): Promise<void> {
    const trail = await this.#trail(name)
    this.#unlink(trail)
    await (this.#state.fanout === undefined ? this.#splitIfLarge() : this.#mergeIfSmall(trail))
  }

  /** Replaces or removes many existing entries. Unlike `set` and `delete`, it never splits the folder into shards. */
  async rewrite(changes: ReadonlyMap<string, Link | undefined>): Promise<void> {
    let trail: Trail = []
    for (const [name, target] of changes) {
      trail = await (target === undefined ? this.#trail(name) : this.#insert(entrySlot(name, target)))
      if (target === undefined) this.#unlink(trail)
    }
    if (trail.length > 0 && this.#state.fanout !== undefined) await this.#mergeIfSmall(trail)
  }

  #unlink(trail: Trail): void {
    let rest: Slot | undefined
    for (const { shard, key } of trail.toReversed()) {
      shard.#put(key, rest)
      // A shard that is left with a single entry is replaced by that entry.
      const { slots } = shard.#state
      const [first] = slots.size > 1 ? [] : slots.values()
      rest = slots.size > 1 || (first !== undefined && first.name === undefined) ? shardSlot(shard) : first
    }
  }

  /** Encodes what has changed in this folder and below it, and returns the link to the folder. */
  seal(): Link {
    const changed: Folder[] = this.#state.link === undefined ? [this] : []
    for (const folder of changed)
      for (const { target } of folder.#state.slots.values())
        if (target instanceof Folder && target.#state.link === undefined) changed.push(target)
    for (const folder of changed.reverse()) folder.#state = { ...folder.#state, link: folder.#encode() }
    return this.#state.link!
  }

  #encode(): Link {
    const { slots, fanout, stat, format } = this.#state
    const sorted = Array.from(slots, ([key, slot]) => ({ order: typeof key === 'string' ? utf8Of(key) : key, slot }))
    sorted.sort((a, b) => (a.order < b.order ? -1 : 1))
    const links = sorted.map(({ order, slot: { name = '', target } }): NamedNode => {
      const { packedCid, dagBytes } = linkOf(target)
      return { name: fanout === undefined ? name : labelOf(order as number, fanout) + name, packedCid, dagBytes }
    })
    const used = sorted.map(({ order }) => order as number)
    const isFlat = fanout === undefined || links.length === 0
    const bytes = isFlat ? encodeDirectory(links, stat) : encodeShard(links, used, fanout, stat)
    return this.#context.blocks.make(bytes, links, format)
  }

  #change(changes?: Partial<State>): void {
    const before = this.#state
    this.#context.undo.push(() => {
      this.#state = before
    })
    this.#state = { ...before, ...changes, link: undefined }
  }

  #put(key: string | number, slot: Slot | undefined): void {
    const { slots, bytes, fanout } = this.#state
    const old = slots.get(key)
    const assign = (value: Slot | undefined) => (value === undefined ? slots.delete(key) : slots.set(key, value))
    this.#context.undo.push(() => assign(old))
    assign(slot)
    this.#change({ bytes: bytes - (old?.bytes ?? 0) + (slot?.bytes ?? 0) })
    if (fanout !== undefined && this.#state.bytes + (slots.size + 1) * LINK_OVERHEAD_BYTES > MAX_BLOCK_BYTES)
      throw new TreeEditError('too-large', 'the names in the folder are too long to fit into its blocks')
  }

  async #trail(name: string): Promise<Trail> {
    const { fanout } = this.#state
    if (fanout === undefined) return [{ shard: this, key: name }]
    const hash = await hashOfName(name)
    const trail: Trail = []
    for (let shard: Folder = this; ; ) {
      const key = slotOf(hash, trail.length, fanout)
      trail.push({ shard, key })
      const slot = shard.#state.slots.get(key)
      if (slot === undefined || slot.name !== undefined) return trail
      shard = await this.#openShard(slot, trail.length)
    }
  }

  async #openShard(slot: Slot, depth: number): Promise<Folder> {
    if (slot.target instanceof Folder) return slot.target
    const { fanout } = this.#state
    if (depth >= levelsOf(fanout!)) throw malformed(slot.target, 'its folder has too many levels of shards')
    const shard = Folder.of(this.#context, await this.#context.blocks.open(slot.target))
    if (shard === undefined || shard.#state.fanout !== fanout)
      throw malformed(slot.target, 'it is not a shard of the folder that links to it')
    slot.target = shard
    return shard
  }

  async #insert(slot: Slot): Promise<Trail> {
    for (;;) {
      await this.#context.blocks.spend()
      const trail = await this.#trail(slot.name!)
      const { shard, key } = trail.at(-1)!
      const other = shard.#state.slots.get(key)
      if (other === undefined || other.name === slot.name) {
        for (const above of trail.slice(0, -1)) above.shard.#change()
        shard.#put(key, slot)
        return trail
      }
      // Another name has this slot. It moves one level down, and the next round tries again there.
      const fanout = this.#state.fanout!
      if (trail.length >= levelsOf(fanout)) {
        const names = `${JSON.stringify(other.name!.slice(0, 80))} and ${JSON.stringify(slot.name!.slice(0, 80))}`
        throw new TreeEditError('invalid', `${names} cannot be in one large folder, because their hashes are equal`)
      }
      const below = new Folder(this.#context, shard.format, fanout)
      below.#put(slotOf(await hashOfName(other.name!), trail.length, fanout), other)
      shard.#put(key, shardSlot(below))
    }
  }

  /**
   * A folder does not record its import profile, so the version of its CID selects the rule. `unixfs-v0-2015` limits
   * the bytes of the names and CIDs, and `unixfs-v1-2025` limits the whole block.
   */
  #fitsOneBlock(slots: State['slots'], bytes: number): boolean {
    const { format, stat } = this.#state
    if (bytes > SHARDING_THRESHOLD_BYTES) return false
    if (format.version === 0) return true
    let length = encodeDirectory([], stat).length
    if (length + bytes + slots.size * MAX_FRAMING_BYTES <= SHARDING_THRESHOLD_BYTES) return true
    for (const { name, target } of slots.values()) length += linkLength(name!, linkOf(target))
    return length <= SHARDING_THRESHOLD_BYTES
  }

  async #splitIfLarge(): Promise<void> {
    const { fanout, bytes, slots } = this.#state
    if (fanout !== undefined || this.#fitsOneBlock(slots, bytes)) return
    this.#change({ fanout: DEFAULT_FANOUT, slots: new Map(), bytes: 0 })
    // In a shard, a link without a name would stand for another shard.
    if (slots.has('')) throw new TreeEditError('malformed', 'a folder that has an entry without a name cannot grow')
    for (const slot of slots.values()) await this.#insert(slot)
  }

  async #mergeIfSmall(trail: Trail): Promise<void> {
    // Hashes spread the names evenly, so one well-filled shard shows that the folder is far too large to merge.
    const sample = trail[1] === undefined ? 0 : trail[1].shard.#state.slots.size
    if (sample * this.#state.slots.size * SMALL_ENTRY_BYTES > 3 * SHARDING_THRESHOLD_BYTES) return
    // A shard that cannot be read must not prevent an edit that does not need it. The folder then stays sharded.
    const entries = await this.#entries(SHARDING_THRESHOLD_BYTES).catch(() => undefined)
    await this.#context.blocks.spend()
    if (entries === undefined) return
    const slots = new Map<string | number, Slot>(entries.map((slot) => [slot.name!, slot]))
    const bytes = entries.reduce((sum, slot) => sum + slot.bytes, 0)
    if (slots.size === entries.length && this.#fitsOneBlock(slots, bytes))
      this.#change({ fanout: undefined, slots, bytes })
  }

  /** Returns all entries, or undefined as soon as it is clear that they have more than `maxBytes`. */
  async #entries(maxBytes: number): Promise<Slot[] | undefined> {
    const entries: Slot[] = []
    const shards = [{ slot: shardSlot(this), depth: 0 }]
    let bytes = 0
    for (const [at, { slot, depth }] of shards.entries()) {
      const state = (await this.#openShard(slot, depth)).#state
      bytes += state.bytes
      for (const below of state.slots.values()) {
        if (below.name === undefined) shards.push({ slot: below, depth: depth + 1 })
        else entries.push(below)
      }
      // Each shard that has not been read yet has at least two entries, which may have short inline CIDs.
      const unread = shards.length - at - 1
      const perEntry = Math.min(SMALL_ENTRY_BYTES, entries.length === 0 ? SMALL_ENTRY_BYTES : bytes / entries.length)
      if (bytes + 2 * unread * perEntry > maxBytes) return undefined
      if (Number.isFinite(maxBytes) && shards.length > MAX_SHARDS_TO_MERGE) return undefined
    }
    return entries
  }
}

export const linkOf = (target: Link | Folder): Link => (target instanceof Folder ? target.seal() : target)

const shardSlot = (target: Link | Folder): Slot => ({ name: undefined, bytes: 0, target })

function entrySlot(name: string, target: Link | Folder): Slot {
  const cidLength = target instanceof Folder ? target.cidLength : target.packedCid.length
  return { name, bytes: utf8Of(name).length + cidLength, target }
}
