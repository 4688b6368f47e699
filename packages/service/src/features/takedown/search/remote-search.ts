/** The parts of the search for a block that a client leaves to a server (`features/takedown/search/cluster-search.ts`). */

import { ApiError, searchReportCodec } from '@quorate/client/api'
import type { ServerSearch } from '@quorate/ports'
import type { ServerLink, Terms } from '../../../client-role/server-link.ts'
import { searchMethods } from '../calls.ts'

/** A server may read the pins of many owners before it has something to say. */
const TERMS: Terms = { timeoutMs: 120_000, ifOff: 'the servers run a release that cannot search for a block' }
const WHAT = 'search for a block'

export function remoteSearch(link: ServerLink): ServerSearch {
  return {
    /** A member that only stores may not read them. */
    async *unlisted(call) {
      try {
        yield* link.stream(WHAT, searchMethods.unlisted, null, call, TERMS)
      } catch (error) {
        if (!(error instanceof ApiError && error.code === 'forbidden')) throw error
      }
    },
    /** If the server fails, the next one begins again. */
    async *everywhere(cid, _here, call = {}) {
      const seen = new Set<string>()
      for await (const json of link.stream(WHAT, searchMethods.everywhere, { cid }, call, TERMS)) {
        const report = searchReportCodec.decode(JSON.parse(json))
        yield { ...report, found: report.found.filter((root) => !seen.has(root.cid) && seen.add(root.cid)) }
      }
    }
  }
}
