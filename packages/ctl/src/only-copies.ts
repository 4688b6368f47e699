/**
 * Keeps `peers rm` and `force-leave` from removing a peer that is down while it may have the only copy of something.
 */

import { hasTreeMark, isMarkedByUser, treeMark } from '@quorate/client/api'
import type { Arguments } from './arguments.ts'
import type { Context } from './context.ts'
import { CtlError, errorMessage, exitCodes } from './io.ts'
import { counted } from './layout.ts'

const MAX_SHOWN = 5
const UNDRAIN_TIMEOUT_MS = 5000

export const lossFlags = {
  'allow-loss': { type: 'boolean', describe: 'Remove a peer that is down even if it may have the only copy of content' }
} as const

/**
 * Calls `remove` for a member that does not answer. Unlike a running one, it cannot hand its content over first.
 *
 * @param name - what the messages call the member
 * @throws {CtlError} if content may be lost, and `--allow-loss` is not given
 */
export async function removeSilentPeer(
  args: Arguments,
  context: Context,
  peer: string,
  name: string,
  remove: () => Promise<void>
): Promise<void> {
  const accept = async (risk: string | undefined): Promise<void> => {
    if (risk === undefined) return
    if (args.flag('allow-loss')) return await context.warn(risk)
    throw new CtlError(`${risk}. Nothing was removed. Start the peer first, or give up its content with --allow-loss`, {
      exitCode: exitCodes.refused
    })
  }
  await accept(await riskToPins(context, peer, name))
  let isDrained = false
  try {
    await accept(
      await riskToKeptContent(context, peer, name, () => {
        isDrained = true
      })
    )
    await remove()
  } catch (error) {
    // The peer stays a member, so it must be allowed to get pins again, even if the user has cancelled the command.
    if (isDrained)
      await context.client
        .peerUndrain(peer, { signal: AbortSignal.timeout(UNDRAIN_TIMEOUT_MS) })
        .catch(() => context.warn(`${name} may still be draining. To end that, run "peers drain --cancel ${peer}"`))
    throw error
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
 * Describes the pins of which no other reachable peer has a copy. It checks the status of the copies instead of the
 * allocations, because the leader may have reallocated a pin to a peer that cannot fetch it.
 */
async function riskToPins(context: Context, peer: string, name: string): Promise<string | undefined> {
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
    return `cannot check whether ${name} has the only copy of a pin: ${errorMessage(error)}`
  }
  for (const cid of trees.values()) if (cid !== undefined) note(cid)
  if (count === 0) return undefined
  const list = `${shown.join(', ')}${count > MAX_SHOWN ? ` and ${count - MAX_SHOWN} more` : ''}`
  return `${name} does not answer, and no other peer that answers has a copy of ${counted(count, 'pin')}: ${list}`
}

/**
 * Says whether the peer may have the only copy of content that the trash keeps for removed pins. Such content does not
 * appear in any status, so this starts a drain of the peer and takes the count from its first progress report.
 *
 * @param onDrain - called before the drain is started
 */
async function riskToKeptContent(
  context: Context,
  peer: string,
  name: string,
  onDrain: () => void
): Promise<string | undefined> {
  const { client, signal } = context
  let count = 0
  try {
    let isAnyKept = false
    for await (const { keptUntilMs = 0 } of client.removedPins({ signal })) {
      isAnyKept = keptUntilMs > Date.now()
      if (isAnyKept) break
    }
    if (!isAnyKept) return undefined
    onDrain()
    for await (const { removed = 0 } of client.peerDrain(peer, { signal })) {
      count = removed
      break
    }
  } catch (error) {
    signal.throwIfAborted()
    // IPFS Cluster has no trash.
    if ((error as { code?: string }).code === 'route-not-found') return undefined
    return `cannot check whether ${name} keeps the content of a removed pin: ${errorMessage(error)}`
  }
  if (count === 0) return undefined
  return `${name} does not answer, and no other peer that answers keeps the content of ${counted(count, 'removed pin')}`
}
