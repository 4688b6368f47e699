/** Declares the RPC methods that the members of one datacenter use for its mirrors. */

import { mirrorDecisions } from '@quorate/client/api'
import * as z from 'zod'
import { value } from '../../cluster/rpc/relayed.ts'
import { founding, nothing } from '../../cluster/rpc/schemas.ts'

// For 0.26.0: it has no founding ID below feature level 10.
const identity = { clusterId: z.string(), founding: founding.unwrap().exactOptional() }
const [from, decision] = [z.string().max(1024), z.enum(mirrorDecisions)]

/**
 * The remote form of `MirrorsApi`. A client calls a server, and a server forwards an operator's decision to the leader.
 */
export const mirrorMethods = {
  identity: value('Mirrors.identity', 'read the IDs of the cluster', [], {}, identity),
  decide: value('Mirrors.decide', 'keep or release the copies', [{ from }, { decision }], {}, nothing)
} as const
