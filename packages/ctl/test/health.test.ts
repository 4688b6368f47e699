import assert from 'node:assert/strict'
import { it } from 'node:test'
import { assertRun, FakePeer, ipfsPeer, json, peerA, peerB, run } from './harness.ts'

const nowMs = Date.now()
const nowNanoseconds = BigInt(nowMs) * 1_000_000n
const metric = (name: string, value: string, weight: number): string =>
  `{"name":"${name}","peer":"${peerA}","value":"${value}","expire":${nowNanoseconds + 27_400_000_000n},"valid":true,` +
  `"weight":${weight},"partitionable":false,"received_at":${nowNanoseconds}}`

it('prints metrics, alerts and traffic as ipfs-cluster-ctl does', async (t) => {
  t.mock.timers.enable({ apis: ['Date'], now: nowMs })
  const alert = `{"triggered_at":"${new Date(Date.now() - 125_000).toISOString()}",${metric('ping', 'the peer does not answer', 0).slice(1)}`
  await using peer = await FakePeer.start({
    'GET /monitor/metrics': json('["freespace","ping"]'),
    'GET /monitor/metrics/space': json('[]'),
    'GET /monitor/metrics/freespace': json(`[${metric('freespace', '59123456789', 59_123_456_789)}]`),
    'GET /health/alerts': json(`[${alert}]`),
    'GET /health/bandwidth': json('{"/quorate/rpc/1":{"total_in":1234,"total_out":59000,"rate_in":1.5,"rate_out":2}}')
  })
  assertRun(await run(peer, ['health', 'metrics']), { out: 'freespace\nping\n' })
  assertRun(await run(peer, ['health', 'metrics', 'space']), {
    err: 'warning: no member has a metric "space"; without a name, this lists them\n'
  })
  assertRun(await run(peer, ['health', 'metrics', 'freespace']), {
    out: `${peerA} | freespace: 59 GB | Expires in: 27 seconds from now\n`
  })
  assertRun(await run(peer, ['health', 'alerts']), {
    out: `${peerA}: ping. Expired at: 27 seconds from now. Triggered at: 2 minutes ago. the peer does not answer\n`
  })
  assertRun(await run(peer, ['health', 'bandwidth']), {
    out: '           /quorate/rpc/1: In:  1.2 kB. Out:   59 kB. RateIn: 1.50B/s. RateOut: 2.00B/s\n'
  })
})

it('draws the peers and their IPFS nodes, and no text of a peer breaks the drawing', async () => {
  const graph = {
    cluster_id: peerA,
    id_to_peername: { [peerA]: 'alpha', [peerB]: '</B>"' },
    cluster_links: { [peerA]: [peerB], [peerB]: [] },
    cluster_to_ipfs: { [peerA]: ipfsPeer },
    ipfs_links: { [ipfsPeer]: ['12D3KooWDWK9WADahPq7bjc7pecLCkUty32uce3eGfqejLqf3FLJ'] }
  }
  await using peer = await FakePeer.start({ 'GET /health/graph': json(JSON.stringify(graph)) })
  const { out } = await run(peer, ['health', 'graph'])
  assert.match(out, /^digraph cluster \{\n/)
  assert.match(out, /\nC0 \[label=< <B> alpha <\/B> <BR\/> <B> 12\*/)
  assert.match(out, /\nT1 \[label=< <B> &#60;\/B&#62;&#34; <\/B>/)
  assert.deepEqual(out.match(/^\w+ -> \w+$/gm), ['C0 -> T1', 'C0 -> I0'])
})

it('says why a drained peer keeps pins that have other copies', async () => {
  const drain = `POST /peers/${peerA}/drain`
  await using peer = await FakePeer.start({ [drain]: json('{"allocated":2,"kept":0,"stuck":0}\n') })
  assertRun(await run(peer, ['peers', 'drain', peerA]), {
    out: '2 pins to move, 0 copies kept until others are confirmed\n',
    code: 4,
    err: `error : 2 pins stay on ${peerA}, because too few other peers can hold them. Each has a copy on another peer\n`
  })
})
