/**
 * The part of a migration from IPFS Cluster that runs in the daemon, on both servers and clients (decision 0048).
 *
 * Each trusted peer sends the leader the pinset that `quorate-service migrate` has saved, and then tells the servers
 * that it has joined. Until all peers have joined, the pinset may be incomplete, and the holders of some pins may be
 * absent. During that time, `pausedFor` stops everything that moves or removes copies. A peer that does not know the
 * progress stays paused.
 */

import { type AbortOptions, errorMessage, Lock, type Logger, LoopWorker, pause, type WorkerStatus } from '@quorate/base'
import { exists } from '@quorate/base/disk'
import { ApiError, type PeerIdString } from '@quorate/client/api'
import { nameOfPeer } from '../../../cluster/peer-names.ts'
import {
  awaitedPeers,
  labelOf,
  type MigrationProgress,
  type MigrationRecord,
  migrationLayout,
  readMigration,
  writeMigration
} from '../../../node/data-folder/migration-file.ts'
import { openPins } from '../../../state/import/imported-pins.ts'
import { pinKey } from '../../../state/pins/pin-writes.ts'
import { readKey, scan } from '../../../state/store/level-store.ts'
import { PIN_PREFIX, type StateStore } from '../../../state/store/state-store.ts'
import { migrationMethods } from '../calls.ts'
import type { Peer } from '../needs.ts'
import { inBatches, type UniteTarget, unite } from './unite.ts'

const INTERVAL_MS = 1_000
const EXCHANGE_TIMEOUT_MS = 3_000
const UNITE_TIMEOUT_MS = 60_000
/** Maximum number of batches that are queued at the leader. Each peer sends one batch at a time. */
const MAX_WAITING = 64
/** Maximum number of replaced pins that are logged. */
const MAX_LOGGED = 100
/** Maximum number of awaited peers that are listed in a message. */
const MAX_NAMED = 10

export interface MigrationComponents extends Pick<Peer, 'rpc' | 'members' | 'leader'> {
  /** The data folder of this peer. */
  readonly folder: string
  /** Access to the replicated pinset. Undefined on a client. */
  readonly pinset:
    | (Pick<UniteTarget, 'get' | 'commit'> & { caughtUp(options: AbortOptions): Promise<void> })
    | undefined
  readonly logger: Logger
}

/**
 * Loads the state of the migration.
 *
 * @returns undefined if this peer was not migrated, or was a follower in IPFS Cluster
 */
export async function openMigration(components: MigrationComponents): Promise<Migration | undefined> {
  const record = await readMigration(components.folder)
  return record !== undefined && isTrusted(record, record.id) ? new Migration(components, record) : undefined
}

const isTrusted = ({ trusted }: MigrationRecord, peer: string): boolean =>
  trusted.includes('*') || trusted.includes(peer)

export class Migration extends LoopWorker {
  readonly #parts: MigrationComponents
  /** The state of the migration. It always equals the file on disk. */
  #record: MigrationRecord
  readonly #saving = new Lock()
  readonly #uniting = new Lock()
  #waiting = 0
  #logged = 0
  #oldPins: StateStore | undefined
  /** The last logged reason why the pins could not be sent. It avoids logging the same message repeatedly. */
  #failure = ''

  constructor(components: MigrationComponents, record: MigrationRecord) {
    super('migration')
    this.#parts = components
    this.#record = record
  }

  /** Returns the reason why no copy may be moved or removed, or undefined once the migration is finished. */
  pausedFor(): string | undefined {
    if (this.#record.isFinished) return undefined
    const awaited = awaitedPeers(this.#record)
    const more = awaited.length > MAX_NAMED ? ` and ${awaited.length - MAX_NAMED} more` : ''
    const names = awaited.slice(0, MAX_NAMED).map(labelOf).join(', ') || 'the servers'
    return `the migration from IPFS Cluster waits for ${names}${more}. To go on without them, run \`quorate-service migrate finish\` on a server`
  }

  override status(): WorkerStatus {
    const status = this.activity.status()
    return status.state === 'idle' ? { ...status, detail: this.pausedFor() ?? 'finished' } : status
  }

  override async stop(): Promise<void> {
    await super.stop()
    await Promise.all([this.#uniting.idle(), this.#saving.idle()])
    await this.#oldPins?.close()
  }

  #hasJoined(peer = this.#record.id): boolean {
    return this.#record.joined.includes(peer)
  }

  #answer(): void {
    const { rpc } = this.#parts
    const check = (peer: PeerIdString): void => {
      if (this.tasks.signal.aborted) throw new ApiError('not-ready', 'this peer is stopping')
      if (isTrusted(this.#record, peer)) return
      throw new ApiError(
        'bad-request',
        `${nameOfPeer(peer)} was not a trusted peer of IPFS Cluster, so its pins are not taken`
      )
    }
    rpc.handle(migrationMethods.exchange, async ({ peers, hasJoined }, { peer }) => {
      check(peer)
      // Both facts are recorded in one step. Otherwise the migration could finish before it knows the peers that only
      // the caller is waiting for.
      await this.#learn({ peers, joined: hasJoined ? [peer] : [], isFinished: false })
      const { id: _id, trusted: _trusted, ...progress } = this.#record
      return progress
    })
    rpc.handle(migrationMethods.unite, async ({ pins }, { peer, signal }) => {
      check(peer)
      if (this.#parts.leader() !== this.#record.id || !this.#hasJoined())
        throw new ApiError(
          'not-ready',
          `${nameOfPeer(this.#record.id)} does not lead, or has not added its own pins yet`
        )
      return await this.#unite(pins, peer, AbortSignal.any([signal, this.tasks.signal]))
    })
  }

  protected async run(signal: AbortSignal): Promise<void> {
    const { pinset, leader, logger } = this.#parts
    if (pinset !== undefined) this.#answer()
    const reason = this.pausedFor()
    if (reason !== undefined) logger.info(`no copy is moved or removed, because ${reason}`)
    let isDone = false
    do {
      if (!this.#hasJoined() && leader() !== undefined)
        await this.#sendPins(signal).catch((error: unknown) => this.#reportUnsent(error))
      try {
        if (!isDone) await this.#exchange(signal)
        if (pinset !== undefined) await this.#look()
      } catch (error) {
        this.activity.noteError(error)
      }
      isDone = this.#hasJoined() && this.#record.isFinished
    } while ((!isDone || this.#awaitsFollowers()) && (await pause(INTERVAL_MS, signal, { ref: false })))
  }

  /**
   * Returns whether this server must keep watching for followers that have not joined. Other late peers report to the
   * servers by themselves.
   */
  #awaitsFollowers(): boolean {
    return this.#parts.pinset !== undefined && awaitedPeers(this.#record).some(({ role }) => role === 'follower')
  }

  #reportUnsent(error: unknown): void {
    this.tasks.signal.throwIfAborted()
    this.activity.fail(error)
    const message = `the pins of IPFS Cluster are not in the pinset yet, will retry: ${errorMessage(error)}`
    if (message !== this.#failure)
      this.#parts.logger[(error as ApiError).code === 'not-ready' ? 'info' : 'warn'](message)
    this.#failure = message
  }

  /**
   * Sends this peer's old pinset to the leader. Each attempt starts from the first pin, and the leader skips the pins
   * that it already has.
   */
  async #sendPins(signal: AbortSignal): Promise<void> {
    const { rpc, leader, logger } = this.#parts
    const { id } = this.#record
    const { store } = await this.#openOldPins()
    async function* records(): AsyncGenerator<Uint8Array> {
      for await (const [, record] of scan(store, PIN_PREFIX, { signal })) yield record
    }
    this.activity.begin('pins sent')
    const totals = { pins: 0, added: 0, replaced: 0 }
    for await (const pins of inBatches(records())) {
      const to = leader()
      if (to === undefined) throw new ApiError('not-ready', 'there is no leader')
      const { added, replaced } =
        to === id
          ? await this.#unite(pins, id, signal)
          : await rpc.call(to, migrationMethods.unite, { pins }, { signal, timeoutMs: UNITE_TIMEOUT_MS })
      totals.pins += pins.length
      totals.added += added
      totals.replaced += replaced
      this.activity.advance(pins.length)
    }
    await this.#learn({ peers: [], joined: [id], isFinished: false })
    this.activity.finish()
    logger.info(totals, 'the pins that this peer had in IPFS Cluster are in the pinset')
  }

  async #openOldPins(): Promise<StateStore> {
    const { pins } = migrationLayout(this.#parts.folder)
    // The check is needed because LevelDB would silently create an empty database.
    if (this.#oldPins === undefined && !(await exists(pins))) throw new Error(`${pins} is missing`)
    this.#oldPins ??= await openPins(pins)
    return this.#oldPins
  }

  /**
   * Merges a batch of pins on the leader. Batches are merged one at a time, because each is compared with the result of
   * the previous one.
   */
  async #unite(pins: readonly Uint8Array[], from: PeerIdString, signal: AbortSignal) {
    const { pinset, logger } = this.#parts
    if (pinset === undefined || this.#waiting >= MAX_WAITING)
      throw new ApiError('not-ready', `${nameOfPeer(this.#record.id)} cannot take pins at the moment`)
    this.#waiting++
    const uniting = this.#uniting.run(async () => {
      await pinset.caughtUp({ signal })
      const { store } = await this.#openOldPins()
      const wasUnited = async (cidBytes: Uint8Array): Promise<boolean> =>
        from !== this.#record.id && (await readKey(store, pinKey(cidBytes))) !== undefined
      return await unite(pins, { ...pinset, wasUnited }, { signal })
    })
    const { added, replaced } = await uniting.finally(() => this.#waiting--)
    for (const cid of replaced)
      if (this.#logged++ < MAX_LOGGED) logger.info({ cid }, `took the options that ${nameOfPeer(from)} has for a pin`)
    return { added, replaced: replaced.length }
  }

  /**
   * Reports this peer's progress to each server, and adopts the progress that the server knows. A server that does not
   * respond is asked again in the next round.
   */
  async #exchange(signal: AbortSignal): Promise<void> {
    const { rpc, members } = this.#parts
    const { id, peers } = this.#record
    const request = { peers, hasJoined: this.#hasJoined() }
    const answers = await Promise.allSettled(
      members
        .list()
        .filter((member) => member.role === 'server' && member.id !== id)
        .map((server) =>
          rpc.call(server.id, migrationMethods.exchange, request, { signal, timeoutMs: EXCHANGE_TIMEOUT_MS })
        )
    )
    for (const answer of answers) if (answer.status === 'fulfilled') await this.#learn(answer.value)
  }

  /**
   * On a server, checks whether `migrate finish` was run, and which followers have joined. Followers contribute no
   * pins, so they count as joined once they are members.
   */
  async #look(): Promise<void> {
    const { members, folder } = this.#parts
    const ids = new Set(members.list().map(({ id }) => id))
    const joined = this.#record.peers.filter(({ id, role }) => role === 'follower' && ids.has(id)).map(({ id }) => id)
    await this.#learn({ peers: [], joined, isFinished: await exists(migrationLayout(folder).finish) })
  }

  /** Merges new progress into the record. The record is synced to disk before the change takes effect. */
  #learn(news: MigrationProgress): Promise<void> {
    const { folder, pinset, logger } = this.#parts
    return this.#saving.run(async () => {
      const before = this.#record
      const known = new Set(before.peers.map(({ id }) => id))
      const peers = [...before.peers, ...news.peers.filter(({ id }) => !known.has(id) && known.add(id))]
      const joined = [...new Set([...before.joined, ...news.joined])]
      const awaited = awaitedPeers({ peers, joined, isFinished: false })
      const isFinished = before.isFinished || news.isFinished || (pinset !== undefined && awaited.length === 0)
      const isSame = peers.length === before.peers.length && joined.length === before.joined.length
      if (isSame && isFinished === before.isFinished) return
      const after = { ...before, peers, joined, isFinished }
      await writeMigration(folder, after)
      this.#record = after
      if (isFinished && !before.isFinished)
        logger.info({ without: awaited.map(({ id }) => id) }, 'the migration from IPFS Cluster is finished')
    })
  }
}
