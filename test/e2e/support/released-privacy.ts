/** What a caller without a token gets from the gateways of peers whose content an earlier release has stored. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { createClient } from '@quorate/client'
import { linksOf, parseCid } from '@quorate/ipfs/dag'
import { untilStatus } from './content.ts'
import { type Daemon, freePort, until } from './daemon.ts'

/** Gives each peer a gateway. */
export class Gateways {
  readonly #ports = new Map<Daemon, number>()

  /** The environment with which the peer must start. */
  async envOf(peer: Daemon): Promise<NodeJS.ProcessEnv> {
    if (!this.#ports.has(peer)) this.#ports.set(peer, await freePort())
    const port = this.#ports.get(peer)
    return {
      CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}`,
      CLUSTER_GATEWAY_PUBLICURL: `http://127.0.0.1:${port}`
    }
  }

  async get(peer: Daemon, path: string): Promise<{ status: number; bytes: Uint8Array }> {
    const response = await fetch(`http://127.0.0.1:${this.#ports.get(peer)}${path}`)
    return { status: response.status, bytes: await response.bytes() }
  }

  /** Requests each block of a DAG by its own CID. @returns the CIDs */
  async assertServes(peer: Daemon, cid: string): Promise<string[]> {
    const { status, bytes } = await this.get(peer, `/ipfs/${cid}?format=raw`)
    assert.equal(status, 200, `${peer.name} does not serve ${cid}: ${Buffer.from(bytes)}`)
    const links = linksOf(parseCid(cid), bytes)
    return [cid, ...(await Array.fromAsync(links, (link) => this.assertServes(peer, link.toString()))).flat()]
  }

  /** An upgraded peer serves its old blocks until it has walked its public pins. */
  async untilWithholds(peer: Daemon, cids: readonly string[]): Promise<void> {
    // While a member is down, the search for an unknown block times out.
    const isWithheld = async (cid: string) => [404, 504].includes((await this.get(peer, `/ipfs/${cid}`)).status)
    await Promise.all(cids.map((cid) => until(`${peer.name} withholds ${cid}`, () => isWithheld(cid))))
  }
}

export async function levelOf({ client, id }: Daemon): Promise<number | undefined> {
  return (await Array.fromAsync(client.peersRaft())).find((server) => server.id === id)?.level
}

export interface MixedContent {
  readonly site: string
  readonly snapshot: string
  /** The blocks of the site and of the snapshot. */
  readonly published: readonly string[]
  /** A file of the tree, one of its past, one of an owner, and one that only a share keeps. */
  readonly secrets: readonly string[]
  /** The path of the share's link. */
  readonly link: string
}

/** Lets the last release store a site, trees, a share, and a snapshot of a folder that changes afterwards. */
export async function storeMixedContent(
  peers: readonly Daemon[],
  gateways: Gateways,
  ownerToken: string
): Promise<MixedContent> {
  const { client, api } = peers[0]!
  const write = async (path: string, { files } = client): Promise<string> => {
    await files.write(path, randomBytes(100), { create: true, parents: true, truncate: true })
    return (await files.stat(path)).cid
  }
  const large = [{ path: 'site/large', content: randomBytes(600_000) }]
  const site = (await Array.fromAsync(client.add(large, { wrapWithDirectory: true }))).at(-1)!.cid!
  await write('/notes/kept')
  const snapshot = (await client.files.stat('/notes')).cid
  await client.pin(snapshot, { name: 'snapshot' })
  const secrets = [await write('/notes/later'), await write('/notes/later'), await write('/shared')]
  const link = new URL((await peers[0]!.ctl('link', '--keep', '/shared')).stdout).pathname
  await client.files.rm('/shared')
  await client.files.purge('/shared')
  secrets.push(await write('/diary', createClient({ baseUrl: api, token: ownerToken })))
  for (const cid of [site, snapshot]) await untilStatus(peers, cid, 'pinned')
  const published = await Array.fromAsync([site, snapshot], (cid) => gateways.assertServes(peers[0]!, cid))
  for (const cid of secrets) await gateways.assertServes(peers[0]!, cid)
  return { site, snapshot, published: published.flat(), secrets, link }
}

/** Requests the blocks from a peer again and again while `work` restarts it. It may be absent, but must not deny them. */
export async function whileServing(
  gateways: Gateways,
  peer: Daemon,
  cids: readonly string[],
  work: () => Promise<unknown>
): Promise<void> {
  let isWorking = true
  const refusals = new Set<string>()
  const ask = async (cid: string): Promise<void> => {
    const answer = await gateways.get(peer, `/ipfs/${cid}?format=raw`).catch(() => undefined)
    if (answer !== undefined && ![200, 503].includes(answer.status)) refusals.add(`${cid}: ${answer.status}`)
  }
  const asking = (async () => {
    for (; isWorking; await delay(200)) await Promise.all(cids.map(ask))
  })()
  try {
    await work()
  } finally {
    isWorking = false
    await asking
  }
  assert.deepEqual([...refusals], [], `${peer.name} has refused public blocks`)
}
