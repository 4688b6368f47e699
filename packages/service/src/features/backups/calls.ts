/**
 * Declares the RPC methods for backups. A client uses them to read and restore the replicated state at a server. Any
 * peer uses them to read and restore the registered services of another peer.
 */

import { backupLimits } from '@quorate/client/api'
import * as z from 'zod'
import { stream, unary } from '../../cluster/rpc/method.ts'
import { cid, count, MAX_CIDS, nothing, pinRecord, tokenRecord } from '../../cluster/rpc/schemas.ts'

const savedServices = z.object({ services: z.array(z.unknown()), checks: z.array(z.unknown()) })

const savedClaim = z.object({ owner: z.string().max(64), pin: pinRecord, bytes: count })

const restoreResult = z.union([z.object({ pin: pinRecord, isNew: z.boolean() }), z.string()])

/** The remote form of `BackupState` (see `remote-state.ts`), and the two methods for a node's services. */
export const backupMethods = {
  /**
   * Streams a header, then the pin records, then the claims of owners. A client of release 0.10.0 or older fails at the
   * first claim.
   */
  pinset: stream(
    'Backup.pinset',
    'member',
    nothing,
    z.union([pinRecord, savedClaim, z.object({ cluster: z.string(), index: count, count, version: z.string() })])
  ),
  /** Streams the pins for the given CIDs, and skips the CIDs that are not pinned. */
  pins: stream('Backup.pins', 'member', { cids: z.array(cid).max(MAX_CIDS) }, pinRecord),
  /**
   * Restores pins. For each one, it returns the resulting pin of the cluster or the reason for a refusal. The call is
   * idempotent.
   */
  restorePins: stream(
    'Backup.restorePins',
    'member',
    { pins: z.array(pinRecord).max(backupLimits.pins) },
    restoreResult
  ),
  claimed: stream(
    'Backup.claimed',
    'member',
    { asked: z.array(z.object({ owner: savedClaim.shape.owner, cid })).max(MAX_CIDS) },
    { pin: pinRecord.optional() }
  ),
  restoreClaims: stream(
    'Backup.restoreClaims',
    'member',
    { claims: z.array(savedClaim).max(backupLimits.pins) },
    restoreResult
  ),
  owners: stream('Backup.owners', 'member', nothing, z.string()),
  restoreOwners: unary(
    'Backup.restoreOwners',
    'member',
    { json: z.string().max(backupLimits.ownersBytes) },
    z.array(z.string())
  ),
  tokens: stream('Backup.tokens', 'member', nothing, tokenRecord),
  restoreToken: unary(
    'Backup.restoreToken',
    'member',
    { record: tokenRecord },
    z.enum(['restored', 'present', 'revoked', 'no-owner'])
  ),
  series: stream('Backup.series', 'member', nothing, z.string()),
  restoreSeries: unary(
    'Backup.restoreSeries',
    'member',
    { json: z.string().max(backupLimits.seriesBytes), isPartial: z.boolean() },
    z.array(z.string())
  ),
  services: unary('Backup.services', 'member', nothing, savedServices),
  restoreServices: unary('Backup.restoreServices', 'member', savedServices, z.array(z.string()))
} as const
