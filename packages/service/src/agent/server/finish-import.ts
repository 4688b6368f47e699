/**
 * Commits the pins that `quorate-service state import` has staged in the data folder. A server does this before it logs
 * READY.
 *
 * An export contains neither names nor versions nor follows, so an import leaves them and their content alone.
 */

import { type Logger, orUndefined, pauseOrThrow } from '@quorate/base'
import { ApiError, type CidString, isPrivate, type Pin } from '@quorate/client/api'
import { ownerIn } from '@quorate/rules'
import { CID } from 'multiformats/cid'
import type { RaftConsensus } from '../../cluster/consensus/raft-consensus.ts'
import { importedWithoutLink } from '../../features/backups/index.ts'
import type { PinPrivacy } from '../../pins/requests/pin-privacy.ts'
import type { ShardClaims } from '../../pins/shards/shard-claims.ts'
import { FeatureOffError } from '../../state/feature-levels.ts'
import { commitStagedPins, type ImportTarget, isErasedIn, isStaged } from '../../state/import/imported-pins.ts'
import type { StoredNames } from '../../state/names/stored-name.ts'
import { type ClaimedPin, claimOf, idIn, OPERATORS, UPLOAD } from '../../state/pins/claims.ts'
import { cidFromBytes, decodePin, encodePin, privacyBits } from '../../state/pins/pin-codec.ts'
import { keepsAllOf } from '../../state/pins/removed-pin.ts'
import type { PinsetState } from '../../state/pinset-state.ts'

/** How long an import with private pins waits for the leader of a new cluster to raise the feature level. */
const LEVEL_MS = 10_000

export interface FinishImportInit {
  /** The folder in which `state import` staged the pins. */
  readonly folder: string
  readonly state: Pick<PinsetState, 'recordsWithoutOwners' | 'denials' | 'claims' | 'names'>
  readonly consensus: Pick<RaftConsensus, 'logImport'>
  readonly shards: Pick<ShardClaims, 'settle'>
  readonly privacy: Pick<PinPrivacy, 'admit'>
  readonly logger: Logger
}

/**
 * Replaces the cluster's pins with the staged pins, if there are any. It waits for a leader without a time limit.
 *
 * @throws the signal's reason if it aborts
 */
export async function finishImport(
  { folder, state, consensus, shards, privacy, logger }: FinishImportInit,
  signal: AbortSignal
): Promise<void> {
  if (!(await isStaged(folder))) return
  logger.info('replacing the pins of the cluster by those of `state import`')
  async function untilDone(step: () => Promise<unknown>): Promise<void> {
    for (;;) {
      signal.throwIfAborted()
      try {
        await step()
        return
      } catch (error) {
        if (!(error instanceof ApiError && error.retryable)) throw error
        logger.warn({ error: error.message }, 'the import waits for the cluster')
      }
    }
  }

  /** Returns false, and logs why, if the import must not remove a pin or replace it by `imported`. */
  async function mayChange(cid: CidString, imported: Pin | undefined, labelOf: LabelOf): Promise<boolean> {
    if (imported && isErasedIn(state, cid)) {
      logger.warn({ cid }, 'the import leaves out this pin, because its content was erased')
      return false
    }
    const present = await state.claims(cid)
    const reason = present && (imported === undefined || weakens(imported, present)) && whyNeeded(present, labelOf(cid))
    if (reason) logger.warn({ cid }, `the import leaves this pin as it is, because ${reason}`)
    return !reason
  }

  async function withoutEndedLink(record: Uint8Array): Promise<Uint8Array> {
    const imported = decodePin(record).pin
    const { pin, isLinkOff } = await importedWithoutLink(state, imported)
    if (isLinkOff) logger.warn({ cid: pin.cid }, 'the import leaves the link of this share off')
    return pin === imported ? record : encodePin(pin)
  }

  let levelUntilMs: number | undefined
  /** Returns the record to commit, or undefined if the pin is private and the cluster cannot keep it so. */
  async function withPrivacy(record: Uint8Array): Promise<Uint8Array | undefined> {
    const { pin } = decodePin(record)
    const { cid } = pin
    const present = isPrivate(pin) ? undefined : (await state.claims(cid))?.pin
    const stays = present !== undefined && isPrivate(present)
    if (stays) logger.warn({ cid }, 'the import does not publish this pin, because it is private in the cluster')
    else if (privacyBits(pin) === 0) return record
    for (;;) {
      try {
        return encodePin(await privacy.admit(cid, stays ? { ...pin, private: true } : pin, { signal }))
      } catch (error) {
        if (!(error instanceof FeatureOffError)) throw error
        levelUntilMs ??= performance.now() + LEVEL_MS
        if (performance.now() < levelUntilMs) await pauseOrThrow(250, signal)
        else return void logger.warn({ cid }, `the import leaves out this pin: ${error.message}`)
      }
    }
  }

  const done = { pinned: 0, unpinned: 0 }
  // Each attempt checks again, because a name may have been published while the import was waiting.
  const commit: ImportTarget['commit'] = (given) =>
    untilDone(async () => {
      const labelOf = namedBy(state.names())
      const [mayPin, mayUnpin] = await Promise.all([
        Promise.all(given.pins.map((record) => decodePin(record).pin).map((pin) => mayChange(pin.cid, pin, labelOf))),
        Promise.all(given.unpins.map((bytes) => mayChange(cidFromBytes(bytes), undefined, labelOf)))
      ])
      const allowed = await Promise.all(
        given.pins.filter((_record, at) => mayPin[at]).map((record) => withoutEndedLink(record).then(withPrivacy))
      )
      const pins = allowed.filter((record) => record !== undefined)
      const unpins = given.unpins.filter((_bytes, at) => mayUnpin[at])
      await consensus.logImport({ ...given, pins, unpins }, { signal, by: 'state import' })
      done.pinned += pins.length
      done.unpinned += unpins.length
    })
  // A shard stays only if its root has a claim on it, and roots from an earlier import or a restore may lack these.
  await untilDone(() => shards.settle({ signal }))
  await commitStagedPins(
    folder,
    // Pins that were replaced by a successor are left out of the comparison. If the import contains such a pin, it must
    // be pinned again although its record is unchanged.
    { records: (options) => state.recordsWithoutOwners(options, false), commit },
    { signal }
  )
  logger.info(done, 'the pins of `state import` are in the cluster')
}

/** Returns the label of a name of the operators whose value is a CID, in any version, or a path below that CID. */
type LabelOf = (cid: CidString) => string | undefined

/** Indexes the names by their content, because an import may compare a thousand names with millions of pins. */
function namedBy(names: StoredNames): LabelOf {
  const keyOf = (cid: string): string | undefined => orUndefined(() => CID.parse(cid).toV1().toString())
  const labels = new Map<string | undefined, string>()
  for (const { label, published } of names.values()) {
    const [, namespace, root = ''] = published?.value.split('/') ?? []
    if (ownerIn(label) === undefined && namespace !== 'ipns') labels.set(keyOf(root), label)
  }
  labels.delete(undefined)
  return (cid) => (labels.size === 0 ? undefined : labels.get(keyOf(cid)))
}

/** Returns why a pin must stay, or undefined if an import may remove it. */
function whyNeeded({ claims }: ClaimedPin, label: string | undefined): string | undefined {
  if (label !== undefined) return `the name "${label}" points to it`
  if (claims.some(({ claimant }) => idIn(claimant, 'series'))) return 'it is a version of a name, or followed content'
  return claims.some(({ claimant }) => claimant === UPLOAD) ? 'it belongs to an unfinished upload' : undefined
}

/**
 * Returns whether an imported pin would keep less content than the operators' claim that it replaces, for a shorter
 * time, or only privately. That includes other shards, or shards instead of whole copies, whose blocks may be gone.
 */
function weakens(imported: Pin, present: ClaimedPin): boolean {
  if (imported.type !== present.pin.type || imported.reference !== present.pin.reference) return true
  const own = claimOf(present, OPERATORS)
  if (own === undefined) return false
  if (isPrivate(imported) && !isPrivate(own)) return true
  return !keepsAllOf(imported, own) || (imported.expireAtMs ?? Infinity) < (own.expireAtMs ?? Infinity)
}
