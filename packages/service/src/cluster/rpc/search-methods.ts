/** The calls of the search for the pins that contain a block. Members that only store neither make nor get them. A part of `methods.ts`. */

import * as z from 'zod'
import { stream } from './method.ts'
import { cid, count, MAX_ROOTS, roots } from './schemas.ts'

export const searchMethods = {
  /** The search of the called peer (`features/takedown/search/local-search.ts`). */
  here: stream('Search.here', 'member', { cid }, { found: z.array(cid).max(MAX_ROOTS), searched: count, total: count }),
  /** For clients: the search of all members, in the JSON of `searchReportCodec`. */
  everywhere: stream('Search.everywhere', 'member', { cid }, z.string()),
  /** For clients: the roots of the removed pins, and of the pins of owners that are not in the pinset. */
  unlisted: stream('Search.unlisted', 'member', z.null(), roots)
} as const
