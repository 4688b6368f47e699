/**
 * The commands that concern the queried peer and the nodes that it knows. Of these, `ipfs-cluster-ctl` has only `id`.
 * Commands that are named after a `consul` command use the same output format.
 */

import {
  joinOutcomeCodec,
  logLevels,
  type MirrorStatus,
  mirrorCodec,
  mirrorDecisions,
  peerInfoCodec,
  reloadOutcomeCodec
} from '@quorate/client'
import { type CommandEntry, lazy } from '../command.ts'
import { likeConsul, printColumns } from '../consul.ts'
import { MIRROR_A_TREE, TREES_NOT_MIRRORED } from '../doctor/settings.ts'
import { CtlError, exitCodes, QuietExit } from '../io.ts'
import { layoutPeer, printable } from '../layout.ts'
import { lossFlags } from '../loss-flags.ts'
import { withManualLinks } from '../manual-links.ts'

const mirrorRow = ({ from, state, lagMs, copied, removed, refused, error }: MirrorStatus): string[] => [
  from,
  state,
  `${(lagMs / 1000).toFixed(1)}s`,
  String(copied),
  String(removed),
  String(refused),
  error
]

const FATES = { keep: 'are kept', release: 'are being removed' } as const

const consulLevels: ReadonlyMap<string, string> = new Map([
  ['trace', 'debug'],
  ['err', 'error']
])

export const commands: readonly CommandEntry[] = [
  {
    name: 'id',
    describe: 'Show the ID, addresses and IPFS node of the peer',
    examples: ['id'],
    run: async (_args, context) => {
      await context.print(peerInfoCodec, await context.client.id({ signal: context.signal }), layoutPeer)
    }
  },
  lazy('info', 'Show the version, the leader and the consensus state of the peer', () => import('./info.ts')),
  lazy('members', 'List the nodes that find each other by gossip', () => import('./members.ts')),
  {
    name: 'join',
    describe: 'Connect the peer with other nodes',
    examples: ['join 10.0.0.2'],
    options: { wan: { type: 'boolean', describe: 'The addresses are those of servers of other datacenters' } },
    operands: { usage: '<address>...', min: 1, max: 64 },
    run: likeConsul('joining', async (args, { client, io, json, print, signal }) => {
      const outcome = await client.join(args.operands, { signal, wan: args.flag('wan') })
      const { joined, errors } = outcome
      if (json) await print(joinOutcomeCodec, outcome, () => '')
      for (const { address, error } of errors)
        await io.writeErr(`Error joining address '${printable(address)}': ${printable(error)}\n`)
      if (joined === 0) {
        await io.writeErr('Failed to join any nodes.\n')
        throw new QuietExit(exitCodes.failed)
      }
      if (!json) await io.writeOut(`Successfully joined cluster by contacting ${joined} nodes.\n`)
    })
  },
  {
    name: 'leave',
    describe: 'Let the peer leave the cluster permanently, and stop it',
    examples: ['leave'],
    run: likeConsul('leaving', async (_args, { client, io, signal }) => {
      await client.leave({ signal })
      await io.writeOut('Graceful leave complete\n')
    })
  },
  {
    name: 'force-leave',
    describe: 'Remove a failed node permanently',
    examples: ['force-leave machine3'],
    options: { prune: { type: 'boolean', describe: 'Remove the node from the list of members as well' }, ...lossFlags },
    operands: { usage: '<node name or peer ID>', min: 1, max: 1 },
    run: likeConsul('force leaving', async (args, { client, signal }) => {
      const allowLoss = args.flag('allow-loss')
      await client.forceLeave(args.operands[0] ?? '', { prune: args.flag('prune'), allowLoss, signal })
    })
  },
  {
    name: 'mirrors',
    describe: 'Show how far the pins of other datacenters are copied',
    examples: ['mirrors'],
    options: {
      keep: {
        type: 'string',
        describe: 'Keep the copies of pins that this datacenter has lost in a rebuild, and end the alert'
      },
      release: { type: 'string', describe: 'Remove the copies of pins that this datacenter has lost in a rebuild' }
    },
    run: async (args, context) => {
      const [decision, other] = mirrorDecisions.filter((name) => args.has(name))
      if (other !== undefined) throw new CtlError('--keep and --release cannot be used together')
      if (decision !== undefined) {
        const from = args.text(decision)
        if (from === '') throw new CtlError(`--${decision} needs the name of a datacenter`)
        await context.client.decideMirror(from, decision, { signal: context.signal })
        if (!context.json) await context.io.writeOut(`The orphaned copies of ${printable(from)} ${FATES[decision]}.\n`)
        return
      }
      const found = await Array.fromAsync(context.client.mirrors({ signal: context.signal }))
      const header = ['From', 'State', 'Lag', 'Copied', 'Removed', 'Refused', 'Error']
      await printColumns(context, mirrorCodec, found, header, mirrorRow)
      if (found.length > 0)
        await context.warn(`${TREES_NOT_MIRRORED}. To copy one, ${await withManualLinks(MIRROR_A_TREE, context)}`)
      for (const { from, orphaned, decision } of context.json ? [] : found)
        if (decision !== undefined)
          await context.io.writeOut(`The orphaned copies of ${printable(from)} (${orphaned}) ${FATES[decision]}.\n`)
    }
  },
  lazy(
    'workers',
    'List the background work of the peer, with its progress and last error',
    () => import('./workers.ts')
  ),
  // Runs until the user interrupts it.
  {
    name: 'monitor',
    describe: 'Print new log lines of the peer',
    examples: ['monitor --log-level debug'],
    options: { 'log-level': { type: 'string', describe: `Lowest level to print: ${logLevels.join(', ')}` } },
    run: likeConsul('monitoring', async (args, { client, io, signal }) => {
      const word = args.text('log-level').toLowerCase() || 'info'
      const level = logLevels.find((known) => known === (consulLevels.get(word) ?? word))
      if (level === undefined)
        throw new CtlError(`option --log-level must be one of ${logLevels.join(', ')}, not ${word}`)
      try {
        for await (const { line } of client.log({ level, signal })) await io.writeOut(`${line}\n`)
      } catch (error) {
        // Ctrl-C is the normal way to stop this command, so it is not an error.
        if (!signal.aborted) throw error
      }
    })
  },
  lazy('events', 'Print what happens in the cluster, as it happens', () => import('./events.ts')),
  {
    name: 'reload',
    describe: 'Let the peer reload its configuration',
    examples: ['reload'],
    run: likeConsul(
      'reloading',
      async (_args, { client, print, signal }) => {
        await print(reloadOutcomeCodec, await client.reload({ signal }), ({ applied, needRestart }) =>
          [
            'Configuration reload triggered',
            ...applied.map((key) => `${key} has its new value now`),
            ...needRestart.map((key) => `${key} has its new value after a restart`)
          ].join('\n')
        )
      },
      { hasLines: true }
    )
  }
]
