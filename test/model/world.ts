/** What an operation works with: the cluster, the model, and the ways to wait and to fail. */

import { setTimeout as delay } from 'node:timers/promises'
import { ApiError, type OwnerLimits } from '@quorate/client'
import type { Backup } from './backups.ts'
import type { Cluster } from './cluster.ts'
import type { Block, Item, Items } from './items.ts'
import { ALL, Entry, ONE_COPY } from './model.ts'
import type { Peer } from './peer.ts'
import type { Takedown } from './takedown.ts'
import { Tree } from './tree.ts'

/** The product has broken a promise. */
export class Violation extends Error {
  /** A word for the promise. Shrinking keeps it. */
  readonly kind: string
  /** Whether waiting cannot help. */
  readonly isFinal: boolean

  constructor(kind: string, message: string, isFinal = false) {
    super(message)
    this.kind = kind
    this.isFinal = isFinal
  }
}

/** The model cannot know the result of a step, so the sequence ends without a verdict. */
export class Undecided extends Error {}

/** The errors after which nothing has changed. */
export const REFUSALS = ['bad-request', 'invalid-pin', 'pin-protected', 'pin-not-found', 'not-enough-allocations']
/** The peers protect the blocks of an upload for this long after they have lost its sender. */
const ABANDONED_UPLOAD_MS = 120_000
const NO_ROOM = ['disk-full', 'not-enough-allocations']

/** A pin that does not state its privacy is refused while all holders of some private content are silent. */
const lacksPrivacy = (error: unknown): boolean =>
  error instanceof ApiError && error.code === 'not-ready' && error.message.includes('--private')

export class World {
  readonly cluster: Cluster
  readonly patienceMs: number
  /** For the files of this sequence. */
  readonly folder: string
  /** The keys of the blocks that each peer may have lost without knowing it. */
  readonly harmed = new Map<Peer, Set<string>>()
  /** The IPNS names of the cluster, by their labels. */
  readonly names = new Map<string, string>()
  /** By name. */
  readonly owners = new Map<string, OwnerLimits>()
  /** By owner. The operators' tree has the key `undefined`. */
  readonly trees = new Map<string | undefined, Tree>()
  /** The number of changes of trees that had new bytes. */
  treeChanges = 0
  /** What the name `feed` points to. */
  feed: Entry | undefined
  /** The item whose first block is denied or erased. */
  takedown: Takedown | undefined
  /** The backups in the target, the oldest first. */
  backups: Backup[] = []
  /** Whether a file of the target has been damaged. */
  isTargetHarmed = false
  /** The options of the follow. */
  followOptions = ONE_COPY
  /** The leader has acted on all expiries until then. */
  expiredUntilMs = 0
  /** The latest short expiry that was sent. */
  soonMs = Infinity
  /**
   * Pins that the manual allows without a claim: shards of failed uploads, CAR parts, and shards that an operator has
   * pinned. `judge` resets it when it finds no such pin.
   */
  mayHaveLeftovers = false
  /** Whether a peer has been stopped, or has lost something. `judge` resets it when the cluster has recovered. */
  hadFault = false
  /** When `judge` last reset `hadFault`, as a value of `performance.now()`. */
  recoveredAtMs = -Infinity
  /** Whether a node has lost its index or blocks. */
  hadLoss = false
  /** A rebuild takes long, so a sequence has only one. */
  hadRebuild = false
  /** The entries that a newer version has replaced. */
  readonly replaced = new Set<Entry>()
  /** Whether collections run beside the step, so that blocks without a claim may go at any moment. */
  isCollecting = false
  /** Whether a request may be refused for lack of room. */
  mayLackRoom = false
  /** Set while the option `full` leaves a peer without room, so that the default history may give way. */
  isDiskFull = false
  /** Sends each request that changes something, if the step has faults or checks of its own. */
  deliver: (<T>(send: () => Promise<T>) => Promise<T>) | undefined
  /** Ends the sequence without a verdict. */
  readonly signal: AbortSignal | undefined
  readonly items: Items
  readonly #entries = new Map<string, Entry>()

  constructor(cluster: Cluster, items: Items, patienceMs: number, folder: string, signal?: AbortSignal) {
    this.signal = signal
    this.folder = folder
    this.cluster = cluster
    this.items = items
    this.patienceMs = patienceMs
  }

  get entries(): Entry[] {
    return [...this.#entries.values()]
  }

  get blocks(): Block[] {
    return this.entries.flatMap(({ item }) => item.blocks)
  }

  /** For how much longer a peer may keep the blocks of an upload that a fault has interrupted. */
  get abandonedForMs(): number {
    return this.hadFault
      ? ABANDONED_UPLOAD_MS
      : Math.max(0, this.recoveredAtMs + ABANDONED_UPLOAD_MS - performance.now())
  }

  /** Whether the cluster owes the content of all its pins. */
  get isComplete(): boolean {
    return this.entries.every(
      ({ owed, pin, mayStay, superseded }) => owed >= (mayStay || superseded ? ALL : pin.extent)
    )
  }

  /** Whether a peer may refuse to delete anything, because it cannot know which blocks a pin or the trash needs. */
  get mayRefuseToDelete(): boolean {
    const lacksContent = !this.isComplete || this.entries.some(({ kept, owed }) => kept > owed)
    return (this.hadLoss && lacksContent) || this.withUnknownBlocks.length > 0
  }

  /** The peers that may need `--collect-unknown`: they have used disks, or have lost their index and served several clusters. */
  get withUnknownBlocks(): Peer[] {
    return this.cluster.peers.filter(
      ({ hasGivenDisks }) => hasGivenDisks || (this.hadLoss && this.cluster.generation > 1)
    )
  }

  async entry(name = 'a'): Promise<Entry> {
    const known = this.entries.find(({ item }) => item.name === name)
    return known ?? this.#entryOf(await this.items.get(name))
  }

  /** @param files - by their paths in the tree */
  entryOfTree(cid: string, blocks: readonly Block[], files: ReadonlyMap<string, Buffer>): Entry {
    const name = `tree-${this.#entries.size}`
    const below = new Map([...files].map(([path, bytes]) => [cid + path, bytes]))
    const entry = this.#entryOf({ name, cid, sources: [], encoding: {}, blocks, files: below })
    entry.isOfTree = true
    return entry
  }

  tree(owner: string | undefined): Tree {
    if (!this.trees.has(owner))
      this.trees.set(owner, new Tree(owner, this.cluster.setup['keep-removed'] ? 'firm' : 'soft'))
    return this.trees.get(owner)!
  }

  #entryOf(item: Item): Entry {
    if (!this.#entries.has(item.cid))
      this.#entries.set(item.cid, new Entry(item, this.cluster.setup['keep-removed'] !== undefined))
    return this.#entries.get(item.cid)!
  }

  /** The cluster has no pins, names, owners, trees or content any more. */
  clear(): void {
    this.owners.clear()
    this.trees.clear()
    this.names.clear()
    this.feed = undefined
    this.cluster.mirror?.orphan()
    for (const entry of this.entries) {
      entry.orphan()
      entry.disown()
    }
  }

  isHarmed(peer: Peer, blocks: readonly Block[]): boolean {
    return blocks.some(({ key }) => this.harmed.get(peer)?.has(key))
  }

  /** Repeats a check until it passes. @throws its last error */
  async eventually<T>(check: () => Promise<T>, furtherMs = 0): Promise<T> {
    const endMs = performance.now() + this.patienceMs + furtherMs
    for (let pauseMs = 50; ; pauseMs = Math.min(1000, 1.5 * pauseMs)) {
      try {
        return await check()
      } catch (error) {
        const isFinal = error instanceof Undecided || (error instanceof Violation && error.isFinal)
        if (isFinal || performance.now() > endMs) throw error
      }
      if (this.signal?.aborted) throw new Undecided('the time is up')
      await delay(pauseMs)
    }
  }

  /** Sends a request that changes something. @returns undefined if it was refused, which only `mayRefuse` allows */
  request<T>(mayRefuse: boolean, send: () => Promise<T>): Promise<T | undefined> {
    return this.eventually(() =>
      (this.deliver?.(send) ?? send()).catch((error: unknown) => {
        if (error instanceof Violation) throw new Violation(error.kind, error.message, true)
        if (this.mayLackRoom && error instanceof ApiError && NO_ROOM.includes(error.code))
          throw new Violation('no-room', String(error), true)
        if (this.hadFault && lacksPrivacy(error)) {
          if (this.cluster.isWhole) throw new Violation('refused', String(error))
          if (mayRefuse) return undefined
        }
        if (!(error instanceof ApiError && REFUSALS.includes(error.code))) {
          // Only a peer that is down excuses an error, even one that invites a retry.
          throw this.cluster.isWhole ? new Violation('error', String(error), true) : new Undecided(String(error))
        }
        // An upload without any copy has the code of a refusal, but its pin stays. Its copies may still arrive.
        if (!this.cluster.isWhole && error.message.includes('It stays pinned')) throw new Undecided(String(error))
        if (mayRefuse) return undefined
        // The leader learns only after a moment that a peer is back.
        throw new Violation('refused', String(error), !error.retryable)
      })
    )
  }
}

export function demand(isTrue: boolean, kind: string, message: string): asserts isTrue {
  if (!isTrue) throw new Violation(kind, message)
}

/** For a promise that waiting cannot make true. */
export function demandNow(isTrue: boolean, kind: string, message: string): asserts isTrue {
  if (!isTrue) throw new Violation(kind, message, true)
}
