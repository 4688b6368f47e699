/** Kubo daemons on loopback, each with a folder of its own, that talk to nothing outside this machine. Used by `quorate.ts`, `ipfs-cluster.ts` and `../store/nodes.ts`. */

import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { freePort, until } from '../../e2e/support/daemon.ts'
import type { Programs } from './programs.ts'

const LOOPBACK = '/ip4/127.0.0.1/tcp'

export interface KuboNode {
  /** The multiaddress of its RPC API. */
  readonly api: string
  /** The URL of its gateway. */
  readonly gateway: string
  readonly address: string
  /** For its command line. */
  readonly env: NodeJS.ProcessEnv
  /** Starts it, and connects it with `others`, which run. */
  start(others: readonly KuboNode[]): Promise<void>
}

/** Nodes that do not run yet. */
export function initKubos(programs: Programs, count = 3): Promise<readonly KuboNode[]> {
  return Promise.all(
    Array.from({ length: count }, (_, at) => initKubo(programs, join(programs.folder, `kubo${at + 1}`)))
  )
}

export async function initKubo(programs: Programs, path: string): Promise<KuboNode> {
  const env = { IPFS_PATH: path, IPFS_TELEMETRY: 'off', DO_NOT_TRACK: '1' }
  await programs.must('ipfs', ['init', '--profile=test'], env)
  const [swarmPort, apiPort, gatewayPort] = await Promise.all([1, 2, 3].map(freePort))
  const [swarm, api] = [`${LOOPBACK}/${swarmPort}`, `${LOOPBACK}/${apiPort}`]
  const file = join(path, 'config')
  const config = JSON.parse(await readFile(file, 'utf8')) as {
    Identity: { PeerID: string }
    Routing: object
    Addresses: object
  }
  config.Routing = { ...config.Routing, Type: 'none' }
  config.Addresses = { ...config.Addresses, Swarm: [swarm], API: api, Gateway: `${LOOPBACK}/${gatewayPort}` }
  await writeFile(file, JSON.stringify(config))
  return {
    api,
    env,
    gateway: `http://127.0.0.1:${gatewayPort}`,
    address: `${swarm}/p2p/${config.Identity.PeerID}`,
    start: async (others) => {
      const output = programs.start('ipfs', ['daemon'], env)
      await until('Kubo is ready', () => output.text.includes('Daemon is ready')).catch((error) => {
        throw new Error(`${String(error)}\n${output.text}`)
      })
      // Not with the command line, whose start would count as the time of a joining peer.
      for (const { address } of others) {
        const response = await fetch(`http://127.0.0.1:${apiPort}/api/v0/swarm/connect?arg=${address}`, {
          method: 'POST'
        })
        const answer = await response.text()
        if (!response.ok) throw new Error(`Kubo cannot connect to ${address}: ${answer}`)
      }
    }
  }
}
