/** Declares the RPC methods that the members of one datacenter use for its mirrors. */

import { mirrorDecisions } from '@quorate/client/api'
import * as z from 'zod'
import { unary } from '../../cluster/rpc/method.ts'
import { founding, nothing } from '../../cluster/rpc/schemas.ts'

/**
 * The remote form of `MirrorsApi`. A client calls a server, and a server forwards an operator's decision to the leader.
 */
export const mirrorMethods = {
  identity: unary('Mirrors.identity', 'member', nothing, { clusterId: z.string(), founding }),
  decide: unary('Mirrors.decide', 'member', { from: z.string().max(1024), decision: z.enum(mirrorDecisions) }, nothing)
} as const
