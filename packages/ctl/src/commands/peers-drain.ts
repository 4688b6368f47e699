/** `peers drain`: moves the pins of a member to other members, before its removal or maintenance. Not a command of `ipfs-cluster-ctl`. */

import { type DrainProgress, drainProgressCodec } from '@quorate/client'
import type { Command } from '../command-table.ts'
import { findPeer } from '../find-peer.ts'
import { CtlError } from '../io.ts'

const layoutDrain = ({ allocated, kept, stuck, removed = 0 }: DrainProgress): string =>
  `${allocated} pins to move, ${kept} copies kept until others are confirmed${removed === 0 ? '' : ` (${removed} of removed pins)`}${stuck === 0 ? '' : `, ${stuck} pins that no other peer can take`}`

export const peersDrain: Command = {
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
    for await (const progress of client.peerDrain(peer, { signal })) {
      ;({ stuck, allocated, removed = 0 } = progress)
      await context.print(drainProgressCodec, progress, layoutDrain)
    }
    if (stuck > 0)
      throw new CtlError(
        `${stuck} pins stay on ${peer}: no other peer can take them. Add a peer, or lower their replication factor` +
          (removed === 0
            ? ''
            : `. ${removed} of them are in the trash, which keeps their content: "pin purge" gives it up`)
      )
    if (allocated > 0)
      await context.warn(
        `${allocated} pins stay on ${peer}, because too few other peers can hold them. Each has a copy on another peer`
      )
  }
}
