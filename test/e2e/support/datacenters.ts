/** Datacenters of daemons on loopback, for the tests of mirrors. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { AddOptions, MirrorStatus } from '@quorate/client'
import { allocationsOf, readContent, whileFrozen } from './content.ts'
import { Daemon, defaultPrograms, freePort, type Programs, secret, until } from './daemon.ts'

const WAN_SECRET = secret()

export interface Datacenter {
  readonly servers: readonly Daemon[]
  /** For `-join-wan`. */
  readonly wanAddress: string
  /** The variables with which a client of this datacenter is initialised. */
  readonly env: NodeJS.ProcessEnv
}

export interface Config {
  cluster: { mirrors?: unknown }
  consensus: { raft: { init_peerset: string[] } }
}

export async function editConfig({ folder }: Daemon, change: (config: Config) => void): Promise<void> {
  const config = JSON.parse(await readFile(join(folder, 'service.json'), 'utf8')) as Config
  change(config)
  await writeFile(join(folder, 'service.json'), JSON.stringify(config))
}

/** Starts servers with a fixed list of peers. They are removed together with `parts`. */
export async function startDatacenter(
  parts: AsyncDisposableStack,
  name: string,
  count: number,
  { mirrors = [], programs = defaultPrograms }: { readonly mirrors?: unknown[]; readonly programs?: Programs } = {}
): Promise<Datacenter> {
  const env = { CLUSTER_SECRET: secret(), CLUSTER_DATACENTER: name, CLUSTER_STATESYNCINTERVAL: '1s' }
  const ports = await Promise.all(Array.from({ length: count }, freePort))
  const servers = await Promise.all(
    ports.map(async (port, at) => {
      const wan = { CLUSTER_WAN_SECRET: WAN_SECRET, CLUSTER_WAN_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}` }
      const server = await Daemon.init({ name: `${name}-${at + 1}`, programs, env: { ...env, ...wan } })
      parts.defer(() => server.remove())
      return server
    })
  )
  for (const server of servers) {
    await editConfig(server, (config) => {
      config.cluster.mirrors = mirrors
      config.consensus.raft.init_peerset = servers.map(({ id }) => id)
    })
    await writeFile(join(server.folder, 'peerstore'), servers.map(({ address }) => `${address}\n`).join(''))
  }
  await Promise.all(servers.map((server) => server.start().ready()))
  return { servers, wanAddress: `127.0.0.1:${ports[0]}`, env }
}

export async function joinWan(from: Datacenter, to: Datacenter): Promise<void> {
  await until(
    'the datacenters are joined',
    async () => (await from.servers[0]!.client.join([to.wanAddress], { wan: true })).joined > 0
  )
}

export interface AddedFile {
  readonly cid: string
  readonly content: Buffer
}

/** Adds a random file of several blocks. */
export async function addFile(peer: Daemon, options: Partial<AddOptions> = {}): Promise<AddedFile> {
  const content = randomBytes(600_000)
  return { cid: (await Array.fromAsync(peer.client.add([{ path: 'file', content }], options))).at(-1)!.cid!, content }
}

export const isPinned = async (peer: Daemon, { cid }: Pick<AddedFile, 'cid'>): Promise<boolean> =>
  (await allocationsOf(peer, 'linearizable')).has(cid)

/** Waits until the only mirror of a datacenter follows its source, and its status passes the test. */
export function untilMirror(
  peer: Daemon,
  what: string,
  test: (status: MirrorStatus) => boolean = () => true
): Promise<MirrorStatus> {
  return until(what, async () => {
    const [status] = await Array.fromAsync(peer.client.mirrors())
    if (status?.state === 'following' && test(status)) return status
    throw new Error(JSON.stringify(status))
  })
}

/** Reads the files from a peer while none of the others can send a block. */
export function assertStored(peer: Daemon, all: readonly Daemon[], files: readonly AddedFile[]): Promise<void> {
  return whileFrozen(
    all.filter((other) => other !== peer),
    async () => {
      for (const { cid, content } of files)
        assert.ok(content.equals(await readContent(peer, cid)), `${cid} on ${peer.name}`)
    }
  )
}
