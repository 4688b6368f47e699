/** `peers rm`: removes a member from the cluster. Prints nothing, and as in IPFS Cluster, it succeeds if there is no such member. */

import type { Command } from '../command-table.ts'
import { findPeer } from '../find-peer.ts'

export const peersRm: Command = {
  options: {},
  operands: { usage: '<peer ID or name>', min: 1, max: 1 },
  run: async (args, context) => {
    const peer = await findPeer(context, args.operands[0] ?? '')
    const { client, signal } = context
    let isMember = false
    for await (const { id } of client.peers({ signal })) isMember ||= id === peer
    await client.peerRemove(peer, { signal })
    if (!isMember) await context.warn(`${peer} was not a member of this cluster`)
  }
}
