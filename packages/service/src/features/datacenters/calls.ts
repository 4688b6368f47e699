/** The calls between the members of one datacenter that concern its mirrors. */

import { mirrorDecisions } from '@quorate/client/api'
import * as z from 'zod'
import { unary } from '../../cluster/rpc/method.ts'
import { founding, nothing } from '../../cluster/rpc/schemas.ts'

/** `MirrorsApi`. Clients ask a server, and a server passes a decision on to the leader. */
export const mirrorMethods = {
  identity: unary('Mirrors.identity', 'member', nothing, { clusterId: z.string(), founding }),
  decide: unary('Mirrors.decide', 'member', { from: z.string().max(1024), decision: z.enum(mirrorDecisions) }, nothing)
} as const
