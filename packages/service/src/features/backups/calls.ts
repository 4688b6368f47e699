/**
 * Declares the RPC methods for backups. A client uses them to read and restore the replicated state at a server. Any
 * peer uses them to read and restore the registered services of another peer.
 */

import { backupLimits } from '@quorate/client/api'
import type { RestoreResult, SavedClaim } from '@quorate/ports'
import * as z from 'zod'
import { arrayOf, optional, pin, token } from '../../cluster/rpc/codings.ts'
import { stream, unary } from '../../cluster/rpc/method.ts'
import { coded, list, rows, value } from '../../cluster/rpc/relayed.ts'
import { cid, count, MAX_CIDS, nothing, pinRecord } from '../../cluster/rpc/schemas.ts'
import { decodePin, encodePin } from '../../state/pins/pin-codec.ts'

const savedServices = z.object({ services: z.array(z.unknown()), checks: z.array(z.unknown()) })

const owner = z.string().max(64)
const savedClaim = coded(
  z.object({ owner, pin: pinRecord, bytes: count }),
  (claim: SavedClaim) => ({ ...claim, pin: encodePin(claim.pin) }),
  (row) => ({ ...row, pin: decodePin(row.pin).pin })
)
/** The resulting pin of the cluster, or the reason for a refusal. */
const result = coded(
  z.union([z.object({ pin: pinRecord, isNew: z.boolean() }), z.string()]),
  (one: RestoreResult) => (one instanceof Error ? one.message : { pin: encodePin(one.pin), isNew: one.isNew }),
  (row) => (typeof row === 'string' ? new Error(row) : { pin: decodePin(row.pin).pin, isNew: row.isNew })
)
const [pins, claims] = [arrayOf(pin, backupLimits.pins), arrayOf(savedClaim, backupLimits.pins)]
const asked = z.array(z.object({ owner, cid })).max(MAX_CIDS)
const stamps = z
  .array(z.object({ cid, owner, timestampMs: count }))
  .max(MAX_CIDS)
  .readonly()
const tokenOutcome = z.enum(['restored', 'present', 'revoked', 'no-owner'])
const owners = [{ json: z.string().max(backupLimits.ownersBytes) }] as const
const series = [{ json: z.string().max(backupLimits.seriesBytes) }, { isPartial: z.boolean() }] as const
const notes = z.array(z.string())

/** Most of `BackupState`. Each call is idempotent, so it can be retried at another server. */
export const backupCalls = {
  restorePins: list('Backup.restorePins', 'restore pins', [{ pins }], {}, result),
  preparePrivacy: value('Backup.preparePrivacy', 'prepare private pins', [], {}, notes),
  publish: value('Backup.publish', 'publish restored pins', [{ stamps }], {}, count),
  claimed: list('Backup.claimed', 'read pins', [{ asked }], {}, { pin: optional(pin) }),
  restoreClaims: list('Backup.restoreClaims', 'restore pins', [{ claims }], {}, result),
  owners: rows('Backup.owners', 'read the owners', [], {}, z.string()),
  restoreOwners: value('Backup.restoreOwners', 'restore the owners', owners, {}, notes),
  tokens: list('Backup.tokens', 'read the tokens', [], {}, token),
  restoreToken: value('Backup.restoreToken', 'restore a token', [{ record: token }], {}, tokenOutcome),
  series: rows('Backup.series', 'read the versions and follows', [], {}, z.string()),
  restoreSeries: value('Backup.restoreSeries', 'restore the versions and follows', series, {}, notes)
}

/** The rest of `BackupState` (see `remote-state.ts`), and the two methods for a node's services. */
export const backupMethods = {
  /** Streams a header, then the pin records, then the claims of owners. */
  pinset: stream(
    'Backup.pinset',
    'member',
    nothing,
    z.union([pinRecord, savedClaim, z.object({ cluster: z.string(), index: count, count, version: z.string() })])
  ),
  /** Streams the pins for the given CIDs, and skips the CIDs that are not pinned. */
  pins: stream('Backup.pins', 'member', { cids: z.array(cid).max(MAX_CIDS) }, pinRecord),
  services: unary('Backup.services', 'member', nothing, savedServices),
  restoreServices: unary('Backup.restoreServices', 'member', savedServices, z.array(z.string()))
} as const
