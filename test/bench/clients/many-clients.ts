/**
 * Runs many clients of one cluster in this process, each with its own identity, network and gossip, and with an IPFS node in memory that has all content.
 * `run.ts` starts it:
 *
 *   node --conditions=quorate-source test/bench/clients/many-clients.ts FOLDER COUNT ADDRESS SECRET
 *
 * Prints `ready` when all are connected, and ends when its standard input ends.
 */

import { once } from 'node:events'
import { join } from 'node:path'
import type { Logger } from '@quorate/base'
import { defaultDocument } from '../../../packages/config/src/document.ts'
import { readDocument } from '../../../packages/config/src/load.ts'
import { objectAt } from '../../../packages/config/src/schema.ts'
import type { IpfsConnector } from '../../../packages/ipfs/src/connector.ts'
import { openClientParts } from '../../../packages/service/src/agent/client/parts.ts'
import { Endpoints } from '../../../packages/service/src/agent/listeners/endpoints.ts'
import { startRole } from '../../../packages/service/src/agent/start-role.ts'
import { findServers } from '../../../packages/service/src/cluster/bootstrap/find-servers.ts'
import { Pool } from '../../../packages/service/src/cluster/members/pool.ts'
import { openNetwork } from '../../../packages/service/src/cluster/network/network.ts'
import { SwarmPeering } from '../../../packages/service/src/cluster/swarm/swarm-peering.ts'
import { featureCalls } from '../../../packages/service/src/features/index.ts'
import { createIdentity } from '../../../packages/service/src/node/data-folder/identity.ts'
import { FakeIpfs } from '../../../packages/service/test/pins/tracker/fakes.ts'

const [folder, count, address, secret] = process.argv.slice(2) as [string, string, string, string]
const ignore = (): void => undefined
const silent: Logger = { debug: ignore, info: ignore, warn: ignore, error: ignore }
const logger = (): Logger => silent

async function startOne(name: string): Promise<AsyncDisposable> {
  const document = defaultDocument({ kind: 'embedded' })
  const listen_multiaddress = ['/ip4/127.0.0.1/tcp/0']
  Object.assign(objectAt(document, ['cluster'])!, { peername: name, secret, listen_multiaddress, mdns_interval: '0s' })
  Object.assign(document, { api: {} })
  const config = readDocument(document, join(folder, name), {}, name)
  const { privateKey } = await createIdentity()
  const version = '0'
  await using parts = new AsyncDisposableStack()
  const network = await openNetwork({
    config,
    privateKey,
    logger,
    calls: featureCalls,
    savePeerstore: async () => undefined
  })
  parts.defer(() => network.stop())
  const pool = await Pool.open({
    config,
    network,
    role: 'client',
    name,
    version,
    expect: 0,
    wideAreaAddresses: [],
    logger
  })
  parts.defer(() => pool.close())
  const { signal } = new AbortController()
  const found = await findServers(network, { addresses: [address], dialTimeoutMs: 10_000, logger: silent, signal })
  await pool.setCluster(found.clusterId)
  await pool.join([address])
  const repoStat = async () => ({ repoSizeBytes: 0, storageMaxBytes: 10_000_000_000 })
  const connector = Object.assign(new FakeIpfs(), { repoStat }) as IpfsConnector
  const endpoints = parts.use(new Endpoints({ config, id: network.id, version, logger }))
  await endpoints.serveNode(undefined)
  const client = parts.use(
    await startRole(
      { config, options: { stats: false }, network, pool, endpoints, version, logger },
      (ipfs, roleParts, features) =>
        openClientParts(
          {
            config,
            network,
            pool,
            logger,
            clusterId: found.clusterId,
            servers: found.peers,
            joined: false,
            signal,
            onServers: ignore,
            onRemoved: ignore
          },
          ipfs,
          roleParts,
          features
        ),
      async () => ({
        connector,
        swarm: new SwarmPeering({ connector, logger: silent }, 0),
        counts: () => {
          throw new Error('not used')
        },
        started: Promise.resolve(),
        [Symbol.asyncDispose]: async () => undefined
      })
    )
  )
  await client.parts.waitReady(signal)
  return parts.move()
}

const clients: AsyncDisposable[] = []
for (let number = 1; number <= Number(count); number++) clients.push(await startOne(`client${number}`))
process.stdout.write('ready\n')
process.stdin.resume()
await once(process.stdin, 'end')
process.exit()
