/**
 * Stores what a server knows about scheduled backups: its own record, and the latest record of each other server. The
 * server publishes all these records as a metric, and saves them in `backups.json`. So every server knows the age of
 * the last good backup, even after a restart and while the server that made it is down.
 *
 * If the file is lost, the worst result is that the next backup runs early. A damaged file is therefore treated as
 * missing.
 */

import { createHash } from 'node:crypto'
import { join } from 'node:path'
import { errorMessage, Lock, type Logger } from '@quorate/base'
import { type BackupRecord, backupRecordsIn, backupsMetric, type PeerIdString } from '@quorate/client'
import { type BackupSection, contentsOf } from '@quorate/config'
import type { Informer, Members, Metric, PeerMonitor } from '@quorate/ports'
import * as z from 'zod'
import { measured } from '../../../cluster/monitor/informers/measured.ts'
import { readChecked, writeChecked } from '../../../node/data-folder/group-file.ts'

const FILE = 'backups.json'
const schema = z.object({
  version: z.literal(1),
  clusterId: z.string(),
  /** A hash of the target to which this server's own record refers. It is never published. */
  target: z.string(),
  /** The records as JSON, in the same form as in the metric. */
  records: z.string()
})
/** Maximum number of other servers' records. More would not fit into a metric. */
const MAX_RECORDS = 32

export interface RecordsComponents {
  readonly members: Members
  readonly monitor: Pick<PeerMonitor, 'latest'>
  readonly logger: Logger
}

export interface RecordsInit {
  readonly id: PeerIdString
  readonly clusterId: string
  readonly folder: string
  readonly section: BackupSection | undefined
}

export class BackupRecords {
  readonly #parts: RecordsComponents
  readonly #init: RecordsInit
  readonly #target: string
  #own: BackupRecord | undefined
  #others: readonly BackupRecord[] = []
  #saved = '[]'
  readonly #saving = new Lock()
  #publish = (): void => undefined

  private constructor(components: RecordsComponents, init: RecordsInit) {
    this.#parts = components
    this.#init = init
    const { section } = init
    this.#target = createHash('sha256').update(`${section?.s3Endpoint} ${section?.target}`).digest('hex')
  }

  static async open(components: RecordsComponents, init: RecordsInit): Promise<BackupRecords> {
    const { id, clusterId, folder, section } = init
    const records = new BackupRecords(components, init)
    const file = await readChecked(join(folder, FILE), schema).catch(() => undefined)
    const stored = file?.clusterId === clusterId ? backupRecordsIn([{ peer: '', value: file.records }]) : []
    records.#others = stored.filter(({ peer }) => peer !== id)
    const before = stored.find(({ peer }) => peer === id)
    if (section === undefined && before === undefined) return records
    // If the target has changed, the old record is dropped, because the new target has no backup yet.
    const kept = section !== undefined && file?.target === records.#target ? before : undefined
    const { verified, ...rest } = { ...kept }
    records.#own = {
      ...{ peer: id, sinceMs: Date.now(), isRunning: false, ...rest },
      // If verification is turned off, its last result is dropped. Otherwise no run would ever clear the damage that it
      // reports.
      ...(verified && section?.verifyWithinMs !== 0 && { verified }),
      ...(section && contentsOf(section)),
      ...(kept?.failure && { failure: { ...kept.failure, count: 0 } }),
      version: Math.max(Date.now(), (before?.version ?? 0) + 1),
      intervalMs: section?.intervalMs ?? 0
    }
    return records
  }

  /** This server's own record. Undefined if this server has never had a schedule. */
  get own(): BackupRecord | undefined {
    return this.#own
  }

  /**
   * Sets the function that is called when a record changes.
   *
   * @param publish - sends the metric to the other servers immediately
   */
  onChange(publish: () => void): void {
    this.#publish = publish
  }

  /**
   * Returns the backup metrics of this server and of the other servers. Records of peers that are not servers any more
   * are removed.
   *
   * @param more - additional metrics that were read from another server
   */
  metrics(more: readonly Pick<Metric, 'peer' | 'value'>[] = []): readonly Pick<Metric, 'peer' | 'value'>[] {
    const { id } = this.#init
    const received = [...this.#parts.monitor.latest(backupsMetric), ...more].filter(({ peer }) => peer !== id)
    if (received.length === 0 && this.#all().length === 0) return []
    const servers = new Set(this.#parts.members.list().flatMap(({ id, role }) => (role === 'server' ? [id] : [])))
    return [...received, { peer: id, value: JSON.stringify(this.#all()) }].map((metric) => ({
      peer: metric.peer,
      value: JSON.stringify(backupRecordsIn([metric]).filter(({ peer }) => servers.has(peer)))
    }))
  }

  /** Changes this server's own record, and resolves when the record is published and saved. */
  async update(change: (own: BackupRecord) => BackupRecord): Promise<void> {
    const own = this.#own!
    this.#own = { ...change(own), version: Math.max(Date.now(), own.version + 1) }
    this.#publish()
    await this.#save()
  }

  /**
   * Adopts the latest records that the other servers have published.
   *
   * @param more - additional metrics that were read from another server
   */
  async learn(more: readonly Pick<Metric, 'peer' | 'value'>[] = []): Promise<void> {
    const { id } = this.#init
    const metrics = this.metrics(more)
    if (metrics.length === 0) return
    const before = JSON.stringify(this.#all())
    const all = backupRecordsIn(metrics)
    const others = all.filter(({ peer }) => peer !== id).slice(0, MAX_RECORDS)
    this.#others = others.map((record) => ({ ...record, isRunning: false }))
    // If this server has lost its file, the other servers still publish its old record. The own record gets a higher
    // version so that it replaces the old one.
    const repeated = all.find(({ peer }) => peer === id)
    if (repeated !== undefined && repeated.version > (this.#own?.version ?? -1)) {
      const own = this.#own ?? { peer: id, intervalMs: 0, sinceMs: Date.now(), isRunning: false }
      this.#own = { ...own, version: repeated.version + 1 }
    }
    if (JSON.stringify(this.#all()) !== before) this.#publish()
    await this.#save()
  }

  informer(ttlMs: number): Informer {
    return {
      name: backupsMetric,
      ttlMs,
      measure: async () => {
        const value = JSON.stringify(this.#all())
        const isUnknown =
          value === '[]' && this.#parts.monitor.latest(backupsMetric).every((old) => old.value === value)
        return isUnknown ? [] : [measured(backupsMetric, value)]
      }
    }
  }

  #all(): readonly BackupRecord[] {
    return [...(this.#own === undefined ? [] : [this.#own]), ...this.#others]
  }

  #save(): Promise<void> {
    return this.#saving.run(async () => {
      const records = JSON.stringify(this.#all())
      if (records === this.#saved) return
      this.#saved = records
      const { folder, clusterId } = this.#init
      await writeChecked(folder, FILE, { version: 1, clusterId, target: this.#target, records }).catch(
        (error: unknown) =>
          this.#parts.logger.warn({ error: errorMessage(error) }, 'cannot record the state of the backups')
      )
    })
  }
}
