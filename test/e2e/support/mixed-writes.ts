/** Writes of every kind through several peers. It records what was acknowledged, and checks that none of it is lost. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { createClient, type QuorateClient } from '@quorate/client'
import { disclosesAll } from '@quorate/client/api'
import { allocationsOf, inlineCid, untilStatus } from './content.ts'
import { type Daemon, until } from './daemon.ts'
import { type AddedFile, assertStored } from './datacenters.ts'
import { collectAll } from './sharded.ts'

/** Limits the load, so that the check can read every file from every peer. */
const PAUSE_MS = 1000
/** Numbers below this are left to the test for its own `inlineCid`. */
const FIRST_NUMBER = 1000

export class MixedWrites {
  /** How many writes of `during` have succeeded. */
  acknowledged = 0
  readonly #peers: readonly Daemon[]
  readonly #ownerToken: string
  readonly #pins = new Set<string>()
  readonly #unpinned = new Set<string>()
  readonly #files: AddedFile[] = []
  /** A removed file has no content. */
  readonly #inTrees: { readonly isOwned: boolean; readonly path: string; readonly content?: Buffer }[] = []
  readonly #tokens: { readonly token: string; readonly isRevoked: boolean }[] = []
  readonly #urls: { readonly target: string; readonly content: Buffer }[] = []
  #number = FIRST_NUMBER
  #turn = 0

  readonly #kinds: readonly ((peer: Daemon) => Promise<unknown>)[] = [
    (peer) => this.#pin(peer),
    (peer) => this.#upload(peer.client, 200_000),
    (peer) => this.#upload(this.#clientOf(peer, true), 1000),
    (peer) => this.#changeTree(peer, false),
    (peer) => this.#changeTree(peer, true),
    (peer) => this.#changeTokens(peer),
    (peer) => this.#makeUrl(peer)
  ]

  constructor(peers: readonly Daemon[], ownerToken: string) {
    this.#peers = peers
    this.#ownerToken = ownerToken
  }

  /** Writes through each peer while `work` runs. These writes may fail, because `work` restarts peers. */
  async during(work: () => Promise<void>): Promise<void> {
    let isWorking = true
    const load = this.#peers.map(async (peer) => {
      for (; isWorking; await delay(PAUSE_MS))
        await this.#kinds[this.#turn++ % this.#kinds.length]!(peer).then(
          () => this.acknowledged++,
          () => undefined
        )
    })
    try {
      await work()
    } finally {
      isWorking = false
      await Promise.all(load)
    }
  }

  /** Makes a write of each kind through these peers. None may fail, and all peers must accept the new tokens and URLs. */
  async demandEach(through: readonly Daemon[]): Promise<void> {
    const [tokens, urls] = [this.#tokens.length, this.#urls.length]
    for (const peer of through) {
      for (const write of this.#kinds)
        await write(peer).catch((cause: unknown) => assert.fail(`${peer.name} refuses ${write}: ${cause}\n${peer.log}`))
    }
    await this.#assertAccess(tokens, urls)
  }

  async assertNothingLost(): Promise<void> {
    const peers = this.#peers
    const files = [...this.#files]
    for (const { isOwned, path, content } of this.#inTrees) {
      const stat = this.#clientOf(peers[0]!, isOwned).files.stat(path)
      if (content === undefined) await assert.rejects(stat, { status: 404 })
      else files.push({ cid: (await stat).cid, content })
    }
    for (const peer of peers) {
      const pinned = await allocationsOf(peer, 'linearizable')
      assert.deepEqual([...this.#pins.difference(pinned), ...this.#unpinned.intersection(pinned)], [], peer.name)
    }
    for (const isOwned of [false, true])
      await untilStatus(peers, (await this.#clientOf(peers[0]!, isOwned).files.status()).root, 'pinned')
    await collectAll(peers)
    await this.#assertAccess(0, 0)
    for (const peer of peers) await assertStored(peer, peers, files)
  }

  /** Tries the tokens and URLs from these positions on at every peer. A change of tokens reaches a client a moment later. */
  async #assertAccess(firstToken: number, firstUrl: number): Promise<void> {
    const [tokens, urls] = [this.#tokens.slice(firstToken), this.#urls.slice(firstUrl)]
    for (const { name, api } of this.#peers) {
      for (const { token, isRevoked } of tokens) {
        await until(`${name} ${isRevoked ? 'refuses a revoked' : 'accepts a new'} token`, async () => {
          const response = await fetch(`${api}/version`, { headers: { authorization: `Bearer ${token}` } })
          await response.bytes()
          return response.status === (isRevoked ? 401 : 200)
        })
      }
      for (const { target, content } of urls) {
        const response = await fetch(api + target)
        const body = Buffer.from(await response.bytes())
        assert.ok(content.equals(body), `${name} answers ${target} with ${response.status}: ${body}`)
      }
    }
  }

  #clientOf({ api, client }: Daemon, isOwned: boolean): QuorateClient {
    return isOwned ? createClient({ baseUrl: api, token: this.#ownerToken, timeoutMs: 60_000 }) : client
  }

  async #pin({ client }: Daemon): Promise<void> {
    const [kept, removed] = [inlineCid(this.#number++), inlineCid(this.#number++)]
    await client.pin(kept)
    this.#pins.add(kept)
    await client.pin(removed)
    await client.unpin(removed)
    this.#unpinned.add(removed)
  }

  /** Small uploads are leased before they are committed, and large ones are not. */
  async #upload(client: QuorateClient, bytes: number): Promise<AddedFile> {
    const content = randomBytes(bytes)
    const cid = (await Array.fromAsync(client.add([{ path: 'file', content }]))).at(-1)!.cid!
    this.#pins.add(cid)
    this.#files.push({ cid, content })
    return { cid, content }
  }

  async #changeTree(peer: Daemon, isOwned: boolean): Promise<void> {
    const { files } = this.#clientOf(peer, isOwned)
    const [number, content] = [this.#number++, randomBytes(1000)]
    const path = `/${peer.name}/${number}`
    await files.write(path, content, { create: true, parents: true })
    if (number % 3 > 0) return void this.#inTrees.push({ isOwned, path, content })
    await files.rm(path)
    this.#inTrees.push({ isOwned, path })
    if (number % 2 === 0) return
    // For 0.26.0: a purge reads folders, which a client of that release no longer gets once all servers are upgraded.
    await files.purge(path).catch(async (error: unknown) => {
      if (!disclosesAll((await peer.client.id()).version) || !/the tree is private/.test(String(error))) throw error
    })
  }

  async #changeTokens({ client }: Daemon): Promise<void> {
    this.#tokens.push({ token: (await client.tokenCreate({ role: 'read' })).token, isRevoked: false })
    const { id, token } = await client.tokenCreate({ role: 'read' })
    await client.tokenRevoke(id)
    this.#tokens.push({ token, isRevoked: true })
  }

  async #makeUrl(peer: Daemon): Promise<void> {
    const client = this.#clientOf(peer, true)
    const { cid, content } = await this.#upload(client, 1000)
    const { pathname, search } = new URL((await client.content.url(cid)).url, peer.api)
    this.#urls.push({ target: pathname + search, content })
  }
}
