/**
 * Implements `pin/add`, `pin/rm` and `pin/update`, which change the cluster's pinset, as they do in IPFS Cluster's
 * proxy. Each command checks all its arguments before it changes anything.
 */

import { fallbackOn } from '@quorate/base'
import { type CidString, defaultPinOptions, type Pin, PinNotFoundError, parseContentPath } from '@quorate/client/api'
import { nameOfSender, withWarning } from '@quorate/http'
import { type IpfsConnector, IpfsRequestError } from '@quorate/ipfs'
import { parseCid } from '@quorate/ipfs/dag'
import type { ClusterPeer } from '@quorate/ports'
import { refuseProtected, updatingPin } from '@quorate/rules'
import { type CommandParts, type Commands, command, FOR_PINNERS, type ProxyCall } from './commands.ts'
import { FAST_PROVIDE, flag, text } from './options.ts'
import { awaitCopies, awaitRoot, isDirect, withProgress } from './pin-waiting.ts'
import { absentBlock, blocksOf, ipfsPath, resolve } from './reading.ts'
import { walkMembers } from './walk-members.ts'

const PIN_ADD_OPTIONS = { 'recursive|r': flag(true), 'name|n': text(''), progress: flag(false), ...FAST_PROVIDE }
const PIN_RM_OPTIONS = { 'recursive|r': flag(true) }
const PIN_UPDATE_OPTIONS = { unpin: flag(true), ...FAST_PROVIDE }

/**
 * Throws unless the members already have every block of these DAGs. With `--offline`, a command must not make the
 * cluster fetch anything.
 */
export async function requireHeld(peer: ClusterPeer, cids: readonly CidString[], call: ProxyCall): Promise<void> {
  for await (const { cid, size } of walkMembers(peer, cids.map(parseCid), call, { readsAll: true }))
    if (size === undefined) throw absentBlock(cid)
}

export function pinCommands(parts: CommandParts): Commands {
  const { peer, connector, owned } = parts
  return {
    'pin/add': command({
      ...FOR_PINNERS,
      args: ['ipfs-path...'],
      readsStdin: true,
      options: PIN_ADD_OPTIONS,
      clusterOptions: /^type$/,
      async run(call) {
        const { options, signal } = call
        // `type=direct` is supported because IPFS Cluster's proxy supports it.
        const mode = options.recursive && call.query.get('type') !== 'direct' ? 'recursive' : 'direct'
        const cids = await cidsAt(connector, call)
        for (const cid of cids) call.guard?.check(parseCid(cid))
        if (call.isOffline && mode === 'recursive') await requireHeld(peer, cids, call)
        for (const cid of mode === 'direct' ? cids : []) {
          if ((await pinOf(peer, cid, signal))?.mode === 'recursive')
            throw new IpfsRequestError(`pin: ${cid} already pinned recursively`, 'bad-request')
          if (call.isOffline) await blocksOf(connector, call).read(parseCid(cid))
        }
        // An existing pin keeps its other options, except for an expiry: to Kubo's clients, every pin is permanent.
        const stated = ['mode', 'expireAtMs', ...(options.name === '' ? [] : (['name'] as const))] as const
        async function pinAll() {
          const asked = { ...defaultPinOptions, name: options.name, mode } as const
          const wereDirect = new Set<CidString>()
          const [pins, warnings]: [string[], string[]] = [[], []]
          // As in Kubo, nothing is pinned until all content is there, so a request that is given up leaves no pin.
          await using attempts = new AsyncDisposableStack()
          const attempted: CidString[] = []
          for (const cid of cids) {
            await awaitRoot(parts, cid, call)
            if (mode === 'recursive' && (await isDirect(peer, cid, call))) wereDirect.add(cid)
            if (attempts.use(await peer.pins.attempt?.(cid, asked, { signal })) !== undefined) attempted.push(cid)
          }
          for (const cid of attempted) {
            await awaitCopies(parts, cid, call, wereDirect.has(cid))
            wereDirect.delete(cid)
          }
          for (const cid of cids) {
            const warn = (message: string) => warnings.push(message)
            pins.push((await peer.pins.pinPath(`/ipfs/${cid}`, asked, { signal, stated, warn })).cid)
          }
          for (const cid of pins) await awaitCopies(parts, cid, call, wereDirect.has(cid))
          return { Pins: pins.map(call.cidText), ...(warnings.length > 0 && { Warning: warnings.join('. ') }) }
        }
        return options.progress ? withProgress(peer, mode === 'direct' ? [] : cids, pinAll, call) : await pinAll()
      }
    }),
    'pin/rm': command({
      ...FOR_PINNERS,
      args: ['ipfs-path...'],
      readsStdin: true,
      options: PIN_RM_OPTIONS,
      async run(call) {
        const { signal } = call
        const cids = await cidsAt(connector, call)
        const [doubtful, others]: [CidString[], CidString[]] = [[], []]
        for (const cid of new Set(cids)) {
          const pin = owned ? (await owned(cid, signal))?.pin : await pinOf(peer, cid, signal)
          // This message is Kubo's, and programs match on its text.
          if (pin === undefined) throw new IpfsRequestError('not pinned or pinned indirectly', 'not-found')
          if (pin.mode === 'recursive' && !call.options.recursive)
            throw new IpfsRequestError(`${cid} is pinned recursively`, 'bad-request')
          ;(pin.protected === true || !isWhole(pin) ? doubtful : others).push(cid)
        }
        // Try protected pins and shards first. The cluster refuses to remove them, so the command then fails before it
        // has removed anything else.
        for (const cid of [...doubtful, ...others])
          await peer.pins.unpinPath(`/ipfs/${cid}`, { signal, by: nameOfSender(call.request) })
        return { Pins: cids.map(call.cidText) }
      }
    }),
    'pin/update': command({
      ...FOR_PINNERS,
      args: ['from-path', 'to-path'],
      options: PIN_UPDATE_OPTIONS,
      async run(call) {
        const { signal } = call
        const [old, cid] = (await cidsAt(connector, call)) as [CidString, CidString]
        const by = nameOfSender(call.request)
        call.guard?.check(parseCid(cid))
        const wasDirect = await isDirect(peer, cid, call)
        const warning = await updatingPin(peer, old, { signal, by }, async (pin) => {
          if (pin?.mode !== 'recursive')
            throw new IpfsRequestError("'from' cid was not recursively pinned already", 'not-found')
          if (cid === old) return undefined
          if (call.options.unpin) refuseProtected(pin)
          if (call.isOffline) await requireHeld(peer, [cid], call)
          // The successor of a private pin is private too, so no stranger may be asked for it.
          if (pin.private !== true) await awaitRoot(parts, cid, call)
          const replaces = call.options.unpin ? old : undefined
          const options = { ...defaultPinOptions, pinUpdate: old }
          return (await withWarning((warn) => peer.pins.pin(cid, options, { signal, replaces, by, warn }))).warning
        })
        await awaitCopies(parts, cid, call, wasDirect)
        return { Pins: [old, cid].map(call.cidText), ...(warning !== undefined && { Warning: warning }) }
      }
    })
  }
}

/**
 * Whether a pin is an ordinary pin or the root of sharded content. The shards themselves are internal to the cluster,
 * and are not shown to Kubo's clients.
 */
export const isWhole = ({ type }: Pin): boolean => type === 'pin' || type === 'meta-pin'

/** Resolves each argument, which is a CID or a path, to a CID. */
export async function cidsAt(connector: IpfsConnector, call: ProxyCall): Promise<CidString[]> {
  const cids: CidString[] = []
  for (const path of call.args.map(ipfsPath)) {
    const { namespace, root, segments } = parseContentPath(path)
    const isName = namespace === 'ipns'
    if (!isName && segments.length === 0) cids.push(root)
    // Resolve the path here instead of in Kubo. Kubo's `resolve` would convert a CIDv0 result to the CID version of
    // the path's root, and that CID would be a different pin.
    else if (call.isOffline || (connector.kubo !== undefined && !isName))
      cids.push(String(await resolve(connector, call, path)))
    else cids.push(await connector.resolve(path, { signal: call.signal }))
  }
  return cids
}

export async function pinOf(peer: ClusterPeer, cid: CidString, signal: AbortSignal): Promise<Pin | undefined> {
  const found = await peer.pins.allocation(cid, 'default', { signal }).catch(fallbackOn(PinNotFoundError))
  return found?.pin
}
