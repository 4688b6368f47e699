/** The calls between peers that deny, find and erase content. */

import * as z from 'zod'
import { stream, unary } from '../../cluster/rpc/method.ts'
import { cid, count, encoded, MAX_CIDS, MAX_ROOTS, roots, stamp } from '../../cluster/rpc/schemas.ts'

/** As in `client-methods.ts`. */
const after = count
const denialRequest = z.object({ cid, path: z.string(), reason: z.string(), by: z.string() })
const denial = denialRequest.extend({ deniedAtMs: count, erased: z.boolean() })
const written = z.object({ denial, index: count })

/** With these calls, clients read and change the list of denied content at a server. */
export const denialMethods = {
  list: stream('Denials.list', 'member', { after }, denial),
  add: unary('Denials.add', 'member', { request: denialRequest, stamp, after }, written),
  remove: unary('Denials.remove', 'member', { cid, stamp, after }, written)
} as const

export const MAX_WHY_LENGTH = 1024

const rootCids = z.array(cid).max(MAX_CIDS)

const blocks = z.array(encoded).max(MAX_CIDS)

const committed = z.object({ index: count })

/** The steps of an erasure. Clients make the first four calls at a server. */
export const erasureMethods = {
  begin: unary('Erasures.begin', 'member', { request: denialRequest, roots: rootCids, after }, committed),
  addBlocks: unary('Erasures.addBlocks', 'member', { cid, blocks, after }, committed),
  end: unary(
    'Erasures.end',
    'member',
    { cid, roots: rootCids, isComplete: z.boolean(), isRepeat: z.boolean(), shards: rootCids, after },
    committed
  ),
  listed: stream('Erasures.listed', 'member', { cid, after }, { erasedIndex: count, isComplete: z.boolean(), blocks }),
  /** Whether the called peer has completed the erasure of this log index. It answers when that is known, or after a second. */
  progress: unary(
    'Erasures.progress',
    'member',
    { cid, index: count },
    { state: z.enum(['erased', 'working', 'failed']), why: z.string().max(MAX_WHY_LENGTH) }
  )
} as const

/** The search for the pins that contain a block. Members that only store neither make nor receive these calls. */
export const searchMethods = {
  /** The search of the called peer (`features/takedown/search/local-search.ts`). */
  here: stream('Search.here', 'member', { cid }, { found: z.array(cid).max(MAX_ROOTS), searched: count, total: count }),
  /** For clients: the search of all members, in the JSON of `searchReportCodec`. */
  everywhere: stream('Search.everywhere', 'member', { cid }, z.string()),
  /** For clients: the roots of the removed pins, and of the pins of owners that are not in the pinset. */
  unlisted: stream('Search.unlisted', 'member', z.null(), roots)
} as const
