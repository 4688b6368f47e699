/** Reads and restores the replicated state of a server for backups. `api/backup/` calls it, and so do clients (`client-role/remote-backup-state.ts`). */

import { createHash } from 'node:crypto'
import { asError, threadTurns } from '@quorate/base'
import { ApiError, type CidString, checkPin, InvalidPinError, type Pin } from '@quorate/client/api'
import type { Raft } from '@quorate/raft'
import { FEATURE_LEVELS } from '../../consensus/feature-levels.ts'
import type { RaftConsensus } from '../../consensus/raft-consensus.ts'
import type { BackupState, Pins, PinsetRecords, PinsetView, StoredToken } from '../../ports.ts'
import type { OpResult } from '../../state/ops.ts'
import { encodePin } from '../../state/pin-codec.ts'
import type { PinsetState } from '../../state/pinset-state.ts'
import { checkFactors } from '../../state/replication-factors.ts'
import { type AllocatePin, isExpired } from '../requests/local-pins.ts'
import { isEverywhere, rootOf } from '../requests/pin-request.ts'

const PINS_PER_TURN = 256

export interface LocalBackupStateComponents {
  readonly raft: Pick<Raft<OpResult>, 'status'>
  readonly consensus: Pick<RaftConsensus, 'logPins' | 'logUnpinUnchanged' | 'restoreToken'>
  readonly state: Pick<PinsetState, 'view' | 'get' | 'tokens'>
  readonly pins: Pick<Pins, 'refresh'>
  readonly allocate: AllocatePin
}

export class LocalBackupState implements BackupState {
  readonly #parts: LocalBackupStateComponents
  readonly #cluster: string
  /** Of the last view. The log index identifies a pinset only within one cluster, so it is not the version itself. */
  #known: { readonly index: number; readonly count: number; readonly version: string } | undefined

  constructor(components: LocalBackupStateComponents, cluster: string) {
    this.#parts = components
    this.#cluster = cluster
  }

  async pinset(signal: AbortSignal): Promise<PinsetRecords> {
    await this.#parts.pins.refresh('linearizable', { signal })
    const view = await this.#parts.state.view()
    let closing: Promise<void> | undefined
    const close = (): Promise<void> => (closing ??= view.close())
    try {
      const known = this.#known?.index === view.index ? this.#known : await summaryOf(view, signal)
      this.#known = known
      async function* records(): AsyncGenerator<readonly Uint8Array[]> {
        for await (const page of view.pages({ signal })) yield page.map(({ record }) => record)
      }
      return { cluster: this.#cluster, ...known, records, [Symbol.asyncDispose]: close }
    } catch (error) {
      await close()
      throw error
    }
  }

  async pins(cids: readonly CidString[], signal: AbortSignal): Promise<readonly (Pin | undefined)[]> {
    await this.#parts.pins.refresh('linearizable', { signal })
    return await this.#read(cids)
  }

  /** The state reads everything that is asked for in one turn together. */
  async #read(cids: readonly CidString[]): Promise<readonly (Pin | undefined)[]> {
    const found: (Pin | undefined)[] = []
    for (let from = 0; from < cids.length; from += PINS_PER_TURN)
      found.push(
        ...(await Promise.all(cids.slice(from, from + PINS_PER_TURN).map((cid) => this.#parts.state.get(cid))))
      )
    return found
  }

  async restorePins(pins: readonly Pin[], signal: AbortSignal): ReturnType<BackupState['restorePins']> {
    const { consensus, state } = this.#parts
    const cids = pins.map(({ cid }) => cid)
    const before = await this.pins(cids, signal)
    const roots = new Set(cids)
    const records = new Map<CidString, Uint8Array>()
    const refusals = new Map<number, Error>()
    for (const [at, saved] of pins.entries()) {
      if (at % PINS_PER_TURN === 0) await threadTurns.next()
      const existing = before[at]
      if ((existing !== undefined && !isExpired(existing)) || records.has(saved.cid)) continue
      const root = saved.type === 'shard-pin' ? rootOf(saved) : undefined
      // The leader would remove an old shard without a root at once (`placement/expiry.ts`).
      const lacksRoot = root !== undefined && !roots.has(root) && (await state.get(root)) === undefined
      try {
        records.set(saved.cid, encodePin(this.#allocated(lacksRoot ? { ...saved, timestampMs: Date.now() } : saved)))
      } catch (error) {
        refusals.set(at, asError(error))
        continue
      }
      // An expired pin only waits for its removal, so it is replaced.
      if (existing !== undefined) await consensus.logUnpinUnchanged(existing, { signal })
    }
    await consensus.logPins([...records.values()], { signal, onlyNew: true })
    // Another caller may have pinned the same CID first, with other allocations.
    return (await this.#read(cids)).map(
      (pin, at) =>
        refusals.get(at) ??
        (pin === undefined ? new Error('it was unpinned during the restore') : { pin, isNew: records.has(pin.cid) })
    )
  }

  /** Prefers the earlier holders that are still members. The replication factors stay, so that the leader adds copies when more peers join. */
  #allocated(saved: Pin): Pin {
    checkPin(saved)
    checkFactors(saved.replicationFactorMin, saved.replicationFactorMax)
    if (isExpired(saved)) throw new InvalidPinError(`it has expired at ${new Date(saved.expireAtMs!).toISOString()}`)
    if (saved.protected === true && this.#parts.raft.status().level < FEATURE_LEVELS.protectedPins)
      throw new InvalidPinError('it is protected, which needs a newer release on every server')
    if (isEverywhere(saved) || saved.type === 'meta-pin') return { ...saved, allocations: [] }
    const allocations = this.#parts.allocate({
      pin: { ...saved, replicationFactorMin: 1 },
      existing: undefined,
      userAllocations: saved.allocations,
      wantedMin: saved.replicationFactorMin
    })
    return { ...saved, allocations }
  }

  async tokens(signal: AbortSignal): Promise<readonly StoredToken[]> {
    const { pins, raft, state } = this.#parts
    await pins.refresh('linearizable', { signal })
    // Otherwise the cluster would not remember a revocation after this backup.
    if (raft.status().level < FEATURE_LEVELS.revokedTokens)
      throw new ApiError(
        'bad-request',
        'tokens cannot be backed up yet: upgrade all servers, and start those that are down'
      )
    return [...state.tokens().values()]
  }

  restoreToken(token: StoredToken, signal: AbortSignal): ReturnType<BackupState['restoreToken']> {
    return this.#parts.consensus.restoreToken(token, { signal })
  }
}

/** Records delimit themselves, so different pinsets never give the same bytes to hash. */
async function summaryOf(view: PinsetView, signal: AbortSignal) {
  const hash = createHash('sha256')
  let count = 0
  for await (const page of view.pages({ signal })) {
    hash.update(Buffer.concat(page.map(({ record }) => record)))
    count += page.length
  }
  return { index: view.index, count, version: hash.digest('hex') }
}
