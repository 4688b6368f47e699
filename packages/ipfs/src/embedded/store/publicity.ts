/**
 * Decides which blocks are public (`connector/privacy.ts`), and keeps their labels (`block-labels.ts`) up to date.
 * Public pins and uploads label each block that they reach. A *withdrawal* walks the public pins like a garbage
 * collection, and removes the label of every other block. It also spares the blocks that are published while it runs.
 * The withdrawal of a pin looks only below that pin's root, so that an upload without a pin stays public.
 */

import { randomBytes } from 'node:crypto'
import { errorMessage, type Logger, Semaphore, Tasks } from '@quorate/base'
import type { CID } from 'multiformats/cid'
import type { Visibility } from '../../connector.ts'
import { blockKey, builtInBytes, rawCidOf } from '../../dag/cids.ts'
import type { BlockStore } from './block-store.ts'
import { hasLabelsNote, noteLabels } from './folder-notes.ts'
import type { Hold } from './garbage.ts'
import { Marker } from './marker.ts'
import { Marks } from './marks.ts'
import { type PinStore, privacyChange, type StoredPin } from './pin-store.ts'
import { Scratch } from './scratch.ts'
import { SpillingSet } from './spilling-set.ts'
import { SpillingStack } from './spilling-stack.ts'

/** The index key whose value is `#upgradedPack`. */
const UPGRADE_KEY = '/upgraded-pack'
/** The index has this key while a withdrawal is owed, so that a restart repeats it. */
const OWED_KEY = '/withdrawing'
/** Memory for the set of public blocks, beyond which it continues in temporary files. */
const MARK_BYTES = 32 * 1024 * 1024
/** If more pins wait for their withdrawal, it covers all blocks. */
const MAX_WAITING_ROOTS = 100_000

/** The blocks that a withdrawal may make private: those below some roots, or all. */
type Scope = CID[] | 'all'

export interface PublicityComponents {
  readonly blocks: BlockStore
  readonly pins: PinStore
  /** The folder of the node. */
  readonly folder: string
  readonly onPublished: (cid: CID) => void
  /** Called when blocks have stopped being public. */
  readonly onWithdrawn: () => void
  readonly logger: Logger
}

export class Publicity {
  /** The blocks of the running public uploads. */
  readonly uploads = new Set<Hold>()
  readonly #parts: PublicityComponents
  readonly #publishing = new Set<readonly StoredPin[]>()
  readonly #one = new Semaphore(1)
  readonly #tasks = new Tasks()
  /** The blocks that the running withdrawal leaves public. */
  #marks: Marks | undefined
  /** The scope of the withdrawal that has been requested and has not begun. */
  #requested: Scope | undefined
  /** Whether the last withdrawal has not succeeded. Its scope is forgotten, so the next one covers all blocks. */
  #hasFailed = false
  /** During an upgrade, the packs up to this number are from a release that served every block. Otherwise 0. */
  #upgradedPack = 0

  constructor(components: PublicityComponents) {
    this.#parts = components
  }

  /**
   * Begins the upgrade if no release with labels has run in this folder. Both the index and a file record that, so the
   * loss of one of them cannot begin it again.
   */
  async open(hasLostIndex: boolean): Promise<void> {
    const { blocks, folder } = this.#parts
    const stored = blocks.index.get(UPGRADE_KEY)
    if (stored !== undefined && !hasLostIndex) this.#upgradedPack = Number(Buffer.from(stored)) || 0
    if (await hasLabelsNote(folder)) return
    if (blocks.packs.sizes.size === 0 && blocks.index.lastPack === 0) return await noteLabels(folder)
    // A node with content must also start on a full disk.
    if (stored === undefined && !hasLostIndex) await this.#setUpgradedPack(blocks.index.lastPack).catch(() => undefined)
    await noteLabels(folder).catch(() => undefined)
  }

  stop(): Promise<void> {
    return this.#tasks.stop()
  }

  get isUpgrading(): boolean {
    return this.#upgradedPack > 0
  }

  async endUpgrade(): Promise<void> {
    if (this.isUpgrading) await this.#setUpgradedPack(0)
  }

  #setUpgradedPack(pack: number): Promise<void> {
    this.#upgradedPack = pack
    this.#parts.onWithdrawn()
    return this.#parts.blocks.commit([{ type: 'put', key: UPGRADE_KEY, value: Buffer.from(String(pack)) }])
  }

  /** The index may have lost a label or its removal. So all blocks are private until their pins are walked again. */
  async onIndexDamaged(signal: AbortSignal): Promise<void> {
    await this.endUpgrade()
    await this.#parts.pins.withholdAll(signal)
    await this.#withdraw('all', signal)
  }

  /** Whether strangers may get a block, provided that it is stored. @param key - its `blockKey` */
  isPublic(key: string): boolean {
    const { labels, index } = this.#parts.blocks
    if (labels.get(key) === 'public') return true
    return this.isUpgrading && (index.place(key)?.pack ?? Infinity) <= this.#upgradedPack
  }

  visibilityOf(cid: CID): Visibility {
    const { blocks } = this.#parts
    const label = builtInBytes(cid) === undefined ? blocks.labels.get(blockKey(cid)) : 'public'
    if (label === 'public' || label === 'foreign') return label
    return label === 'lost' || blocks.has(cid) ? 'private' : 'absent'
  }

  /** Makes a stored block public. */
  publish(cid: CID): void {
    const key = blockKey(cid)
    this.#marks?.add(key)
    if (this.#parts.blocks.labels.set(key, 'public')) this.#parts.onPublished(cid)
  }

  /** Runs the work of a public pin. A withdrawal that begins meanwhile spares the stored blocks below the roots. */
  async whilePublishing(roots: readonly StoredPin[], work: () => Promise<void>): Promise<void> {
    this.#publishing.add(roots)
    try {
      await work()
    } finally {
      this.#publishing.delete(roots)
    }
  }

  /** Implements `PrivacyFeatures.withhold`. */
  async withhold(cid: CID): Promise<void> {
    if (this.#parts.pins.isPublic(cid)) await this.#parts.blocks.commit([privacyChange(cid, false)])
  }

  /**
   * Makes a pin private, and withdraws its blocks in the background.
   *
   * @param hasOlderVersions - whether earlier versions of the pin may have left public garbage, which is withdrawn too
   */
  async withdraw(cid: CID, hasOlderVersions: boolean): Promise<void> {
    await this.#parts.blocks.commit([
      privacyChange(cid, false),
      { type: 'put', key: OWED_KEY, value: Uint8Array.of(1) }
    ])
    this.#withdrawSoon(hasOlderVersions ? 'all' : [cid])
  }

  /** Repeats a withdrawal that a restart has interrupted. */
  resume(): void {
    if (this.#parts.blocks.index.get(OWED_KEY) !== undefined) this.#withdrawSoon('all')
  }

  /** Requests that arrive before the withdrawal has begun share it. */
  #withdrawSoon(scope: Scope): void {
    const waiting = this.#requested
    if (waiting !== undefined) {
      if (waiting === 'all' || scope === 'all' || waiting.length >= MAX_WAITING_ROOTS) this.#requested = 'all'
      else waiting.push(...scope)
      return
    }
    this.#requested = scope
    this.#tasks.run(async (signal) => {
      await this.#withdraw('requested', signal).catch((error: unknown) => {
        const message = 'cannot make blocks private again. The next garbage collection retries'
        if (!signal.aborted) this.#parts.logger.error({ error: errorMessage(error) }, message)
      })
    })
  }

  /** Call it after a garbage collection. If all pins are public, that has left no other blocks to withdraw. */
  async afterCollection(signal: AbortSignal): Promise<void> {
    const { pins } = this.#parts
    for await (const { cid } of pins.list()) if (!pins.isPublic(cid)) return await this.#withdraw('all', signal)
  }

  #withdraw(which: 'all' | 'requested', signal: AbortSignal): Promise<void> {
    return this.#one.run(async () => {
      const scope = which === 'all' || this.#hasFailed ? 'all' : this.#requested
      this.#requested = undefined
      if (scope === undefined) return
      this.#hasFailed = true
      signal.throwIfAborted()
      await using scratch = new Scratch(this.#parts.folder)
      const salt = randomBytes(8).toString('hex')
      const newMarks = (): Marks => new Marks(new SpillingSet(scratch, MARK_BYTES), salt, { start: 0, width: 1 })
      const [marks, inScope] = [newMarks(), scope === 'all' ? undefined : newMarks()]
      this.#marks = marks
      try {
        await this.#mark(this.#publicRoots(), marks, scratch, salt, signal)
        const roots = scope === 'all' ? [] : scope.map((cid): StoredPin => ({ cid, mode: 'recursive' }))
        if (inScope !== undefined) await this.#mark(roots, inScope, scratch, salt, signal)
        await this.#removeLabels((key) => marks.isUnmarked(key) && inScope?.isUnmarked(key) !== true, signal)
        await this.#parts.blocks.commit(this.#requested === undefined ? [{ type: 'del', key: OWED_KEY }] : [])
        this.#hasFailed = false
      } finally {
        this.#marks = undefined
      }
    })
  }

  async *#publicRoots(): AsyncGenerator<StoredPin> {
    const { pins } = this.#parts
    // The running pins come first, because one that ends later is also in the list of pins.
    yield* [...this.#publishing].flat()
    for await (const pin of pins.list()) if (pins.isPublic(pin.cid)) yield pin
  }

  /** Marks the stored blocks below the roots. */
  async #mark(
    roots: AsyncIterable<StoredPin> | Iterable<StoredPin>,
    marks: Marks,
    scratch: Scratch,
    salt: string,
    signal: AbortSignal
  ): Promise<void> {
    const { blocks } = this.#parts
    const [visited, pending] = [new SpillingSet(scratch, MARK_BYTES / 2), new SpillingStack(scratch, MARK_BYTES / 8)]
    // In the stage `running`, the walk stops at a missing block, and so never calls `restore`.
    const restore = (cid: CID): Promise<Uint8Array> => Promise.reject(new Error(`block ${cid} is missing`))
    const never = (): boolean => false
    const marker = new Marker(
      { blocks, marks, visited, pending, salt, restore, isErased: never, mayNote: never },
      signal
    )
    for await (const root of roots) await marker.mark(root, 'running')
  }

  async #removeLabels(isWithdrawn: (key: string) => boolean, signal: AbortSignal): Promise<void> {
    const { blocks, onWithdrawn } = this.#parts
    const turn = blocks.pace.turn(signal)
    const isOutdated = (key: string): boolean => {
      const [label, multihash] = [blocks.labels.get(key), Buffer.from(key, 'latin1')]
      if (label === 'lost') return blocks.has(rawCidOf(multihash))
      if (label !== 'public' || !isWithdrawn(key)) return false
      return !this.uploads.values().some((hold) => hold.blocks.hasBytes(multihash))
    }
    await blocks.commit()
    for await (const page of blocks.labels.keys(signal)) {
      const outdated = page.filter(isOutdated)
      for (const key of outdated) blocks.labels.set(key, undefined)
      if (outdated.length > 0) onWithdrawn()
      if (blocks.labels.isFull) await blocks.commit()
      if (turn.isOver) await turn.pause()
    }
  }
}
