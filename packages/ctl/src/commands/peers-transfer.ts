/** `peers transfer`: transfers leadership to another voter. Not a command of `ipfs-cluster-ctl`. */

import { raftLeaderCodec } from '@quorate/client'
import type { Command } from '../command-table.ts'
import { findPeer } from '../find-peer.ts'
import { layoutRaftLeader } from '../layout.ts'

export const peersTransfer: Command = {
  options: {},
  operands: { usage: '[<peer ID or name>]', min: 0, max: 1 },
  run: async (args, context) => {
    const [named] = args.operands
    const to = named === undefined ? undefined : await findPeer(context, named)
    const leader = await context.client.peersTransfer(to, { signal: context.signal })
    await context.print(raftLeaderCodec, { leader }, layoutRaftLeader)
  }
}
