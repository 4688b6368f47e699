/**
 * Finds the REST API of the peer that runs in a folder. Called by `state-command.ts` and `migrate-source-command.ts`.
 *
 * `service.json` does not always have its address, because `--client-addr`, `--config-dir` and the variables of the daemon can move the API. Another
 * peer may then listen on the configured address, and a command must not read or change the pins of that peer's cluster.
 */

import { errorMessage } from '@quorate/base'
import { ApiError, type ClientOptions, createClient } from '@quorate/client'
import type { Environment, ServiceConfig } from '@quorate/config'
import { loadIdentity } from './identity.ts'
import { readLastStart, restApiOf } from './last-start.ts'

const ID_TIMEOUT_MS = 30_000

/**
 * Tries the address of the last start, and then the configured one, because earlier releases do not record their address.
 *
 * @param advice - what the user can do if the peer is not found
 * @returns the options for a client of this peer, with the credentials
 * @throws {Error} if the peer answers at neither address
 */
export async function findRunningPeer(
  config: ServiceConfig,
  env: Environment,
  credentials: Pick<ClientOptions, 'token' | 'basicAuth'>,
  advice: string
): Promise<ClientOptions> {
  const last = await readLastStart(config.folder)
  const ownId = last?.peerId ?? (await loadIdentity(config.folder, env)).peerId.toString()
  const failures = new Set<string>()
  for (const api of [last?.restApi, restApiOf(config)]) {
    if (api === undefined) continue
    // Some systems cannot connect to the wildcard address.
    const multiaddr = api.address.replace('/ip4/0.0.0.0/', '/ip4/127.0.0.1/').replace('/ip6/::/', '/ip6/::1/')
    // The peer is on this machine, and its certificate has its public name.
    const options = { ...credentials, multiaddr, https: api.https, verifyCertificate: false }
    try {
      const { id } = await createClient(options).id({ signal: AbortSignal.timeout(ID_TIMEOUT_MS) })
      if (id === ownId) return options
      failures.add(`${multiaddr} is the API of another peer, ${id}`)
    } catch (error) {
      // The command reports missing rights itself. The token of an owner may be allowed to pin, but not to ask for the ID.
      if (error instanceof ApiError && (error.status === 401 || error.status === 403)) return options
      failures.add(`${multiaddr}: ${errorMessage(error)}`)
    }
  }
  const reason = failures.size === 0 ? 'it has no REST API' : [...failures].join('; ')
  throw new Error(`Cannot ask the peer of ${config.folder}: ${reason}. ${advice}`)
}
