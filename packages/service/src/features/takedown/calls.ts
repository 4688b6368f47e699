/** Declares the calls between peers for denying, searching for and erasing content. */

import * as z from 'zod'
import { stream, unary } from '../../cluster/rpc/method.ts'
import { cid, count, encoded, MAX_CIDS, MAX_ROOTS, roots, stamp } from '../../cluster/rpc/schemas.ts'

/** The highest log index that the client has seen. The server applies the log up to this index before it answers. */
const after = count
const denialRequest = z.object({ cid, path: z.string(), reason: z.string(), by: z.string() })
const denial = denialRequest.extend({ deniedAtMs: count, erased: z.boolean() })
const written = z.object({ denial, index: count })

/** The calls with which clients read and change the list of denied content at a server. */
export const denialMethods = {
  list: stream('Denials.list', 'member', { after }, denial),
  add: unary('Denials.add', 'member', { request: denialRequest, stamp, after }, written),
  remove: unary('Denials.remove', 'member', { cid, stamp, after }, written)
} as const

export const MAX_WHY_LENGTH = 1024

const rootCids = z.array(cid).max(MAX_CIDS)

const blocks = z.array(encoded).max(MAX_CIDS)

const committed = z.object({ index: count })

/** The calls for an erasure. The first four are calls from a client to a server. */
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
  /**
   * Asks a peer whether it has completed the erasure with this log index. The peer answers as soon as it has an
   * outcome, or with `working` after about a second.
   */
  progress: unary(
    'Erasures.progress',
    'member',
    { cid, index: count },
    { state: z.enum(['erased', 'working', 'failed']), why: z.string().max(MAX_WHY_LENGTH) }
  )
} as const

/** Maximum number of entries of trees in one report of a search. An entry can take 50 kB. */
export const MAX_REPORT_ENTRIES = 8
const treeEntry = z.object({
  owner: z.string(),
  path: z.string(),
  cid,
  removed: z.boolean(),
  removedAtMs: count.exactOptional(),
  place: z.string()
})

/** The calls for finding the pins that contain a block. Storing members neither make nor receive these calls. */
export const searchMethods = {
  /** Runs the search on the called peer only (`search/local-search.ts`). */
  here: stream(
    'Search.here',
    'member',
    { cid },
    {
      found: z.array(cid).max(MAX_ROOTS),
      files: z.array(treeEntry).max(MAX_REPORT_ENTRIES).readonly().optional(),
      searched: count,
      total: count
    }
  ),
  /** Returns the other forms of a file that the called peer stores (`search/stored-forms.ts`). */
  forms: unary('Search.forms', 'member', { cids: rootCids }, { cids: rootCids }),
  /**
   * Asks a server to search all members on behalf of a client. Each row is a report in the JSON format of
   * `searchReportCodec`.
   */
  everywhere: stream('Search.everywhere', 'member', { cid }, z.string()),
  /**
   * Gives a client the roots that must be searched although they are not in the pinset: removed pins, and the pending,
   * failed and leftover content of owners.
   */
  unlisted: stream('Search.unlisted', 'member', z.null(), roots)
} as const
