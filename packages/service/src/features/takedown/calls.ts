/** The calls with which clients read and change the list of denied content at a server (`features/takedown/deny/remote-denials.ts`). A part of `methods.ts`. */

import * as z from 'zod'
import { stream, unary } from '../../cluster/rpc/method.ts'
import { cid, count, stamp } from '../../cluster/rpc/schemas.ts'

/** As in `client-methods.ts`. */
const after = count
export const denialRequest = z.object({ cid, path: z.string(), reason: z.string(), by: z.string() })
const denial = denialRequest.extend({ deniedAtMs: count, erased: z.boolean() })
const written = z.object({ denial, index: count })

export const denialMethods = {
  list: stream('Denials.list', 'member', { after }, denial),
  add: unary('Denials.add', 'member', { request: denialRequest, stamp, after }, written),
  remove: unary('Denials.remove', 'member', { cid, stamp, after }, written)
} as const
