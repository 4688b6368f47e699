/**
 * Runs a daemon as a client, from its join to its end. `run-node.ts` opens the network before and closes it afterwards.
 */

import { errorMessage } from '@quorate/base'
import { bootstrapClient } from '../../bootstrap/client.ts'
import type { KnownServer } from '../../client-role/server-connections.ts'
import { readClientFile, writeClientFile } from '../../data-folder/client-file.ts'
import { IdentityInUseError, StartError } from '../../errors.ts'
import { watchForDuplicateIdentities } from '../../members/duplicate-identities.ts'
import { keepMeeting } from '../../members/keep-joined.ts'
import type { Context, Outcome } from '../context.ts'
import type { LocalAgent } from '../node/local-agent.ts'
import { aborted } from '../process/signals.ts'
import { startClient } from './parts.ts'

/** Time limit for leaving the cluster when `leave_on_shutdown` is set. Other peers copy its pins first. */
export const LEAVE_TIMEOUT_MS = 60_000

/** @throws {StartError} when the client cannot join or go on */
export async function runClient(context: Context, agent: LocalAgent, version: string): Promise<Outcome> {
  const { config, options, network, pool, endpoints, logger, stop } = context
  const { folder } = config
  const log = logger('cluster')
  const start = await bootstrapClient(context)
  const ended = new AbortController()
  const signal = AbortSignal.any([stop, ended.signal])
  let failure: Error | undefined
  let removed = false
  let saving = Promise.resolve()
  const save = (servers: readonly KnownServer[]): void => {
    const addresses = servers.map(({ id, addresses }) => ({ id, addresses: [...addresses] }))
    saving = saving
      .then(() => writeClientFile(folder, { clusterId: start.clusterId, removed: false, servers: addresses }))
      .catch((error: unknown) => log.error({ error: errorMessage(error) }, 'cannot store the addresses of the servers'))
  }
  const finish = (): void => {
    removed = true
    ended.abort()
  }
  const duplicates = watchForDuplicateIdentities(
    { libp2p: network.libp2p, rpc: network.rpc, sessions: network.sessions, logger: log },
    (address) => {
      failure = new StartError(new IdentityInUseError(network.id, address).message)
      ended.abort()
    }
  )
  try {
    await using client = await startClient({
      ...start,
      config,
      network,
      pool,
      agent,
      endpoints,
      version,
      stats: options.stats,
      logger,
      signal,
      onServers: save,
      onRemoved: finish
    })
    // Closed first, because running requests need the client until they have ended.
    await using _listeners = endpoints
    agent.setServer({
      leave: async (call) => {
        // The client may learn of its removal before the server answers. It then stops, which aborts this call.
        await client.remove(network.id, call).catch((error: unknown) => {
          if (!removed) throw error
        })
        finish()
      },
      remove: (peer, call) => client.remove(peer, call)
    })
    await using meeting = new AsyncDisposableStack()
    meeting.defer(
      keepMeeting({
        pool,
        members: () => client.servers(),
        connected: () => network.connected(),
        addressesOf: (id) => network.addressBook.addressesOf(id),
        logger: log
      })
    )
    log.info({ api: endpoints.apiAddresses, swarm: network.libp2p.getMultiaddrs().map(String) }, 'listening')
    await Promise.race([client.connected(), aborted(signal)])
    if (!signal.aborted) {
      const reason = client.ipfsFailure()
      const pinsWait =
        reason === undefined ? '' : `, but its IPFS node does not answer, and pins wait for it: ${reason}`
      log.info({ role: 'client', server: client.server() }, `** Quorate is READY **${pinsWait}`)
    }
    await aborted(signal)
    if (stop.aborted && (options.leave || config.cluster.leaveOnShutdown)) {
      try {
        await client.remove(network.id, { signal: AbortSignal.timeout(LEAVE_TIMEOUT_MS) })
        removed = true
      } catch (error) {
        log.error({ error: errorMessage(error) }, 'cannot leave the cluster: this peer is still a client of it')
      }
    }
  } catch (error) {
    if (!signal.aborted) throw error
  } finally {
    duplicates.stop()
    agent.setServer(undefined)
    await saving
  }
  if (failure !== undefined) throw failure
  if (removed) {
    // The addresses stay for `-rejoin`.
    const servers = (await readClientFile(folder).catch(() => undefined))?.servers ?? []
    await writeClientFile(folder, { clusterId: start.clusterId, removed: true, servers })
    await pool.leave({ permanent: true })
    log.info('this peer is no longer a client of the cluster and stops')
  } else log.info('the peer has stopped')
  return { exitCode: 0 }
}
