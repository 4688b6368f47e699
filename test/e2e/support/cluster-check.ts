/** The check that ends each layout and each guide on the test bed (`hosts.ts`). It asks on every host, with the default ports, as its user would. */

import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { isIPv6 } from 'node:net'
import { run, until } from './daemon.ts'
import type { Host } from './host.ts'

export interface ExpectedNode {
  readonly host: Host
  /** @default the host name */
  readonly name?: string
  /** What the other nodes of its datacenter are told. @default the first address of the host */
  readonly address?: string
  /** The same for other datacenters. @default `address` */
  readonly wanAddress?: string
}

type Nodes = readonly (Host | ExpectedNode)[]
type Node = Required<ExpectedNode> & { readonly datacenter: string }

const CONSUL = 'http://127.0.0.1:8500/v1'
const API = 'http://127.0.0.1:9094'

/** Repeats assertions until they hold. The pause is long because each question is a process. */
export async function eventually(what: string, assertions: () => Promise<unknown>): Promise<void> {
  await until(what, () => assertions().then(() => true), 60_000, 300)
}

/** The rows of `quorate-ctl members`, sorted by name. */
export async function members(
  host: Host,
  options = ''
): Promise<Record<'name' | 'address' | 'status' | 'type', string>[]> {
  const rows = (await host.run(`quorate-ctl members ${options}`)).trim().split('\n').slice(1)
  return rows
    .sort()
    .map((row) => row.split(/\s+/))
    .map(([name = '', address = '', status = '', type = '']) => ({ name, address, status, type }))
}

/** Every node lists all members as alive, DNS and Consul's API know them, and a file that is added on each node is stored and read on every other. */
export function checkCluster(nodes: Nodes): Promise<void> {
  return checkDatacenters({ dc1: nodes })
}

/** The same in each datacenter. Every node also knows the nodes of the other datacenters, and stores their files once they are pinned in all. */
export async function checkDatacenters(datacenters: Readonly<Record<string, Nodes>>): Promise<void> {
  const nodes = Object.entries(datacenters).flatMap(([datacenter, given]) =>
    given.map((node): Node => {
      const {
        host,
        name = host.name,
        address = host.address,
        wanAddress = address
      }: ExpectedNode = 'host' in node ? node : { host: node }
      return { host, name, address, wanAddress, datacenter }
    })
  )
  try {
    await Promise.all(nodes.map((node) => checkDiscovery(node, nodes)))
    const files: AddedFile[] = []
    for (const node of nodes) files.push(await addFile(node, Object.keys(datacenters).length > 1))
    await Promise.all(nodes.map(({ host }) => checkCopies(host, files)))
  } catch (cause) {
    const logs = nodes.map(({ host }) => `--- ${host.name}\n${host.daemon.log.slice(-4000)}`)
    throw new Error(`${String(cause)}\n${logs.join('\n')}`, { cause })
  }
}

const withoutPort = (address: string): string => address.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1')

async function checkDiscovery({ host, datacenter }: Node, nodes: readonly Node[]): Promise<void> {
  const own = nodes.filter((node) => node.datacenter === datacenter)
  const addressOf = (node: Node): string => (own.includes(node) ? node.address : node.wanAddress)
  let servers: string[] = []

  await eventually(`${host.name} lists all members`, async () => {
    const rows = await members(host)
    assert.deepEqual(
      rows.map(({ name, address, status }) => `${name} ${withoutPort(address)} ${status}`).sort(),
      own.map(({ name, address }) => `${name} ${address} alive`).sort()
    )
    servers = rows.filter(({ type }) => type === 'server').map(({ address }) => address)
  })

  await eventually(`Consul's API of ${host.name} knows the leader and all nodes`, async () => {
    const leader = await host.json<string>(`${CONSUL}/status/leader`)
    assert.ok(servers.includes(leader), `the leader "${leader}" is none of the servers ${servers}`)
    for (const asked of new Set(nodes.map((node) => node.datacenter))) {
      const query = asked === datacenter ? '' : `?dc=${asked}`
      const listed = await host.json<{ Node: string; Address: string }[]>(`${CONSUL}/catalog/nodes${query}`)
      const expected = nodes.filter((node) => node.datacenter === asked)
      assert.deepEqual(
        listed.map(({ Node, Address }) => `${Node} ${Address}`).sort(),
        expected.map((node) => `${node.name} ${addressOf(node)}`).sort()
      )
    }
  })

  await eventually(`DNS of ${host.name} knows all nodes`, async () => {
    const names = nodes.map((node) => `${node.name}.node.${own.includes(node) ? '' : `${node.datacenter}.`}quorate`)
    assert.deepEqual(
      await host.dns(names, isIPv6(own[0]!.address) ? 'AAAA' : 'A'),
      nodes.map((node) => [addressOf(node)])
    )
  })
}

interface AddedFile {
  readonly cid: string
  readonly text: string
  readonly origin: string
}

/** A shorter file would not test the links between the IPFS nodes, because it travels between the peers themselves. */
const LINES = 4000

/** Adds a file that repeats one line. @returns the CID */
export async function addText(host: Host, text: string, lines = 1): Promise<string> {
  const write = `for line in $(seq ${lines}); do echo ${text}; done > check.txt`
  return (await host.run(`${write} && quorate-ctl add -Q check.txt`)).trim()
}

async function addFile({ host }: Node, isForAllDatacenters: boolean): Promise<AddedFile> {
  const text = randomUUID()
  const cid = await addText(host, text, LINES)
  // The manual says to repeat this command until it succeeds.
  if (isForAllDatacenters) {
    await eventually('all datacenters have the pin', () => host.run(`quorate-ctl --dc all pin add --no-status ${cid}`))
  }
  return { cid, text, origin: host.name }
}

async function checkCopies(host: Host, files: readonly AddedFile[]): Promise<void> {
  for (const { cid, text, origin } of files) {
    // The disk is searched before the read, because a read would fetch a missing copy.
    await eventually(`${host.name} stores the file of ${origin}`, async () => {
      const { body } = await host.http(`${API}/pins/${cid}?local=true`)
      assert.match(body, /"status":"pinned"/)
      const { code } = await run(['grep', '-rq', '--exclude=check.txt', '--exclude=ballast'], [text, host.disk])
      assert.equal(code, 0, 'the pin is reported as pinned, but the content is not on the disk')
    })
    assert.equal((await host.http(`${API}/ipfs/${cid}`)).body, `${text}\n`.repeat(LINES))
  }
}
