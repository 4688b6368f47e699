/**
 * `peers rm`: removes a member from the cluster. As in IPFS Cluster, it prints nothing to standard output, and succeeds
 * even if the peer is not a member.
 */

import type { PeerInfo } from '@quorate/client'
import type { Command } from '../command.ts'
import { findPeer } from '../find-peer.ts'
import { printable } from '../layout.ts'
import { lossFlags } from '../loss-flags.ts'

export const command: Command = {
  examples: ['peers rm machine3'],
  options: lossFlags,
  operands: { usage: '<peer ID or name>', min: 1, max: 1 },
  run: async (args, context) => {
    const [name = ''] = args.operands
    const peer = await findPeer(context, name, 'lost')
    const { client, signal } = context
    let member: PeerInfo | undefined
    for await (const info of client.peers({ signal })) if (info.id === peer) member = info
    // Show the ID as well as the name, because a lost peer and its replacement can have the same name.
    const label = name === peer ? peer : `${printable(name)} (${peer})`
    await client.peerRemove(peer, { allowLoss: args.flag('allow-loss'), signal })
    if (member === undefined) await context.warn(`${peer} was not a member of this cluster`)
    else if (name !== peer)
      await context.io.writeErr(`removed ${label}${member.error === '' ? '' : ', which did not answer'}\n`)
  }
}
