/** The calls between peers that have taken over from IPFS Cluster. */

import * as z from 'zod'
import { unary } from '../../cluster/rpc/method.ts'
import { count, pinRecord } from '../../cluster/rpc/schemas.ts'
import { progressSchema } from '../../node/data-folder/migration-file.ts'

/** A migration from IPFS Cluster (`features/move-in/ipfs-cluster/migration.ts`). Only migrated servers answer, and only to peers that were trusted. */
export const migrationMethods = {
  /** Tells a server which peers the caller waits for, and whether its own pins are in the pinset. */
  exchange: unary(
    'Migration.exchange',
    'member',
    { peers: progressSchema.shape.peers, hasJoined: z.boolean() },
    progressSchema
  ),
  /** Leader only: unites a part of the caller's old pinset with that of the cluster. */
  unite: unary('Migration.unite', 'member', { pins: z.array(pinRecord).max(512) }, { added: count, replaced: count })
} as const
