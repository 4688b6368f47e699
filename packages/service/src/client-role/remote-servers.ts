/** Lets a client add, remove, drain and inspect members. */

import type { Servers } from '@quorate/ports'
import { rpcMethods } from '../cluster/rpc/methods.ts'
import { relay } from './relay.ts'
import type { ServerCalls } from './server-calls.ts'

export function remoteServers(calls: ServerCalls): Servers {
  const servers = relay(rpcMethods.servers, calls, { timeoutMs: calls.writeTimeoutMs })
  return {
    ...servers,
    /** If the server fails, the next server starts again, so rows can arrive twice. */
    async *status(options) {
      const seen = new Set<string>()
      for await (const row of servers.status(options)) if (seen.size < seen.add(row.id).size) yield row
    }
  }
}
