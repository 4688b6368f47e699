/**
 * Judges what a stranger (`stranger.ts`) learns from the peers of one cluster. No check waits for a leak. Each one
 * makes something public afterwards, and waits until that has arrived by the same way.
 */

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { CID } from 'multiformats/cid'
import { absentCid, rawCid } from './content.ts'
import { until } from './daemon.ts'
import type { Host } from './hosts.ts'
import { keyOf, keysInKubo, type Stranger } from './stranger.ts'

export const REST = 'http://127.0.0.1:9094'
export const PROXY = 'http://127.0.0.1:9095/api/v0'
const IDENTITY = 0
/** The empty folder, with which a node probes its routers. */
const PROBE = keyOf('bafybeiczsscdsbs7ffqz55asqdf3smv6klcw3gofszvwlyarci47bgf354')

export const ctl = async (peer: Host, words: string): Promise<string> => (await peer.run(`quorate-ctl ${words}`)).trim()

/** Sends a request from the peer's host, with the token that its commands use. */
export function request(peer: Host, method: string, url: string, more: readonly string[] = []) {
  const token = peer.env.QUORATE_TOKEN
  return peer.http(url, ['-X', method, ...(token ? ['-H', `Authorization: Bearer ${token}`] : []), ...more])
}

/** Like `request`. @returns the body @throws unless it succeeds */
export async function call(...words: Parameters<typeof request>): Promise<string> {
  const { status, body } = await request(...words)
  assert.ok(status < 300, `${words[2]} on ${words[0].name} answers ${status}: ${body}`)
  return body
}

export const idOf = async (peer: Host): Promise<string> =>
  (JSON.parse(await readFile(peer.file('.quorate', 'identity.json'), 'utf8')) as { id: string }).id

export const joinAddressOf = async (peer: Host): Promise<string> =>
  `/ip4/${peer.address}/tcp/9096/p2p/${await idOf(peer)}`

/** The query of a pin that only this peer holds. */
export const onlyAt = async (peer: Host): Promise<string> =>
  `replication-min=1&replication-max=1&user-allocations=${await idOf(peer)}`

/** Lists the blocks of a DAG, without those that are inlined in their CIDs. */
export async function blocksOf(peer: Host, root: string): Promise<string[]> {
  const refs = await call(peer, 'POST', `${PROXY}/refs?arg=${root}&recursive=true&unique=true`)
  const below = Array.from(refs.matchAll(/"Ref":"(\w+)"/g), ([, cid]) => cid!)
  return [root, ...below].filter((cid) => CID.parse(cid).multihash.code !== IDENTITY && keyOf(cid) !== PROBE)
}

/** Waits until the peer has pinned all that it should. */
export async function untilSettled(peer: Host): Promise<void> {
  const statuses = async () => (await call(peer, 'GET', `${REST}/pins?local=true`)).matchAll(/"status":"(\w+)"/g)
  await until(`${peer.name} has all its copies`, async () => {
    const waiting = (await statuses()).filter(([, status]) => !['pinned', 'remote'].includes(status!)).toArray()
    assert.deepEqual(waiting.map(String), [])
    return true
  })
}

export class WatchedCluster {
  /** The blocks that the stranger must not get, with what they belong to, by CID. */
  readonly secrets = new Map<string, string>()
  readonly #stranger: Stranger
  /** The keys that the stranger may have heard. Any other is a leak, even if the test does not know its block. */
  readonly #known = new Set([PROBE, keyOf(rawCid(new Uint8Array()))])

  constructor(stranger: Stranger) {
    this.#stranger = stranger
  }

  /** Notes the blocks of a DAG as private, unless they have been published. */
  async keepSecret(peer: Host, what: string, root: string): Promise<void> {
    for (const cid of await blocksOf(peer, root))
      if (!this.#known.has(keyOf(cid)) && !this.secrets.has(cid)) this.secrets.set(cid, what)
  }

  /** Notes that blocks are public, or that they come from elsewhere. */
  allow(cids: readonly string[]): void {
    const keys = new Set(cids.map(keyOf))
    for (const key of keys) this.#known.add(key)
    for (const cid of this.secrets.keys()) if (keys.has(keyOf(cid))) this.secrets.delete(cid)
  }

  /** Notes that published blocks are private again, and makes the stranger delete its copies. */
  async withdraw(what: string, cids: readonly string[]): Promise<void> {
    for (const cid of cids) this.secrets.set(cid, what)
    await this.#stranger.call('repo/gc')
  }

  /** Adds a public file that only this peer holds. @returns its CID */
  async addControl(peer: Host): Promise<string> {
    await writeFile(peer.file('control'), randomUUID())
    const added = await call(peer, 'POST', `${REST}/add?${await onlyAt(peer)}`, ['-F', 'file=@control'])
    const cid = /"cid":"(\w+)"/.exec(added)![1]!
    this.allow([cid])
    return cid
  }

  async connect(peer: Host): Promise<void> {
    const nodeId = async (): Promise<string | undefined> =>
      (JSON.parse(await call(peer, 'GET', `${REST}/id`)) as { ipfs: { id?: string } }).ipfs.id || undefined
    await this.#stranger.connect(peer, await until(`the IPFS node of ${peer.name} runs`, nodeId))
  }

  /** The stranger has heard of no private block, and gets none from these public peers, although it knows the CIDs. */
  async assertWithheld(peers: readonly Host[]): Promise<void> {
    const stranger = this.#stranger
    for (const peer of peers) await this.connect(peer)
    await stranger.want([...this.secrets.keys()])
    for (const peer of peers) {
      const control = await this.addControl(peer)
      await stranger.untilHeard('ADD_PROVIDER', peer, [control])
      // A node answers the wants of one connection in their order.
      await stranger.call(`block/get?arg=${control}`)
      await this.assertGatewayWithholds(peer, control)
    }
    await this.assertNotIn(stranger.host)
    this.assertNotHeard()
  }

  /** The gateway answers for each private block as it does for a block that does not exist. */
  async assertGatewayWithholds(peer: Host, control: string): Promise<void> {
    const cids = [control, absentCid(), ...this.secrets.keys()]
    for (const pathOf of [
      (cid: string) => `/ipfs/${cid}?format=raw`,
      (cid: string) => `/routing/v1/providers/${cid}`
    ]) {
      const answers = await this.#stranger.get(peer, cids.map(pathOf))
      const [served, absent, ...secret] = answers.map(({ status, body }, at) => ({
        status,
        body: body.replaceAll(cids[at]!, 'CID')
      }))
      assert.equal(served!.status, 200)
      assert.notDeepEqual(served, absent)
      for (const [at, [cid, what]] of [...this.secrets].entries())
        assert.deepEqual(secret[at], absent, `${peer.name} reveals ${what} at ${pathOf(cid)}`)
    }
  }

  async assertNotIn(kubo: Host): Promise<void> {
    const stored = await keysInKubo(kubo)
    const leaked = [...this.secrets].filter(([cid]) => stored.has(keyOf(cid)))
    assert.deepEqual(leaked, [], `the Kubo of ${kubo.name} has private blocks`)
  }

  assertNotHeard(): void {
    const secrets = new Map([...this.secrets].map(([cid, what]) => [keyOf(cid), what]))
    const leaks = this.#stranger
      .heard()
      .filter(({ channel, key }) => !this.#known.has(key) && (channel !== 'FIND_NODE' || secrets.has(key)))
      .map(({ channel, key, from }) => `${from} has sent ${channel} for ${secrets.get(key) ?? key}`)
    assert.deepEqual([...new Set(leaks)], [])
  }

  /** The stranger has not been asked for a private block, although the peer asks it for a public one afterwards. */
  async assertNotAsked(peer: Host): Promise<void> {
    const control = absentCid()
    this.allow([control])
    await call(peer, 'POST', `${REST}/pins/${control}?private=false&${await onlyAt(peer)}`)
    for (const channel of ['want', 'GET_PROVIDERS', 'router'] as const)
      await this.#stranger.untilHeard(channel, peer, [control])
    await call(peer, 'DELETE', `${REST}/pins/${control}`)
    this.assertNotHeard()
  }
}

/** Creates an admin token at the first host, and lets the commands of all these hosts use it. */
export async function useToken(...hosts: readonly Host[]): Promise<void> {
  const { token } = JSON.parse(await ctl(hosts[0]!, '--enc json token create --role admin')) as { token: string }
  for (const host of hosts) host.env.QUORATE_TOKEN = token
}
