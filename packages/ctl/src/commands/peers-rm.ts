/**
 * `peers rm`: removes a member from the cluster. As in IPFS Cluster, it prints nothing to standard output, and succeeds
 * even if the peer is not a member.
 */

import { pause } from '@quorate/base/pause'
import type { PeerInfo } from '@quorate/client'
import type { Command } from '../command.ts'
import type { Context } from '../context.ts'
import { whyCopyStays } from '../drain-wait.ts'
import { findPeer } from '../find-peer.ts'
import { printable } from '../layout.ts'
import { lossFlags } from '../loss-flags.ts'

/** The pauses between reports double, because each report may have to read the status of all pins. */
const FIRST_REPORT_MS = 10_000
const LONGEST_PAUSE_MS = 300_000

/** Says what a long removal is waiting for, until `signal` aborts. */
async function reportWaits({ client, io }: Context, peer: string, label: string, signal: AbortSignal): Promise<void> {
  for (let ms = FIRST_REPORT_MS; await pause(ms, signal); ms = Math.min(2 * ms, LONGEST_PAUSE_MS)) {
    const reason = await whyCopyStays(client, peer, { signal }).catch(() => undefined)
    if (signal.aborted) return
    const detail = reason === undefined ? '' : `. ${printable(reason)}`
    await io.writeErr(`waiting until the other peers have fetched and checked the content of ${label}${detail}\n`)
  }
}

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
    const ended = new AbortController()
    const reporting =
      member?.error === '' ? reportWaits(context, peer, label, ended.signal).catch(() => undefined) : undefined
    try {
      await client.peerRemove(peer, { allowLoss: args.flag('allow-loss'), signal })
    } finally {
      ended.abort()
      await reporting
    }
    if (member === undefined) await context.warn(`${peer} was not a member of this cluster`)
    else if (name !== peer)
      await context.io.writeErr(`removed ${label}${member.error === '' ? '' : ', which did not answer'}\n`)
  }
}
