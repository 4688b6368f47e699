/** The `health` commands. All of them except `health reachability` also exist in `ipfs-cluster-ctl`. */

import {
  alertCodec,
  alertsCodec,
  bandwidthCodec,
  metricNamesCodec,
  peerMetricCodec,
  peerMetricsCodec,
  type ServerReach,
  serverReachCodec
} from '@quorate/client'
import type { CommandEntry } from '../command.ts'
import { printColumns } from '../consul.ts'
import { drawGraph } from '../graph.ts'
import { exitCodes, QuietExit } from '../io.ts'
import { layoutAlert, layoutBandwidth, layoutMetric } from '../layout.ts'

const reachRow = ({ name, address, roundTripMs, error }: ServerReach): string[] => [
  name,
  address,
  roundTripMs === undefined ? 'no' : 'yes',
  roundTripMs === undefined ? error : `${roundTripMs} ms`
]

export const commands: readonly CommandEntry[] = [
  {
    name: 'health alerts',
    describe: 'List the current problems of the cluster',
    examples: ['health alerts'],
    run: async (_args, context) => {
      const alerts = await context.client.healthAlerts({ signal: context.signal })
      if (context.json) return await context.print(alertsCodec, alerts, () => '')
      await context.printEach(alertCodec, alerts, (shown) => layoutAlert(shown, Date.now()))
    }
  },
  {
    name: 'health metrics',
    describe: 'Show a metric of all members, or list the metrics',
    examples: ['health metrics freespace'],
    operands: { usage: '[<name>]', min: 0, max: 1 },
    run: async (args, context) => {
      const [name] = args.operands
      const { client, signal } = context
      if (name === undefined) {
        await context.print(metricNamesCodec, await client.metricNames({ signal }), (names) => names.join('\n'))
        return
      }
      const metrics = await client.metrics(name, { signal })
      if (metrics.length === 0)
        await context.warn(`no member has a metric ${JSON.stringify(name)}; without a name, this lists them`)
      if (context.json) return await context.print(peerMetricsCodec, metrics, () => '')
      await context.printEach(peerMetricCodec, metrics, (shown) => layoutMetric(shown, Date.now()))
    }
  },
  {
    name: 'health bandwidth',
    describe: 'Show the network traffic of the peer by protocol',
    examples: ['health bandwidth'],
    run: async (_args, context) => {
      const bandwidth = await context.client.healthBandwidth({ signal: context.signal })
      await context.print(bandwidthCodec, bandwidth, layoutBandwidth)
    }
  },
  // DOT is the graph description language of Graphviz.
  {
    name: 'health graph',
    describe: 'Print the connections between peers in the DOT language',
    examples: ['health graph --file cluster.dot'],
    options: {
      file: { alias: 'f', type: 'string', default: '', describe: 'Write the graph to this file' },
      'all-ipfs-peers': { type: 'boolean', describe: 'Include IPFS nodes outside the cluster' }
    },
    run: async (args, context) => {
      const graph = drawGraph(await context.client.healthGraph({ signal: context.signal }), args.flag('all-ipfs-peers'))
      const file = args.text('file')
      if (file === '') return await context.io.writeOut(graph)
      const { writeFile } = await import('node:fs/promises')
      await writeFile(file, graph)
    }
  },
  {
    name: 'health reachability',
    describe: 'Show whether the server reaches the servers of all datacenters',
    examples: ['health reachability'],
    run: async (_args, context) => {
      const found = await Array.fromAsync(context.client.healthReachability({ signal: context.signal }))
      await printColumns(context, serverReachCodec, found, ['Server', 'Address', 'Reached', 'Result'], reachRow)
      if (found.some(({ error }) => error !== '')) throw new QuietExit(exitCodes.failed)
    }
  }
]
