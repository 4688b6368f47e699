/**
 * `peers rm`: removes a member from the cluster. As in IPFS Cluster, it prints nothing to standard output, and succeeds
 * even if the peer is not a member.
 */

import type { PeerInfo } from '@quorate/client'
import { hasTreeMark, isMarkedByUser, treeMark } from '@quorate/client/api'
import type { Command } from '../command.ts'
import type { Context } from '../context.ts'
import { findPeer } from '../find-peer.ts'
import { errorMessage } from '../io.ts'
import { counted, printable } from '../layout.ts'

const MAX_SHOWN = 5
const UNDRAIN_TIMEOUT_MS = 5000

export const command: Command = {
  examples: ['peers rm machine3'],
  operands: { usage: '<peer ID or name>', min: 1, max: 1 },
  run: async (args, context) => {
    const [name = ''] = args.operands
    const peer = await findPeer(context, name, 'lost')
    const { client, signal } = context
    let member: PeerInfo | undefined
    for await (const info of client.peers({ signal })) if (info.id === peer) member = info
    // Show the ID as well as the name, because a lost peer and its replacement can have the same name.
    const label = name === peer ? peer : `${printable(name)} (${peer})`
    // Only an unreachable member needs these warnings. A reachable member's pins are moved to other peers before it is
    // removed.
    let isDrained = false
    try {
      if (member !== undefined && member.error !== '') {
        await warnOfOnlyCopies(context, peer, label)
        await warnOfKeptContent(context, peer, label, () => {
          isDrained = true
        })
      }
      await client.peerRemove(peer, { signal })
    } catch (error) {
      // The peer stays a member, so it must be allowed to get pins again, even if the user has cancelled the command.
      if (isDrained)
        await client
          .peerUndrain(peer, { signal: AbortSignal.timeout(UNDRAIN_TIMEOUT_MS) })
          .catch(() => context.warn(`${label} may still be draining. To end that, run "peers drain --cancel ${peer}"`))
      throw error
    }
    if (member === undefined) await context.warn(`${peer} was not a member of this cluster`)
    else if (name !== peer)
      await context.io.writeErr(`removed ${label}${member.error === '' ? '' : ', which did not answer'}\n`)
  }
}

/** Returns the mark of the tree of files whose root a pin is, or undefined for any other pin. */
async function treeOf(
  { client, signal }: Context,
  cid: string,
  metadata: Readonly<Record<string, string>>
): Promise<string | undefined> {
  if (!hasTreeMark({ metadata }) || metadata[treeMark] === 'upload') return undefined
  const { claims } = await client.claims(cid, { signal }).catch(() => ({ claims: [] }))
  return isMarkedByUser({ metadata }, claims) ? undefined : metadata[treeMark]
}

/**
 * Warns about pins of which no other reachable peer has a copy. It checks the status of the copies instead of the
 * allocations, because the leader may have reallocated a pin to a peer that cannot fetch it.
 */
async function warnOfOnlyCopies(context: Context, peer: string, name: string): Promise<void> {
  const { client, signal } = context
  const shown: string[] = []
  let count = 0
  const note = (cid: string): void => void (++count <= MAX_SHOWN && shown.push(cid))
  /** For each tree of files, a root without another copy, or undefined if one of its roots has such a copy. */
  const trees = new Map<string, string | undefined>()
  try {
    for await (const { cid, metadata, peerMap } of client.statusAll({ signal })) {
      const others = Object.entries(peerMap).filter(([id]) => id !== peer)
      // Skip a pin that another peer has pinned. Also skip the root of sharded content, which has no copy of its own,
      // and a pin that is being removed, which needs no copy.
      const isSafe = others.some(([, { status }]) => /^(?:pinned|sharded|unpin)/.test(status))
      // During a write, a tree also has a pin for its next version, which has no copies yet and is not acknowledged.
      const tree = await treeOf(context, cid, metadata)
      if (tree !== undefined && (isSafe || !trees.has(tree))) trees.set(tree, isSafe ? undefined : cid)
      else if (tree === undefined && !isSafe) note(cid)
    }
  } catch (error) {
    signal.throwIfAborted()
    return await context.warn(`cannot check whether ${name} has the only copy of a pin: ${errorMessage(error)}`)
  }
  for (const cid of trees.values()) if (cid !== undefined) note(cid)
  if (count === 0) return
  const list = `${shown.join(', ')}${count > MAX_SHOWN ? ` and ${count - MAX_SHOWN} more` : ''}`
  await context.warn(
    `${name} does not answer, and no other peer that answers has a copy of ${counted(count, 'pin')}: ${list}. ` +
      `Keep the folder of ${name}, because it may have the only copy. Let it join again, or restore a backup`
  )
}

/**
 * Warns if the peer may have the only copy of content that the trash keeps for removed pins. Such content does not
 * appear in any status, so this starts a drain of the peer and takes the count from its first progress report.
 *
 * @param onDrain - called before the drain is started
 */
async function warnOfKeptContent(context: Context, peer: string, name: string, onDrain: () => void): Promise<void> {
  const { client, signal } = context
  let count = 0
  try {
    let isAnyKept = false
    for await (const { keptUntilMs = 0 } of client.removedPins({ signal })) {
      isAnyKept = keptUntilMs > Date.now()
      if (isAnyKept) break
    }
    if (!isAnyKept) return
    onDrain()
    for await (const { removed = 0 } of client.peerDrain(peer, { signal })) {
      count = removed
      break
    }
  } catch (error) {
    signal.throwIfAborted()
    // IPFS Cluster has no trash.
    if ((error as { code?: string }).code === 'route-not-found') return
    return await context.warn(`cannot check whether ${name} keeps the content of a removed pin: ${errorMessage(error)}`)
  }
  if (count === 0) return
  await context.warn(
    `${name} does not answer, and no other peer that answers keeps the content of ${counted(count, 'removed pin')}. ` +
      `Keep the folder of ${name}, because "pin restore" may need it`
  )
}
