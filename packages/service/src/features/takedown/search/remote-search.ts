/** The parts of the search for a block that a client delegates to a server (`cluster-search.ts`). */

import { ApiError, searchReportCodec } from '@quorate/client/api'
import type { ServerSearch } from '@quorate/ports'
import type { CallPolicy, ServerLink } from '../../../client-role/server-link.ts'
import { searchMethods } from '../calls.ts'

/** The timeout is long, because a server may have to read the pins of many owners before it sends the first row. */
const POLICY: CallPolicy = { timeoutMs: 120_000, ifOff: 'the servers run a release that cannot search for a block' }
const WHAT = 'search for a block'

export function remoteSearch(link: ServerLink): ServerSearch {
  return {
    /** Yields nothing on a storing member, which is not allowed to read these roots. */
    async *unlisted(call) {
      try {
        yield* link.stream(WHAT, searchMethods.unlisted, null, call, POLICY)
      } catch (error) {
        if (!(error instanceof ApiError && error.code === 'forbidden')) throw error
      }
    },
    /**
     * If the server fails, the next server starts the search again, and roots that were already reported are left out.
     */
    async *everywhere(cid, _here, call = {}) {
      const seen = new Set<string>()
      for await (const json of link.stream(WHAT, searchMethods.everywhere, { cid }, call, POLICY)) {
        const report = searchReportCodec.decode(JSON.parse(json))
        yield { ...report, found: report.found.filter((root) => !seen.has(root.cid) && seen.add(root.cid)) }
      }
    }
  }
}
