/** One daemon of the tested cluster, with its disks and what can happen to them. */

import { mkdir, mkdtemp, open, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Daemon, freePort } from '../e2e/support/daemon.ts'
import { skewedClock } from '../e2e/support/skewed-clock.ts'
import type { Block } from './items.ts'

/** So small that one item makes the peers uneven enough for a rebalance. */
const CAPACITY_BYTES = 16_000_000

/** Expired and failed pins are noticed within a step or two. */
export const QUICK_SETTINGS = { CLUSTER_STATESYNCINTERVAL: '300ms', CLUSTER_PINRECOVERINTERVAL: '2s' }

/** The files that `docs/operate/after-total-loss.md` says to keep with a fixed list of peers. */
const SAVED_FILES = ['service.json', 'identity.json', 'peerstore']

/** The model reads private blocks with a password. Unlike a token, it outlasts the peer's cluster. */
const READER = 'model:reader'
const ENTITLED = { authorization: `Basic ${btoa(READER)}` }
/** Forbids the gateway to ask other peers. */
const LOCAL = { 'cache-control': 'only-if-cached' }

interface Ports {
  readonly gateway: number
  readonly proxy: number
  readonly pinning: number
}

export class Peer {
  readonly daemon: Daemon
  /** The folders in `disks`. Without any, the content is in `ipfs/packs/`. */
  readonly disks: readonly string[]
  readonly isClient: boolean
  readonly #ports: Ports
  /** How far its clock is ahead. It applies from the next start. */
  skewMs = 0
  missingDisk: string | undefined
  isDrained = false
  startCount = 0
  /** Whether its disks have belonged to another node. */
  hasGivenDisks = false

  private constructor(daemon: Daemon, disks: readonly string[], isClient: boolean, ports: Ports) {
    this.daemon = daemon
    this.disks = disks
    this.isClient = isClient
    this.#ports = ports
  }

  /** @param disks - the number of new disks, or the folders of used ones */
  static async init(name: string, settings: NodeJS.ProcessEnv, disks: number | readonly string[]): Promise<Peer> {
    const ports = { gateway: await freePort(), proxy: await freePort(), pinning: await freePort() }
    const env = {
      ...settings,
      CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${ports.gateway}`,
      CLUSTER_GATEWAY_BASICAUTHCREDENTIALS: READER,
      CLUSTER_GATEWAY_ANONYMOUSROLE: 'read',
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${ports.proxy}`,
      CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${ports.pinning}`,
      CLUSTER_EMBEDDED_STORAGEMAX: String(CAPACITY_BYTES)
    }
    const newDisk = (): Promise<string> => mkdtemp(join(tmpdir(), 'quorate-disk-'))
    const folders = typeof disks === 'number' ? await Promise.all(Array.from({ length: disks }, newDisk)) : disks
    for (const folder of folders) await writeFile(join(folder, 'quorate-disk'), '')
    const peer = new Peer(await Daemon.init({ name, env }), folders, settings.CLUSTER_ROLE === 'client', ports)
    peer.hasGivenDisks = typeof disks !== 'number' && disks.length > 0
    await peer.listDisks()
    return peer
  }

  get isRunning(): boolean {
    return this.daemon.pid !== undefined
  }

  /** Resolves when it serves. */
  async start(...words: string[]): Promise<void> {
    this.startCount++
    await this.daemon.start(words, this.skewMs === 0 ? {} : skewedClock(this.skewMs)).ready()
  }

  /** Changes one key of `service.json`, such as `cluster.mirrors`. */
  async configure(key: string, value: unknown): Promise<void> {
    const path = join(this.daemon.folder, 'service.json')
    const config = JSON.parse(await readFile(path, 'utf8'))
    const names = key.split('.')
    names.slice(0, -1).reduce((section, name) => section[name], config)[names.at(-1)!] = value
    await writeFile(path, JSON.stringify(config))
  }

  /** Gives it a fixed list of peers. */
  async listPeers(peers: readonly Peer[]): Promise<void> {
    const daemons = peers.map(({ daemon }) => daemon)
    await this.configure(
      'consensus.raft.init_peerset',
      daemons.map(({ id }) => id)
    )
    const addresses = daemons.filter((other) => other !== this.daemon).map(({ address }) => `${address}\n`)
    await writeFile(join(this.daemon.folder, 'peerstore'), addresses.join(''), { mode: 0o600 })
  }

  /** Replaces the machine by an empty one that has only the saved settings and the identity. */
  async wipe(): Promise<void> {
    await this.daemon.stop('SIGKILL')
    await this.mount()
    for (const folder of [this.daemon.folder, ...this.disks])
      for (const name of await readdir(folder)) if (!SAVED_FILES.includes(name)) await removeFolder(join(folder, name))
    for (const disk of this.disks) await writeFile(join(disk, 'quorate-disk'), '')
    this.isDrained = false
    this.hasGivenDisks = false
  }

  /** Writes the disks to `service.json`. */
  async listDisks(options: (folder: string) => Promise<object> | object = () => ({})): Promise<void> {
    const disks = this.disks.map(async (folder) => ({ folder, capacity: CAPACITY_BYTES, ...(await options(folder)) }))
    await this.configure('ipfs_connector.embedded.disks', await Promise.all(disks))
  }

  /** Leaves an empty mount point. */
  async unmount(disk: string): Promise<void> {
    await rename(disk, `${disk}.away`)
    await mkdir(disk)
    this.missingDisk = disk
  }

  async mount(): Promise<void> {
    if (this.missingDisk !== undefined) await rename(`${this.missingDisk}.away`, this.missingDisk)
    this.missingDisk = undefined
  }

  /** Reads a block from this peer's own store. A damaged block is noticed by this. */
  async read(cid: string): Promise<Buffer | undefined> {
    const response = await this.#askGateway('GET', cid, { ...ENTITLED, ...LOCAL })
    const bytes = Buffer.from(await response.arrayBuffer())
    return response.ok ? bytes : undefined
  }

  /** Like `read`, but the block is not sent. */
  async has(cid: string): Promise<boolean> {
    return (await this.#askGateway('HEAD', cid, { ...ENTITLED, ...LOCAL })).ok
  }

  /** Whether the gateway refuses a block as denied. */
  async refuses(cid: string): Promise<boolean> {
    return (await this.statusForStranger(cid)) === 410
  }

  /** Asks the gateway for a block without a password. @param isLocal - false if it may ask the other members */
  async statusForStranger(cid: string, isLocal = true): Promise<number> {
    return (await this.#askGateway('HEAD', cid, isLocal ? LOCAL : {})).status
  }

  #askGateway(method: string, cid: string, headers: Record<string, string>): Promise<Response> {
    const url = `http://127.0.0.1:${this.#ports.gateway}/ipfs/${cid}?format=raw`
    return fetch(url, { method, headers, signal: AbortSignal.timeout(60_000) })
  }

  /** Sends Kubo's `block/rm`. @returns the answer, which may be a refusal */
  async removeBlocks(blocks: readonly Block[]): Promise<string> {
    const query = blocks.map(({ cid }) => `arg=${cid}`).join('&')
    return (await this.proxy(`block/rm?${query}`)).text
  }

  /** Sends a command of Kubo's API to the IPFS proxy. */
  proxy(command: string, token?: string, body?: FormData): Promise<Answer> {
    return post(`http://127.0.0.1:${this.#ports.proxy}/api/v0/${command}`, token, body)
  }

  /** Replaces a request of the Pinning Service API. */
  replaceRequest(old: string, pin: object, token?: string): Promise<Answer> {
    return post(`http://127.0.0.1:${this.#ports.pinning}/pins/${old}`, token, JSON.stringify(pin))
  }

  /** Where the packs have the last byte of a block. In a pack, a block follows its multihash. */
  async placesOf({ key, bytes }: Block): Promise<{ path: string; at: number }[]> {
    const record = Buffer.concat([Buffer.from(key, 'hex'), bytes])
    const places = []
    for (const path of await packsIn([join(this.daemon.folder, 'ipfs/packs'), ...this.disks])) {
      const pack = await readFile(path).catch(() => Buffer.alloc(0))
      for (let at = pack.indexOf(record); at >= 0; at = pack.indexOf(record, at + 1))
        places.push({ path, at: at + record.length - 1 })
    }
    return places
  }

  async damage(block: Block): Promise<void> {
    for (const { path, at } of await this.placesOf(block)) {
      const file = await open(path, 'r+').catch(() => undefined)
      await file?.write(Buffer.of(block.bytes.at(-1)! ^ 0xff), 0, 1, at)
      await file?.close()
    }
  }

  async remove(): Promise<void> {
    await this.daemon.remove()
    for (const disk of this.disks) for (const folder of [disk, `${disk}.away`]) await removeFolder(folder)
  }
}

export interface Answer {
  readonly isOk: boolean
  readonly text: string
}

async function post(url: string, token: string | undefined, body: FormData | string | undefined): Promise<Answer> {
  const headers = {
    ...(token && { authorization: `Bearer ${token}` }),
    ...(typeof body === 'string' && { 'content-type': 'application/json' })
  }
  const response = await fetch(url, {
    method: 'POST',
    headers,
    body: body ?? null,
    signal: AbortSignal.timeout(120_000)
  })
  return { isOk: response.ok, text: await response.text() }
}

export const removeFolder = (folder: string): Promise<void> => rm(folder, { recursive: true, force: true })

async function packsIn(folders: readonly string[]): Promise<string[]> {
  const paths: string[] = []
  for (const folder of folders)
    for (const name of await readdir(folder).catch(() => [])) if (name.endsWith('.pack')) paths.push(join(folder, name))
  return paths
}

export async function packBytes(disk: string): Promise<number> {
  let bytes = 0
  for (const path of await packsIn([disk])) bytes += (await stat(path).catch(() => undefined))?.size ?? 0
  return bytes
}
