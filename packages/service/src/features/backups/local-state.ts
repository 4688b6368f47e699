/** Reads and restores the replicated state of a server for backups. `api/backup/` calls it, and so do clients (`features/backups/remote-state.ts`). */

import { createHash } from 'node:crypto'
import { asError, orUndefined, threadTurns } from '@quorate/base'
import { ApiError, type CidString, checkPin, InvalidPinError, isDenialsLine, type Pin } from '@quorate/client/api'
import {
  type BackupState,
  clusterClock,
  type Pins,
  type PinsetRecords,
  type SavedClaim,
  type StoredToken
} from '@quorate/ports'
import type { Raft } from '@quorate/raft'
import type { RaftConsensus } from '../../cluster/consensus/raft-consensus.ts'
import { type AllocatePin, isExpired } from '../../pins/requests/local-pins.ts'
import { isEverywhere } from '../../pins/requests/pin-request.ts'
import type { ShardClaims } from '../../pins/shards/shard-claims.ts'
import { type ClaimedPin, claimOf, merge, OPERATORS, withoutOwners } from '../../state/claims.ts'
import { FEATURE_LEVELS } from '../../state/feature-levels.ts'
import { SHARD_OF } from '../../state/marks.ts'
import type { OpResult } from '../../state/ops.ts'
import { encodePin } from '../../state/pin-codec.ts'
import type { PinsetState, StateView } from '../../state/pinset-state.ts'
import { checkFactors } from '../../state/replication-factors.ts'
import { isMarked } from '../../state/stored-claims.ts'
import { restoreSeries, type SavedSeriesComponents, SeriesWriter, saveSeries } from '../names/index.ts'
import {
  findClaimed,
  OwnerLog,
  restoreClaims,
  restoreOwners,
  type SavedOwnersComponents,
  savedClaimOf,
  saveOwners
} from '../owners/index.ts'
import { restoreDenials, saveDenials } from '../takedown/index.ts'

const PINS_PER_TURN = 256

export interface LocalBackupStateComponents {
  readonly raft: Pick<Raft<OpResult>, 'status'>
  readonly consensus: RaftConsensus
  readonly state: Pick<PinsetState, 'view' | 'get' | 'claims' | 'tokens' | 'series' | 'names' | 'owners' | 'denials'>
  readonly pins: Pick<Pins, 'refresh' | 'plan'>
  readonly shards: Pick<ShardClaims, 'isWhole' | 'finish'>
  readonly allocate: AllocatePin
}

export class LocalBackupState implements BackupState {
  readonly #parts: LocalBackupStateComponents & SavedSeriesComponents & SavedOwnersComponents
  readonly #cluster: string
  /** Of the last view. The log index identifies a pinset only within one cluster, so it is not the version itself. */
  #known: { readonly index: number; readonly count: number; readonly version: string } | undefined

  constructor(components: LocalBackupStateComponents, cluster: string) {
    this.#parts = {
      ...components,
      writer: new SeriesWriter(components),
      ownerLog: new OwnerLog(components),
      allocated: (saved) => this.#allocated(saved)
    }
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
      const records = () => recordsOf(view, signal)
      return { cluster: this.#cluster, ...known, records, [Symbol.asyncDispose]: close }
    } catch (error) {
      await close()
      throw error
    }
  }

  async pins(cids: readonly CidString[], signal: AbortSignal): Promise<readonly (Pin | undefined)[]> {
    await this.#parts.pins.refresh('linearizable', { signal })
    // Content that only a version or a mirror keeps may go at any time, so a restore must not skip it. Neither may it skip what is below a direct pin.
    return (await this.#read(cids)).map((claimed) => (lastingOf(claimed).some(isWhole) ? claimed!.pin : undefined))
  }

  /** The state reads everything that is asked for in one turn together. */
  async #read(cids: readonly CidString[]): Promise<readonly (ClaimedPin | undefined)[]> {
    const found: (ClaimedPin | undefined)[] = []
    for (let from = 0; from < cids.length; from += PINS_PER_TURN)
      found.push(
        ...(await Promise.all(cids.slice(from, from + PINS_PER_TURN).map((cid) => this.#parts.state.claims(cid))))
      )
    return found
  }

  async restorePins(pins: readonly Pin[], signal: AbortSignal): ReturnType<BackupState['restorePins']> {
    const { consensus, state } = this.#parts
    const cids = pins.map(({ cid }) => cid)
    await this.#parts.pins.refresh('linearizable', { signal })
    const before = (await this.#read(cids)).map(withoutOwners)
    const roots = new Set(cids)
    const records = new Map<CidString, Uint8Array>()
    const refusals = new Map<number, Error>()
    for (const [at, saved] of pins.entries()) {
      if (at % PINS_PER_TURN === 0) await threadTurns.next()
      const existing = before[at]
      const own = claimOf(existing, OPERATORS)
      // A root that has lost shards gets those of the backup.
      const hasOthers = saved.type === 'meta-pin' && own?.type === 'meta-pin' && own.reference !== saved.reference
      if (hasOthers && !(await this.#parts.shards.isWhole(own, { signal })))
        records.set(saved.cid, encodePin({ ...own, reference: saved.reference }))
      if (isPresent(saved, existing) || records.has(saved.cid)) continue
      const root = saved.type === 'shard-pin' ? saved.metadata[SHARD_OF] : undefined
      // The leader would remove an old shard without a root at once (`placement/expiry.ts`).
      const lacksRoot = root !== undefined && !roots.has(root) && (await state.get(root)) === undefined
      const wanted = own === undefined || isExpired(own) ? saved : widened(own, saved)
      try {
        records.set(
          saved.cid,
          encodePin(this.#allocated(lacksRoot ? { ...wanted, timestampMs: clusterClock.now() } : wanted))
        )
      } catch (error) {
        refusals.set(at, asError(error))
      }
    }
    const known = new Set(before.map((claimed) => claimed?.pin.cid))
    for (const onlyNew of [true, false]) {
      const some = [...records].flatMap(([cid, record]) => (known.has(cid) === onlyNew ? [] : [record]))
      await consensus.logPins(some, { signal, onlyNew })
    }
    // Another caller may have pinned the same CID first, with other allocations.
    return (await this.#read(cids)).map(
      (claimed, at) =>
        refusals.get(at) ??
        (claimed === undefined
          ? new Error('it was unpinned during the restore')
          : { pin: claimed.pin, isNew: records.has(claimed.pin.cid) })
    )
  }

  async claimed(asked: Parameters<BackupState['claimed']>[0], signal: AbortSignal): ReturnType<BackupState['claimed']> {
    await this.#parts.pins.refresh('linearizable', { signal })
    return await findClaimed(this.#parts, asked)
  }

  async restoreClaims(claims: readonly SavedClaim[], signal: AbortSignal): ReturnType<BackupState['restoreClaims']> {
    await this.#parts.pins.refresh('linearizable', { signal })
    return await restoreClaims(this.#parts, claims, { signal })
  }

  async *owners(signal: AbortSignal): AsyncGenerator<string> {
    await this.#parts.pins.refresh('linearizable', { signal })
    yield* saveOwners(this.#parts, { signal })
  }

  async restoreOwners(json: string, signal: AbortSignal): Promise<readonly string[]> {
    await this.#parts.pins.refresh('linearizable', { signal })
    return await restoreOwners(this.#parts, json, { signal })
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
    return [
      ...state
        .tokens()
        .values()
        .filter(({ upload }) => upload === undefined)
    ]
  }

  restoreToken(token: StoredToken, signal: AbortSignal): ReturnType<BackupState['restoreToken']> {
    return this.#parts.consensus.restoreToken(token, { signal })
  }

  async *series(signal: AbortSignal): AsyncGenerator<string> {
    await this.#parts.pins.refresh('linearizable', { signal })
    yield* saveSeries(this.#parts)
    yield* saveDenials(this.#parts)
  }

  async restoreSeries(json: string, isPartial: boolean, signal: AbortSignal): Promise<readonly string[]> {
    const line = orUndefined(() => JSON.parse(json))
    if (!isDenialsLine(line)) return await restoreSeries(this.#parts, json, isPartial, { signal })
    await this.#parts.pins.refresh('linearizable', { signal })
    return await restoreDenials(this.#parts, line, { signal })
  }
}

/** The claims of the operators and of roots. An expired claim only waits for its removal. */
const lastingOf = (claimed: ClaimedPin | undefined): Pin[] =>
  (claimed?.claims ?? [])
    .filter(({ claimant, pin }) => (claimant === OPERATORS || claimant.startsWith('root:')) && !isExpired(pin))
    .map(({ pin }) => pin)

/** The parts of sharded content keep all that they stand for, whatever their mode. */
const isWhole = ({ type, mode }: Pin): boolean => type !== 'pin' || mode === 'recursive'

/** Whether the cluster needs no claim for a saved pin. The mark of a version or a copy says that the operators had none when it was saved. */
const isPresent = (saved: Pin, claimed: ClaimedPin | undefined): boolean =>
  (claimed !== undefined && isMarked(saved) ? [claimed.pin] : lastingOf(claimed)).some(
    (pin) => !isExpired(pin) && (isWhole(pin) || !isWhole(saved))
  )

/** A direct pin keeps its name and metadata, and from then on also all that the saved pin has kept. */
function widened(own: Pin, saved: Pin): Pin {
  const { type, reference, mode, maxDepth } = saved
  const metadata = type === 'pin' ? own.metadata : { ...own.metadata, ...saved.metadata }
  return { ...merge([own, saved]), type, reference, mode, maxDepth, metadata }
}

/** No page is empty. */
async function* recordsOf(view: StateView, signal: AbortSignal): AsyncGenerator<readonly (Uint8Array | SavedClaim)[]> {
  for await (const page of view.pagesWithoutOwners({ signal }))
    if (page.length > 0) yield page.map(({ record }) => record)
  for await (const page of view.ownedPages({ signal })) {
    const claims = page.flatMap((content) => savedClaimOf(content) ?? [])
    if (claims.length > 0) yield claims
  }
}

/** Records delimit themselves, so different pinsets never give the same bytes to hash. */
async function summaryOf(view: StateView, signal: AbortSignal) {
  const hash = createHash('sha256')
  const bytesOf = (saved: Uint8Array | SavedClaim): Uint8Array =>
    saved instanceof Uint8Array
      ? saved
      : Buffer.concat([Buffer.from(`/${saved.owner}/${saved.bytes}/`), encodePin(saved.pin)])
  let count = 0
  for await (const page of recordsOf(view, signal)) {
    hash.update(Buffer.concat(page.map(bytesOf)))
    count += page.length
  }
  return { index: view.index, count, version: hash.digest('hex') }
}
