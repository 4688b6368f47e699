/** Peers of IPFS Cluster in Raft mode, each with a Kubo daemon, on loopback. Used by `run.ts` and `../cold/run.ts`. */

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { freePort, secret, until } from '../../e2e/support/daemon.ts'
import { initKubos, type KuboNode } from './kubo.ts'
import type { Peers, PeersInit } from './peers.ts'
import { Programs } from './programs.ts'

const LOOPBACK = '/ip4/127.0.0.1/tcp'

/** Undefined if it cannot be run here. */
export async function startIpfsCluster({ count, withoutThird }: PeersInit): Promise<Peers | undefined> {
  const name = 'IPFS Cluster and Kubo'
  const programs = await Programs.find(['ipfs', 'ipfs-cluster-service', 'ipfs-cluster-ctl'], name)
  if (programs === undefined) return undefined
  try {
    const clusterSecret = secret()
    const nodes = await initKubos(programs, count)
    const peers = await Promise.all(nodes.map((node, at) => initPeer(programs, `peer${at + 1}`, clusterSecret, node)))
    const start = async (at: number): Promise<void> => {
      await nodes[at]!.start(nodes.slice(0, at))
      const joining = at === 0 ? [] : ['--bootstrap', peers[0]!.address]
      // On loopback its DHT finds no addresses, so followers could not send blocks to each other without this list.
      const earlier = peers.slice(0, at).map(({ address }) => address)
      const env = { ...peers[at]!.env, ...(at > 0 && { CLUSTER_PEERADDRESSES: earlier.join() }) }
      const output = programs.start('ipfs-cluster-service', ['daemon', ...joining], env)
      await until(`peer ${at + 1} of IPFS Cluster is ready`, () => output.text.includes('READY')).catch((error) => {
        throw new Error(`${String(error)}\n${output.text}`)
      })
    }
    for (const at of withoutThird ? [0, 1] : peers.keys()) await start(at)
    return {
      name,
      apis: peers.map(({ apiPort }) => `http://127.0.0.1:${apiPort}`),
      gateways: nodes.map(({ gateway }) => gateway),
      ctl: [programs.pathOf('ipfs-cluster-ctl'), '--host', `${LOOPBACK}/${peers[0]!.apiPort}`],
      folder: programs.folder,
      pids: () => programs.pids,
      quoratePids: () => [],
      startThird: () => start(2),
      stop: () => programs.stop()
    }
  } catch (error) {
    await programs.stop()
    throw error
  }
}

async function initPeer(programs: Programs, name: string, clusterSecret: string, node: KuboNode) {
  const path = join(programs.folder, name)
  const [swarmPort, apiPort, proxyPort, pinningPort] = await Promise.all([1, 2, 3, 4].map(freePort))
  const env = {
    IPFS_CLUSTER_PATH: path,
    CLUSTER_SECRET: clusterSecret,
    CLUSTER_MDNSINTERVAL: '0',
    CLUSTER_LISTENMULTIADDRESS: `${LOOPBACK}/${swarmPort}`,
    CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: `${LOOPBACK}/${apiPort}`,
    CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `${LOOPBACK}/${proxyPort}`,
    CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: `${LOOPBACK}/${pinningPort}`,
    CLUSTER_IPFSHTTP_NODEMULTIADDRESS: node.api,
    CLUSTER_IPFSPROXY_NODEMULTIADDRESS: node.api
  }
  await programs.must('ipfs-cluster-service', ['init', '--consensus', 'raft'], env)
  const { id } = JSON.parse(await readFile(join(path, 'identity.json'), 'utf8')) as { id: string }
  return { env, apiPort, address: `${LOOPBACK}/${swarmPort}/p2p/${id}` }
}
