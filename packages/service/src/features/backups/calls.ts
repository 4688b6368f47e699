/** The calls with which a client reads and restores the replicated state at a server, and any peer the services of another. */

import { backupLimits } from '@quorate/client/api'
import * as z from 'zod'
import { stream, unary } from '../../cluster/rpc/method.ts'
import { cid, count, MAX_CIDS, nothing, pinRecord, tokenRecord } from '../../cluster/rpc/schemas.ts'

const savedServices = z.object({ services: z.array(z.unknown()), checks: z.array(z.unknown()) })

const savedClaim = z.object({ owner: z.string().max(64), pin: pinRecord, bytes: count })

const restoreResult = z.union([z.object({ pin: pinRecord, isNew: z.boolean() }), z.string()])

/** `BackupState`, for clients (`features/backups/remote-state.ts`), and the services of each node. */
export const backupMethods = {
  /** The head, then the records, then the claims of owners. A client up to 0.10.0 fails at the first claim. */
  pinset: stream(
    'Backup.pinset',
    'member',
    nothing,
    z.union([pinRecord, savedClaim, z.object({ cluster: z.string(), index: count, count, version: z.string() })])
  ),
  /** Those of the pins that exist. */
  pins: stream('Backup.pins', 'member', { cids: z.array(cid).max(MAX_CIDS) }, pinRecord),
  /** For each pin, the one that the cluster has or why it was refused. Safe to repeat. */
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
