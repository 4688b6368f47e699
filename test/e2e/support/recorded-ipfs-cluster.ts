/**
 * Plays back a cluster of IPFS Cluster 1.1.6 in crdt mode: the folders of its peers, the answers of their REST APIs, and the blocks and pins of their
 * Kubo daemons. The recording was made on loopback, with keys that serve no other purpose.
 *
 * The peers `one`, `two` and `three` are trusted, and `follower` is not. They share pins of every type. Then `three` was cut off: it lacks the pin
 * `missed-by-three`, has the pin `only-three`, and has renamed a pin to `renamed-at-three`. The follower also has the pin `only-the-follower`.
 */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtemp, readFile, writeFile } from 'node:fs/promises'
import { createServer, type Server, type ServerResponse } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { type Pin, pinCodec } from '@quorate/client/api'
import { Daemon, freePort } from './daemon.ts'
import type { Kubo } from './kubo.ts'

interface Recording {
  readonly files: { 'service.json': unknown; 'identity.json': { id: string }; peerstore: string }
  /** The lines of each answer, by its path. */
  readonly answers: Readonly<Record<string, readonly unknown[]>>
  /** Blocks in base64, and pins as `CID TYPE`. */
  readonly kubo: { readonly blocks: readonly string[]; readonly pins: readonly string[] }
}

const NAMES = ['one', 'two', 'three', 'follower'] as const
/** Peer number N had the ports from 19100 + 10 N on: of the cluster network, the REST API, the proxy and the Pinning Service API. */
const RECORDED_PORT = /(?<=\/tcp\/)191([0-3])([0-3])\b/g
const CREDENTIALS = 'admin:password'

export class RecordedPeer {
  readonly folder: string
  /** The Quorate peer that takes over in the same folder. Its REST API has the port of the old one. */
  readonly daemon: Daemon
  /** The variables with which the old peer ran. */
  readonly env: Record<string, string>
  /** Replaces the answer of `/allocations`. */
  onPins: ((response: ServerResponse, lines: readonly string[]) => void) | undefined
  readonly #recording: Recording
  readonly #api: Server

  private constructor(name: string, folder: string, recording: Recording, [swarmPort, apiPort]: readonly number[]) {
    this.folder = folder
    this.#recording = recording
    const { id } = recording.files['identity.json']
    this.daemon = Daemon.ofFolder(name, folder, { id, swarmPort: swarmPort!, apiPort: apiPort! })
    // No program listens on this address of Kubo, until `fill` replaces it.
    const noKubo = `/unix${join(folder, 'no-kubo')}`
    this.env = {
      IPFS_CLUSTER_PATH: folder,
      CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: CREDENTIALS,
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: noKubo,
      CLUSTER_IPFSPROXY_NODEMULTIADDRESS: noKubo
    }
    this.#api = createServer((request, response) => {
      const [path = ''] = (request.url ?? '').split('?')
      const lines = recording.answers[path]?.map((line) => `${JSON.stringify(line)}\n`)
      if (request.headers.authorization !== `Basic ${btoa(CREDENTIALS)}`)
        response.writeHead(401).end('{"code":401,"message":"unauthorized: no auth provided"}')
      else if (lines === undefined) response.writeHead(404).end('{"code":404,"message":"not found"}')
      else if (path === '/allocations' && this.onPins !== undefined) this.onPins(response, lines)
      else response.end(lines.join(''))
    })
  }

  /** Writes the folders, with free ports, and starts the APIs. The caller must call `remove` of each peer. */
  static async start(): Promise<Record<(typeof NAMES)[number], RecordedPeer>> {
    const ports = await Promise.all(NAMES.map(() => Promise.all(NAMES.map(freePort))))
    const text = gunzipSync(await readFile(new URL('../folders/ipfs-cluster-crdt.json.gz', import.meta.url))).toString()
    const recordings = JSON.parse(text.replace(RECORDED_PORT, (_, peer, port) => String(ports[peer]![port])))
    const peers = NAMES.map(async (name, at) => {
      const recording: Recording = recordings[name]
      const folder = await mkdtemp(join(tmpdir(), 'quorate-e2e-migrate-'))
      for (const [file, content] of Object.entries(recording.files))
        await writeFile(join(folder, file), typeof content === 'string' ? content : JSON.stringify(content, null, 2))
      const peer = new RecordedPeer(name, folder, recording, ports[at]!)
      await once(peer.#api.listen(peer.daemon.apiPort, '127.0.0.1'), 'listening')
      return [name, peer]
    })
    return Object.fromEntries(await Promise.all(peers))
  }

  get id(): string {
    return this.daemon.id
  }

  /** The pinset of the old peer. */
  get pins(): readonly Pin[] {
    return (this.#recording.answers['/allocations'] ?? []).map((line) => pinCodec.decode(line))
  }

  /** Gives a running Kubo the recorded content, and makes it the Kubo of this peer. */
  async fill(kubo: Kubo): Promise<void> {
    const body = new FormData()
    for (const block of this.#recording.kubo.blocks) body.append('file', new Blob([Buffer.from(block, 'base64')]))
    await callKubo(kubo, 'block/put', body)
    for (const [cid, type] of this.#recording.kubo.pins.map((pin) => pin.split(' ')))
      await callKubo(kubo, `pin/add?arg=${cid}&recursive=${type === 'recursive'}`)
    Object.assign(this.env, {
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.api,
      CLUSTER_IPFSPROXY_NODEMULTIADDRESS: kubo.api
    })
  }

  /** Stops the old peer. */
  async stop(): Promise<void> {
    this.#api.closeAllConnections()
    await new Promise((resolve) => this.#api.close(resolve))
  }

  async remove(): Promise<void> {
    await this.stop()
    await this.daemon.remove()
  }
}

/** @returns the lines of the answer, sorted */
export async function callKubo(kubo: Kubo, command: string, body?: FormData): Promise<readonly string[]> {
  const url = `http://127.0.0.1:${kubo.api.split('/').at(-1)}/api/v0/${command}`
  const response = await fetch(url, { method: 'POST', ...(body && { body }) })
  const text = await response.text()
  assert.equal(response.status, 200, text)
  return text.trim().split('\n').sort()
}
