/**
 * Manages the configured disks. It starts using a disk once the disk has its marker file (`disk.ts`), and detects when
 * a disk disappears or returns. It also drains disks on request, by moving their packs to other disks. Started by
 * `node.ts`. See `docs/decisions/0058-several-disks.md`.
 */

import { randomUUID } from 'node:crypto'
import { statSync } from 'node:fs'
import { access, constants, opendir, readFile, rm, stat } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { errorMessage, type Logger, pauseOrThrow } from '@quorate/base'
import { replaceFile } from '@quorate/base/disk'
import type { DiskInit, DiskStatus } from '../../connector.ts'
import { IpfsRequestError } from '../../errors.ts'
import { packChange } from './block-index.ts'
import type { BlockStore } from './block-store.ts'
import { Disk, MARKER, SILENT } from './disk.ts'
import { despiteBusyDisks } from './disk-io.ts'
import { readNote } from './folder-notes.ts'
import { packNumber, UNFINISHED_COPY } from './pack-files.ts'
import { movePack, settleDuplicate } from './pack-moves.ts'

/** The number of disks is limited because `pack-catalog.ts` stores the disk of each pack in one byte. */
const MAX_DISKS = 200
const WATCH_INTERVAL_MS = 2000
/**
 * When the node starts or the list of disks changes, it waits for the disks. It stops waiting if no disk has made
 * progress for this long.
 */
const FIRST_ANSWER_MS = 15_000
const NAMES_AT_A_TIME = 1024
const DRAIN_AGAIN_MS = 60_000
/**
 * How many pack numbers are skipped to avoid reusing the numbers on a missing disk. This is more packs than a disk can
 * have.
 */
const NUMBER_GAP = 1_000_000

export interface DisksComponents {
  readonly blocks: BlockStore
  readonly logger: Logger
  /** Whether the index agrees with the packs. */
  readonly isChecked: () => boolean
  /** Called when the node begins to use a disk that already has packs, except during the start. */
  readonly onPacksFound: () => void
}

export class Disks {
  readonly #parts: DisksComponents
  readonly #idFile: string
  readonly #signal: AbortSignal
  #storeId: Promise<string> | undefined
  /** The running check of each disk. A disk has at most one check at a time. */
  readonly #looks = new Map<Disk, Promise<void>>()
  /**
   * Packs whose number is also used on another disk, or was used there earlier. `settleDuplicates` resolves these
   * conflicts.
   */
  readonly #duplicates: { readonly pack: number; readonly disk: Disk }[] = []
  /** Why a disk could not be drained, and when. */
  readonly #drainFailures = new WeakMap<Disk, { readonly text: string; readonly atMs: number }>()
  readonly #logged = new WeakMap<Disk, string | undefined>()
  /** The number of file names read from the disks so far. It shows whether the disks are making progress. */
  #namesRead = 0
  #timer: NodeJS.Timeout | undefined
  #draining: Promise<void> | undefined
  /**
   * The disk that is being drained. It is not reported as drained while this is set, because the original of its last
   * pack may not be deleted yet.
   */
  #drainingDisk: Disk | undefined

  /**
   * @param folder - the folder of the embedded node
   * @param signal - stops all background work
   */
  constructor(components: DisksComponents, folder: string, signal: AbortSignal) {
    this.#parts = components
    this.#idFile = join(folder, 'store.id')
    this.#signal = signal
  }

  /**
   * Starts using and watching the disks. Call it after the store is opened, and before the index is compared with the
   * packs.
   */
  async start(list: readonly DiskInit[]): Promise<void> {
    const { index, packs, origin } = this.#parts.blocks
    await origin.open(index.lastPackAtStart)
    await origin.examine(packs.folder, packs.catalog.last)
    await this.set(list)
    // A new or outdated index does not know the pack numbers on a missing disk. Skip ahead so that they are not reused.
    if (packs.missingDisk !== undefined && index.get(packChange(packs.catalog.last).key) === undefined)
      index.lastPack = Math.max(index.lastPack, packs.catalog.last + NUMBER_GAP)
    await origin.claimUpTo(index.lastPack)
    this.#timer = setInterval(() => this.#watch(), WATCH_INTERVAL_MS).unref()
  }

  /** Stops watching the disks, and waits for a running drain to stop. Call it after the signal has aborted. */
  async ended(): Promise<void> {
    clearInterval(this.#timer)
    for (const { io } of this.#parts.blocks.packs.listed) if (io.isBusy) io.giveUp()
    await this.#draining
  }

  /**
   * Replaces the list of disks.
   *
   * @throws {IpfsRequestError} `bad-request` if the new list omits a disk that still has packs. Nothing is changed in
   *   that case.
   */
  async set(list: readonly DiskInit[]): Promise<void> {
    const { packs } = this.#parts.blocks
    const wanted = new Map(list.map((init) => [resolve(init.folder), init]))
    if (wanted.size !== list.length || list.length > MAX_DISKS)
      throw new IpfsRequestError(`the disks must be at most ${MAX_DISKS} different folders`, 'bad-request')
    const removed = packs.listed.filter((disk) => !disk.isBuiltIn && !wanted.has(disk.folder))
    const filled = removed.find((disk) => disk.packs > 0 || this.#duplicates.some((each) => each.disk === disk))
    if (filled !== undefined) {
      const advice = 'Keep it in the list with "drain": true until it is drained, or unmount it'
      throw new IpfsRequestError(`the disk ${filled.folder} still has content. ${advice}`, 'bad-request')
    }
    for (const disk of removed) packs.drop(disk, 'it is not in the list')
    const known = [packs.builtIn, ...packs.listed]
    packs.builtIn.role = list.length === 0 ? 'write' : 'read'
    packs.builtIn.capacityBytes = Number.POSITIVE_INFINITY
    packs.listed = Array.from(wanted, ([folder, { capacityBytes, drain }]) => {
      const disk = known.find((each) => resolve(each.folder) === folder) ?? new Disk(folder, false)
      if (!disk.isBuiltIn) disk.io.onHang = () => packs.drop(disk, SILENT)
      disk.role = drain === true ? 'drain' : 'write'
      disk.capacityBytes = capacityBytes || Number.POSITIVE_INFINITY
      return disk
    })
    if (list.length === 0) return
    const done = new AbortController()
    const limit = this.#untilStalled(AbortSignal.any([this.#signal, done.signal]))
    await Promise.race([Promise.all(packs.listed.map((disk) => this.#look(disk))), limit]).finally(() => done.abort())
    // Clear the failures only now, because a drain that began during the wait may have failed for lack of the new
    // disks.
    for (const disk of packs.listed) this.#drainFailures.delete(disk)
    this.#drainSoon()
  }

  /**
   * Resolves when no file name has been read from any disk for `FIRST_ANSWER_MS`. A fixed timeout would treat a slow
   * disk with many packs as missing, and its content would be fetched again.
   */
  async #untilStalled(signal: AbortSignal): Promise<void> {
    for (let before = -1; before !== this.#namesRead; ) {
      before = this.#namesRead
      await pauseOrThrow(FIRST_ANSWER_MS, signal)
    }
  }

  /**
   * The size limit of the repository: its current size plus the room on the writable disks. Undefined if no disks are
   * configured.
   */
  get limitBytes(): number | undefined {
    const { listed, bytes } = this.#parts.blocks.packs
    if (listed.length === 0) return undefined
    const room = listed.reduce((sum, disk) => sum + (disk.isWritable ? Math.max(0, disk.roomBytes) : 0), 0)
    return Math.min(Number.MAX_SAFE_INTEGER, bytes + room)
  }

  statuses(): DiskStatus[] {
    return this.#parts.blocks.packs.listed.map((disk) => {
      const { folder, packs, bytes, absence } = disk
      const failure = this.#drainFailures.get(disk)?.text ?? disk.fault
      const drain = packs === 0 && disk !== this.#drainingDisk && this.#parts.isChecked() ? 'drained' : 'draining'
      const present = disk.role === 'drain' ? drain : 'active'
      return {
        folder,
        state: absence === undefined ? present : 'missing',
        packs,
        usedBytes: bytes,
        capacityBytes: absence === undefined ? Math.min(disk.capacityBytes, Math.max(bytes, disk.limitBytes)) : 0,
        detail: absence ?? (present === 'drained' ? '' : (failure ?? ''))
      }
    })
  }

  /**
   * Resolves the conflicts in which two disks have a pack with the same number. Resolves to true if packs were
   * renumbered, which means that they must be indexed again.
   */
  async settleDuplicates(): Promise<boolean> {
    let isChanged = false
    for (let next = this.#duplicates[0]; next !== undefined; next = this.#duplicates[0]) {
      if (await settleDuplicate(this.#parts.blocks, next.pack, next.disk, this.#pause())) isChanged = true
      this.#duplicates.shift()
    }
    return isChanged
  }

  // --- watching ------------------------------------------------------------------------------------------------------

  #watch(): void {
    for (const disk of this.#parts.blocks.packs.listed) void this.#look(disk)
    this.#drainSoon()
  }

  /**
   * Checks that a disk is still present and updates its free space, or tries to attach a disk that is not in use. Never
   * rejects.
   */
  #look(disk: Disk): Promise<void> {
    const running = this.#looks.get(disk)
    if (running !== undefined) return running
    const { packs } = this.#parts.blocks
    const look = async (): Promise<void> => {
      if (disk.absence !== undefined) await this.#attach(disk)
      // Read the marker in the thread pool first. This wakes a sleeping disk, so the synchronous check below does not
      // block the node.
      else await disk.io.run(() => readFile(join(disk.folder, MARKER))).catch(() => undefined)
      if (this.#signal.aborted || !packs.confirm(disk)) return
      const isSharing = (other: Disk): boolean => other.isWritable && other.identity.device === disk.identity.device
      disk.readSpace(packs.listed.filter(isSharing).length)
      // Detect a disk that has become read-only before a write is sent to it.
      if (disk.isWritable) await disk.io.run(() => access(disk.folder, constants.W_OK))
    }
    const ended = look()
      .catch((error: unknown) => {
        if (disk.absence === undefined) disk.noteFault(error)
        else disk.absence = disk.io.isSilent ? SILENT : errorMessage(error)
      })
      .then(() => {
        this.#looks.delete(disk)
        this.#log(disk)
      })
    this.#looks.set(disk, ended)
    return ended
  }

  #log(disk: Disk): void {
    const { folder, absence, packs } = disk
    if (this.#signal.aborted || (this.#logged.has(disk) && this.#logged.get(disk) === absence)) return
    this.#logged.set(disk, absence)
    if (absence === undefined) this.#parts.logger.info({ folder, packs }, 'a disk is in use')
    else this.#parts.logger.error({ folder }, `a disk is not used, because ${absence}`)
  }

  async #attach(disk: Disk): Promise<void> {
    const { packs, index, origin } = this.#parts.blocks
    this.#storeId ??= readStoreId(this.#idFile).catch((error: unknown) => {
      this.#storeId = undefined
      throw error
    })
    const storeId = await this.#storeId
    const found = await disk.readMarker(storeId)
    const { dev: device, ino: inode } = await disk.io.run(() => stat(disk.folder, { bigint: true }))
    const numbers = await this.#packsOn(disk)
    const last = numbers.reduce((a, b) => Math.max(a, b), 0)
    // Record the origin of the packs before filling in the marker, because afterwards the disk looks as if it had
    // always belonged to this node.
    if (found === undefined && numbers.length > 0) {
      packs.diskChanges++
      await origin.noteUnknown(`the disk ${disk.folder} had packs when it was given to this node`)
    } else await origin.examine(disk.folder, last)
    const marker = found ?? (await disk.fillMarker(storeId))
    const builtIn = statSync(packs.folder, { bigint: true })
    packs.builtIn.identity = { marker: '', device: builtIn.dev, inode: builtIn.ino }
    // Reject a folder that is already in use under another path. Each of its packs would look like a redundant copy of
    // itself.
    const same = [packs.builtIn, ...packs.listed].find(
      ({ absence, identity }) =>
        absence === undefined &&
        (identity.marker === marker || (identity.device === device && identity.inode === inode))
    )
    if (same !== undefined) throw new Error(`it is the same folder as ${same.folder}, or a copy of it`)
    disk.identity = { marker, device, inode }
    const reason = disk.whyGone()
    if (reason !== undefined) throw new Error(reason)
    if (this.#signal.aborted || !packs.listed.includes(disk)) return
    disk.absence = undefined
    index.lastPack = Math.max(index.lastPack, last)
    for (const pack of numbers) {
      // If this is a new disk, the index may describe a different pack with this number, from the disk that this one
      // replaced.
      if (packs.sizes.has(pack) || (found === undefined && index.coveredBytes(pack) !== undefined))
        this.#duplicates.push({ pack, disk })
      else packs.add(pack, disk)
    }
    if (numbers.length > 0 && this.#timer !== undefined) this.#parts.onPacksFound()
    if (this.#timer !== undefined) await origin.claimUpTo(index.lastPack)
    if (this.#draining === undefined) await disk.io.run(() => rm(join(disk.folder, UNFINISHED_COPY), { force: true }))
  }

  async #packsOn({ folder, io }: Disk): Promise<number[]> {
    const numbers: number[] = []
    const entries = (await io.run(() => opendir(folder, { bufferSize: NAMES_AT_A_TIME })))[Symbol.asyncIterator]()
    const readSome = async (): Promise<boolean> => {
      for (let count = 0; count < NAMES_AT_A_TIME; count++) {
        const { done, value } = await entries.next()
        if (done === true) return false
        this.#namesRead++
        const pack = packNumber(value.name)
        if (pack !== undefined) numbers.push(pack)
      }
      return true
    }
    while (await io.run(readSome));
    return numbers
  }

  // --- draining ------------------------------------------------------------------------------------------------------

  #drainSoon(): void {
    const isDue = (disk: Disk): boolean =>
      disk.role === 'drain' &&
      disk.packs > 0 &&
      performance.now() - (this.#drainFailures.get(disk)?.atMs ?? -DRAIN_AGAIN_MS) >= DRAIN_AGAIN_MS
    const disk = this.#parts.blocks.packs.listed.find(isDue)
    if (disk === undefined || this.#signal.aborted || !this.#parts.isChecked()) return
    this.#draining ??= this.#drain(disk).finally(() => {
      this.#draining = undefined
      this.#drainingDisk = undefined
    })
  }

  /**
   * Moves all packs of a disk to other disks. If one pack cannot be moved, the others are still moved. Never rejects.
   */
  async #drain(disk: Disk): Promise<void> {
    const { blocks, logger, isChecked } = this.#parts
    const { packs } = blocks
    const pause = this.#pause()
    let failure: string | undefined
    this.#drainingDisk = disk
    await blocks.endPack().catch(() => undefined)
    for (const pack of packs.catalog.keys(disk)) {
      if (disk.role !== 'drain' || this.#signal.aborted || !isChecked()) return
      const to = packs.bestDisk()
      if (to === undefined || to.roomBytes < (packs.catalog.size(pack) ?? 0)) {
        failure = 'the other disks have no room for its content'
        break
      }
      const move = (): Promise<boolean> => packs.moving.run(() => movePack(packs, pack, to, pause))
      await despiteBusyDisks(move, this.#signal).catch((error: unknown) => {
        failure = `cannot move pack ${pack}: ${errorMessage(error)}`
      })
    }
    if (this.#signal.aborted) return
    if (failure === undefined) this.#drainFailures.delete(disk)
    else {
      this.#drainFailures.set(disk, { text: failure, atMs: performance.now() })
      logger.error({ folder: disk.folder, error: failure }, 'cannot drain a disk, will try again')
    }
    if (disk.packs === 0 && disk.absence === undefined) logger.info({ folder: disk.folder }, 'a disk is drained')
  }

  #pause(): () => Promise<void> {
    const turn = this.#parts.blocks.pace.turn(this.#signal)
    return () => turn.pause()
  }
}

/**
 * Reads the ID of this store, or creates it. The marker files contain this ID. The node's key cannot serve as the ID,
 * because a damaged key is replaced by a new one.
 */
async function readStoreId(path: string): Promise<string> {
  const stored = (await readNote(path)) ?? ''
  if (stored.trim() !== '') return stored.trim()
  const id = randomUUID()
  await replaceFile(path, `${id}\n`, { mode: 0o600 })
  return id
}
