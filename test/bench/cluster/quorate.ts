/** Peers of Quorate, as their users start them. Used by `run.ts` and `../cold/run.ts`. */

import { resolve } from 'node:path'
import { cleanUp, Daemon, defaultPrograms, freePort, secret, until } from '../../e2e/support/daemon.ts'
import { initKubos, type KuboNode } from './kubo.ts'
import type { Peers, PeersInit } from './peers.ts'
import { Programs } from './programs.ts'

/** @param nodes - Kubo daemons for the peers, instead of the embedded IPFS nodes. Each starts with its peer. */
export async function startQuorate(
  { count = 3, withoutThird, proxyPort, profileFolder }: PeersInit,
  nodes: readonly KuboNode[] = []
): Promise<Peers> {
  const [program, ...words] = defaultPrograms.service
  const profiling = profileFolder === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${resolve(profileFolder)}`]
  const programs = { ...defaultPrograms, service: [program!, ...profiling, ...words] }
  const clusterSecret = secret()
  const gatewayPorts = await Promise.all(Array.from({ length: count }, freePort))
  const daemons = await Promise.all(
    gatewayPorts.map((port, at) =>
      Daemon.init({
        name: `peer${at + 1}`,
        programs,
        env: {
          CLUSTER_SECRET: clusterSecret,
          CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}`,
          ...(at === 1 && proxyPort && { CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${proxyPort}` })
        },
        initArgs: nodes[at] ? ['--ipfs', nodes[at].api] : []
      })
    )
  )
  const first = daemons[0]!
  const start = async (at: number): Promise<void> => {
    await nodes[at]?.start(nodes.slice(0, at))
    const daemon = await daemons[at]!.start(at === 0 ? [] : ['--bootstrap', first.address]).ready()
    await until('the IPFS node is connected', async () => (await daemon.client.id()).ipfs.id !== undefined)
  }
  const pids = () => daemons.flatMap(({ pid }) => pid ?? [])
  try {
    for (const at of withoutThird ? [0, 1] : daemons.keys()) await start(at)
    // The first peer is to lead. It refuses if it does so already.
    await first.client.peersTransfer(first.id).catch(() => undefined)
    return {
      name: 'Quorate',
      apis: daemons.map(({ api }) => api),
      gateways: gatewayPorts.map((port, at) => nodes[at]?.gateway ?? `http://127.0.0.1:${port}`),
      ctl: [...programs.ctl, '--host', `/ip4/127.0.0.1/tcp/${first.apiPort}`],
      folder: first.folder,
      pids,
      quoratePids: pids,
      startThird: () => start(2),
      killLast: () => daemons.at(-1)!.stop('SIGKILL'),
      stop: async () => {
        try {
          await Promise.all(daemons.map((daemon) => daemon.stop()))
        } finally {
          await cleanUp(daemons)
        }
      }
    }
  } catch (error) {
    await cleanUp(daemons)
    throw error
  }
}

/** Undefined if Kubo is missing. */
export async function startQuorateWithKubo(init: PeersInit): Promise<Peers | undefined> {
  const name = 'Quorate and Kubo'
  const programs = await Programs.find(['ipfs'], name)
  if (programs === undefined) return undefined
  try {
    const peers = await startQuorate(init, await initKubos(programs, init.count))
    return {
      ...peers,
      name,
      pids: () => [...peers.pids(), ...programs.pids],
      stop: async () => {
        try {
          await peers.stop()
        } finally {
          await programs.stop()
        }
      }
    }
  } catch (error) {
    await programs.stop()
    throw error
  }
}
