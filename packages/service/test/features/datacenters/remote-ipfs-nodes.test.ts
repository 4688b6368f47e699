import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { streamOf } from '../../../../ipfs/test/blocks.ts'
import { RemoteIpfsNodes, type RemoteIpfsNodesComponents } from '../../../src/features/datacenters/remote-ipfs-nodes.ts'

it('the leader tells the IPFS nodes of the datacenters in which it may read, and of those that may read here', async () => {
  const asked: string[] = []
  const datacenters = {
    local: 'dc1',
    list: async () =>
      ['dc1', 'mirror', 'old', 'barred', 'down', 'flood'].map((name) => ({ name, reachable: name !== 'down' })),
    client: (name: string) => ({
      async *peers() {
        asked.push(name)
        if (name === 'mirror' || name === 'flood') throw new Error('it may not read')
        yield { ipfs: { addresses: [`/dns4/${name}/tcp/4001/p2p/${name}1`] } }
        yield { ipfs: { addresses: [] } }
      }
    }),
    request: async (name: string) => {
      if (name !== 'flood') return streamOf([Buffer.from(name === 'old' ? '{"code":404}' : `["${name}1","${name}2"]`)])
      return (async function* () {
        for (;;) yield Buffer.alloc(100_000, ' ')
      })()
    },
    answerWith: () => undefined
  } as unknown as RemoteIpfsNodesComponents['datacenters']
  const values = async (isLeader: boolean): Promise<unknown[]> => {
    const nodes = new RemoteIpfsNodes({
      datacenters,
      isLeader: () => isLeader,
      mayRead: (name) => name !== 'barred',
      known: { memberNodes: () => [], readers: () => [] }
    })
    void nodes.start()
    await delay(0)
    nodes.stop()
    return (await nodes.informer().measure()).map(({ value }) => JSON.parse(value))
  }
  assert.deepEqual(await values(false), [])
  assert.deepEqual(asked, [])
  assert.deepEqual(await values(true), [
    ['/dns4/old/tcp/4001/p2p/old1', '/dns4/barred/tcp/4001/p2p/barred1'],
    ['mirror1', 'mirror2']
  ])
  assert.deepEqual(asked, ['mirror', 'old', 'barred', 'flood'])
})

it('asks a small datacenter for its peers every 10 s, and a large one less often', async (t) => {
  let nowMs = 0
  t.mock.method(performance, 'now', () => nowMs)
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const asked = { 3: 0, 100: 0 }
  const datacenters = {
    list: async () => Object.keys(asked).map((name) => ({ name, reachable: true })),
    client: (name: '3' | '100') => ({
      async *peers() {
        asked[name]++
        for (let at = 0; at < Number(name); at++) yield { ipfs: { addresses: [`/dns4/host${at}/tcp/4001`] } }
      }
    }),
    answerWith: () => undefined
  }
  const parts = { datacenters, isLeader: () => true, mayRead: () => false }
  const nodes = new RemoteIpfsNodes(parts as unknown as RemoteIpfsNodesComponents)
  const running = nodes.start()
  for (; nowMs < 65_000; nowMs += 1000) {
    t.mock.timers.tick(1000)
    await new Promise(setImmediate)
  }
  nodes.stop()
  await running
  assert.deepEqual(asked, { 3: 7, 100: 2 })
})
