/** Declares the RPC methods that peers use during a migration from IPFS Cluster. */

import * as z from 'zod'
import { unary } from '../../cluster/rpc/method.ts'
import { count, pinRecord } from '../../cluster/rpc/schemas.ts'
import { progressSchema } from '../../node/data-folder/migration-file.ts'

/**
 * The methods of `ipfs-cluster/migration.ts`. Only migrated servers answer them, and only to peers that were trusted in
 * IPFS Cluster.
 */
export const migrationMethods = {
  /**
   * Tells a server which peers the caller is waiting for, and whether the caller's own pins have been merged. Returns
   * the progress that the server knows.
   */
  exchange: unary(
    'Migration.exchange',
    'member',
    { peers: progressSchema.shape.peers, hasJoined: z.boolean() },
    progressSchema
  ),
  /** Merges one batch of the caller's old pinset into the cluster's pinset. Only the leader accepts this call. */
  unite: unary('Migration.unite', 'member', { pins: z.array(pinRecord).max(512) }, { added: count, replaced: count })
} as const
