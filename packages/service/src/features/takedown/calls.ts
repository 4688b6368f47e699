/** Declares the calls between peers for denying, searching for and erasing content. */

import { searchReportCodec } from '@quorate/client/api'
import * as z from 'zod'
import { after, index, json } from '../../cluster/rpc/codings.ts'
import { stream, unary } from '../../cluster/rpc/method.ts'
import { coded, pages, rows, value } from '../../cluster/rpc/relayed.ts'
import { cid, count, encoded, MAX_CIDS, MAX_ROOTS, roots, stamp } from '../../cluster/rpc/schemas.ts'

const request = z.object({ cid, path: z.string(), reason: z.string(), by: z.string() })
const denial = request.extend({ deniedAtMs: count, erased: z.boolean() })

/** The operations of `Denials` that need a server. */
export const denialCalls = {
  list: pages('Denials.list', 'list the denied content', [], { after }, denial, { restarts: true }),
  add: value('Denials.add', 'deny content', [{ request }], { stamp, after }, { denial, index }),
  remove: value('Denials.remove', 'remove a denial', [{ cid }], { stamp, after }, { denial, index })
}

export const MAX_WHY_LENGTH = 1024

const rootCids = z.array(cid).max(MAX_CIDS)
const blocks = z.array(encoded).max(MAX_CIDS)
const isComplete = z.boolean()
const ending = { isComplete, isRepeat: z.boolean(), shards: rootCids }
const endIndex = coded(
  z.object({ index }),
  (index: number) => ({ index }),
  ({ index }) => index
)

/** `ErasureLog`. Repeating a call at another server does not change its result. */
export const erasureCalls = {
  begin: value('Erasures.begin', 'erase content', [{ request }, { roots: rootCids }], { after }, { index }),
  addBlocks: value('Erasures.addBlocks', 'erase content', [{ cid }, { blocks }], { after }, { index }),
  end: value('Erasures.end', 'erase content', [{ cid }, { roots: rootCids }, ending], { after }, endIndex),
  listed: rows('Erasures.listed', 'erase content', [{ cid }], { after }, { erasedIndex: count, isComplete, blocks })
}

export const erasureMethods = {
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
  forms: unary('Search.forms', 'member', { cids: rootCids }, { cids: rootCids })
} as const

const LIVE = { isLive: true }

/** The parts of a search that a client delegates to a server. */
export const searchCalls = {
  everywhere: rows('Search.everywhere', 'search for a block', [{ cid }], {}, json(searchReportCodec), LIVE),
  /**
   * Gives a client the roots that must be searched although they are not in the pinset: removed pins, and the pending,
   * failed and leftover content of owners.
   */
  unlisted: rows('Search.unlisted', 'search for a block', [], {}, roots, LIVE)
}
