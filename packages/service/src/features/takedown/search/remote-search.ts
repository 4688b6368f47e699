/** The parts of the search for a block that a client delegates to a server (`cluster-search.ts`). */

import { ApiError } from '@quorate/client/api'
import type { ServerSearch } from '@quorate/ports'
import { relay } from '../../../client-role/relay.ts'
import type { ServerCalls } from '../../../client-role/server-calls.ts'
import { SLOW } from '../../../cluster/rpc/codings.ts'
import { searchCalls } from '../calls.ts'

export function remoteSearch(client: ServerCalls): ServerSearch {
  const search = relay(searchCalls, client, SLOW)
  return {
    /** Yields nothing on a storing member, which is not allowed to read these roots. */
    async *unlisted(call) {
      try {
        yield* search.unlisted(call)
      } catch (error) {
        if (!(error instanceof ApiError && error.code === 'forbidden')) throw error
      }
    },
    /**
     * If the server fails, the next server starts the search again, and roots that were already reported are left out.
     */
    async *everywhere(cid, _here, call = {}) {
      const seen = new Set<string>()
      for await (const report of search.everywhere(cid, call)) {
        yield { ...report, found: report.found.filter((root) => !seen.has(root.cid) && seen.add(root.cid)) }
      }
    }
  }
}
