/** The `peers` commands. Of these, `ipfs-cluster-ctl` has only `peers ls` and `peers rm`. */

import { formatBytes } from '@quorate/base/format-bytes'
import {
  type DrainProgress,
  drainProgressCodec,
  formatTime,
  invitationCodec,
  parseHumanDuration,
  parsePeerId,
  type RebalanceProgress,
  raftLeaderCodec,
  raftPeerCodec,
  rebalanceProgressCodec
} from '@quorate/client'
import { routes } from '@quorate/client/api'
import { type CommandEntry, lazy } from '../command.ts'
import { findPeer } from '../find-peer.ts'
import { CtlError, exitCodes } from '../io.ts'
import { layoutRaftLeader, layoutRaftPeer, printable } from '../layout.ts'
import { printPeers } from '../views.ts'

const layoutDrain = ({ allocated, kept, stuck, removed = 0, waitsFor }: DrainProgress): string =>
  `${allocated} pins to move, ${kept} copies kept until others are confirmed${removed === 0 ? '' : ` (${removed} of removed pins)`}${stuck === 0 ? '' : `, ${stuck} pins that no other peer can take`}${waitsFor ? `: ${printable(waitsFor)}` : ''}`

const steps: Readonly<Record<RebalanceProgress['step'], string>> = {
  collecting: 'deleting blocks that no pin needs',
  moving: 'moving pins',
  confirming: 'waiting until the new copies are confirmed',
  done: 'done'
}

function layoutRebalance({ step, movedPins, movedBytes, keptCopies, disks }: RebalanceProgress): string {
  const line = `${steps[step]}: ${movedPins} pins moved (${formatBytes(movedBytes)}), ${keptCopies} copies kept until others are confirmed`
  if (step !== 'done') return line
  const full = disks.map(
    ({ peer, usedBytes, totalBytes }) =>
      `  > ${peer}: ${((100 * usedBytes) / Math.max(1, totalBytes)).toFixed(1)} % of ${formatBytes(totalBytes)} in use`
  )
  return [line, ...full].join('\n')
}

export const commands: readonly CommandEntry[] = [
  {
    name: 'peers ls',
    describe: 'List all members and their addresses',
    examples: ['peers ls'],
    run: async (_args, context) => {
      await printPeers(context, context.client.peers({ signal: context.signal }))
    }
  },
  {
    name: 'peers raft',
    describe: 'Show the leader, the voters and the log of each member',
    examples: ['peers raft'],
    run: async (_args, context) => {
      await context.printEach(raftPeerCodec, context.client.peersRaft({ signal: context.signal }), layoutRaftPeer)
    }
  },
  lazy(
    'peers health',
    'Show whether the servers are healthy, and how many more may fail',
    () => import('./peers-health.ts')
  ),
  {
    name: 'peers transfer',
    describe: 'Transfer leadership to another member',
    examples: ['peers transfer machine2'],
    operands: { usage: '[<peer ID or name>]', min: 0, max: 1 },
    run: async (args, context) => {
      const [named] = args.operands
      const to = named === undefined ? undefined : await findPeer(context, named, 'replacement')
      const leader = await context.client.peersTransfer(to, { signal: context.signal })
      await context.print(raftLeaderCodec, { leader }, layoutRaftLeader)
    }
  },
  {
    name: 'peers invite',
    describe: 'Let a new machine join the cluster without its secret',
    examples: ['peers invite --expire-in 1h'],
    options: {
      'expire-in': { type: 'string', default: '15m', describe: 'How long the invitation is valid, at most 24h' },
      'store-only': {
        type: 'boolean',
        describe:
          'The machine holds copies and may change nothing. The cluster then admits by invitation only, permanently'
      },
      'count-copies': { type: 'boolean', describe: 'With --store-only: its copies count towards the minimum of a pin' },
      peer: { type: 'string', describe: 'Admit the peer with this ID, which has the secret, and print no invitation' }
    },
    run: async (args, context) => {
      const expireInMs = args.parsed('expire-in', parseHumanDuration)
      if (args.flag('count-copies') && !args.flag('store-only')) throw new CtlError('--count-copies needs --store-only')
      const storing = args.flag('count-copies') ? 'counted' : 'uncounted'
      const options = { signal: context.signal, ...(args.flag('store-only') && ({ storing } as const)) }
      if (args.text('peer') !== '') return await context.client.admit(args.parsed('peer', parsePeerId), options)
      const invitation = await context.client.invite({ expireInMs, ...options })
      const note = args.flag('store-only') ? '\nIt will only store. This cluster admits by invitation only.\n' : ''
      await context.print(
        invitationCodec,
        invitation,
        ({ token, expireAtMs }) =>
          `Run this on the new machine before ${formatTime(expireAtMs)}. It works once:\n\n  quorate-service join ${token}\n${note}`
      )
    }
  },
  {
    name: 'peers allow-private',
    describe: 'Let a storing member hold private content',
    examples: ['peers allow-private friend', 'peers allow-private --undo friend'],
    options: { undo: { type: 'boolean', describe: 'Move private content away from the member again' } },
    operands: { usage: '<peer ID or name>', min: 1, max: 1 },
    run: async (args, context) => {
      const peer = await findPeer(context, args.operands[0] ?? '')
      const route = args.flag('undo') ? routes.peerForbidPrivate : routes.peerAllowPrivate
      await context.client.call(route, { params: { peer }, signal: context.signal })
    }
  },
  // Used before a member is removed or taken down for maintenance.
  {
    name: 'peers drain',
    describe: 'Move the pins of a member to others',
    examples: ['peers drain machine3'],
    options: { cancel: { type: 'boolean', describe: 'End the draining, so that the member can hold pins again' } },
    operands: { usage: '<peer ID or name>', min: 1, max: 1 },
    run: async (args, context) => {
      const peer = await findPeer(context, args.operands[0] ?? '')
      const { client, signal } = context
      if (args.flag('cancel')) {
        await client.peerUndrain(peer, { signal })
        return
      }
      let [stuck, allocated, removed] = [0, 0, 0]
      let hasBegun = false
      try {
        for await (const progress of client.peerDrain(peer, { signal })) {
          hasBegun = true
          ;({ stuck, allocated, removed = 0 } = progress)
          await context.print(drainProgressCodec, progress, layoutDrain)
        }
      } catch (error) {
        // The leader keeps moving pins, so the peer can look drained although the hand-over has not run.
        if (hasBegun || signal.aborted)
          await context.warn(`the drain is not finished. To continue it, run "peers drain ${peer}" again`)
        throw error
      }
      if (stuck > 0)
        throw new CtlError(
          `${stuck} pins stay on ${peer}: no other peer can take them. Add a peer, or lower their replication factor` +
            (removed === 0
              ? ''
              : `. ${removed} of them are in the trash, which keeps their content: "pin purge" gives it up`)
        )
      if (allocated > 0)
        throw new CtlError(
          `${allocated} pins stay on ${peer}, because too few other peers can hold them. Each has a copy on another peer`,
          { exitCode: exitCodes.incomplete }
        )
    }
  },
  {
    name: 'peers rebalance',
    describe: 'Move pins from full disks to emptier ones',
    examples: ['peers rebalance'],
    run: async (_args, context) => {
      await context.printEach(
        rebalanceProgressCodec,
        context.client.peersRebalance({ signal: context.signal }),
        layoutRebalance
      )
    }
  },
  lazy('peers rm', 'Move the pins of a member to others, and remove it', () => import('./peers-rm.ts'))
]
