/**
 * Finds the REST API of the peer that is running in a data folder. Called by `cli/state-command.ts` and
 * `features/move-in/copy-pins/command.ts`.
 *
 * The address in `service.json` is not always correct, because `--client-addr`, `--config-dir` and the daemon's
 * environment variables can override it. A different peer may then be listening on the configured address, and a
 * command must not read or change the pins of that peer's cluster.
 */

import { errorMessage } from '@quorate/base'
import { readTokenFile } from '@quorate/base/token-file'
import { ApiError, type ClientOptions, createClient, endpointFromMultiaddr } from '@quorate/client'
import type { Environment, ServiceConfig } from '@quorate/config'
import { loadIdentity } from './identity.ts'
import { readLastStart, restApiOf } from './last-start.ts'

const ID_TIMEOUT_MS = 30_000

/**
 * Tries the address that the peer recorded at its last start. It then tries the configured address, because earlier
 * releases do not record their address.
 *
 * @param advice - text for the error message that says what the user can do if the peer is not found
 * @returns the options for `createClient` that connect to this peer, including the credentials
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
    const needsFile = !credentials.token && !credentials.basicAuth && !multiaddr.startsWith('/unix/')
    const token = needsFile && readTokenFile(env, endpointFromMultiaddr(multiaddr).origin)
    // The certificate is not verified, because it is issued for the peer's public name, while this connection is local.
    const options = { ...credentials, ...(token && { token }), multiaddr, https: api.https, verifyCertificate: false }
    try {
      const { id } = await createClient(options).id({ signal: AbortSignal.timeout(ID_TIMEOUT_MS) })
      if (id === ownId) return options
      failures.add(`${multiaddr} is the API of another peer, ${id}`)
    } catch (error) {
      // The command itself reports missing permissions. An owner's token may be allowed to pin but not to ask for the
      // peer ID.
      if (error instanceof ApiError && (error.status === 401 || error.status === 403)) return options
      failures.add(`${multiaddr}: ${errorMessage(error)}`)
    }
  }
  const reason = failures.size === 0 ? 'it has no REST API' : [...failures].join('; ')
  throw new Error(`Cannot ask the peer of ${config.folder}: ${reason}. ${advice}`)
}
