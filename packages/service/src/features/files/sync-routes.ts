/** The REST routes under `/sync`, which replace a folder of a tree and receive only the blocks that differ. */

import { hash } from 'node:crypto'
import { ApiError, BadRequestError, type CidString, routes, syncLimits } from '@quorate/client/api'
import type { Call, DeniedPathsComponents, RouteServer } from '@quorate/http'
import { cidText, inlineBytes, parseCid } from '@quorate/ipfs/dag'
import { editInThread } from '@quorate/ipfs/edit'
import type { ClusterPeer, FilesApi } from '@quorate/ports'
import { LOST_TREE_ADVICE } from '@quorate/rules'
import { type FrameGroups, framesRoute, isWorkingOn } from '../../api/rest/frames.ts'
import { Difference } from '../../content/upload/difference.ts'
import { checkParts, keptOf, storePart } from '../../content/upload/parts.ts'
import { refuseDenied } from '../../pins/requests/refuse-denied.ts'
import { isWithin } from '../../state/trees/tree-paths.ts'
import { filesFor } from './files-for.ts'
import { namesBelow } from './folders.ts'
import { pathOfLock } from './lock-check.ts'
import { cleanPath } from './removed-files.ts'
import { encodePath } from './webdav/headers.ts'

type AnyCall<Query = unknown> = Call<unknown, Query, unknown>
type Target = { readonly path: string; readonly base: CidString | undefined }

export function syncRoutes(
  server: RouteServer,
  { peer, denyList }: DeniedPathsComponents & { readonly peer: ClusterPeer }
): void {
  const filesOf = (call: AnyCall): FilesApi => filesFor(peer, call)
  const replacing = new Set<string>()
  let clusterKey: string | undefined

  /** Returns an ID of the caller's tree. It is a hash, because owners may not read the IDs of the cluster. */
  async function treeIdOf({ sender, signal }: AnyCall): Promise<string | undefined> {
    if (clusterKey === undefined) {
      const { clusterId, founding } = await peer.mirrors.identity({ signal })
      // For 0.26.0: such a server may answer a client without a founding ID.
      if (founding === undefined) return undefined
      clusterKey = `${clusterId}/${founding.id}`
    }
    return hash('sha256', `${clusterKey}/${sender?.owner ?? ''}`)
  }

  /** Returns the current link at a path, and the path in its clean form. It reads only the folders above the path. */
  async function lookUp(call: AnyCall<{ readonly path: string }>) {
    const { signal } = call
    const path = cleanPath(call.query.path)
    const find = async (root: CidString) => {
      async function read(cid: CidString): Promise<Uint8Array> {
        // As for other edits, a denied snapshot does not block the whole tree.
        if (cid !== root) refuseDenied(denyList, cid)
        for await (const { bytes } of peer.blocks.read('walk', [parseCid(cid)], signal))
          if (bytes !== undefined) return Uint8Array.from(bytes)
        throw new ApiError(
          'ipfs-timeout',
          `no peer has sent the block ${cid} of a folder above ${call.query.path}. ${LOST_TREE_ADVICE}`
        )
      }
      using editor = editInThread(root, { read, signal }, call.sender?.owner ?? '')
      const link = await editor.linkAt(path)
      // Refuse a file in place of a parent folder now, and not only after the whole upload.
      if (link === undefined) await editor.apply([{ op: 'mkdir', path, parents: true }])
      return { path, link }
    }
    return await filesOf(call).lookInto(find, { signal })
  }

  /** @throws {ApiError} `file-changed` unless the path has the base that the request names */
  async function checkBase(call: AnyCall<Target>): ReturnType<typeof lookUp> {
    const found = await lookUp(call)
    const { base } = call.query
    if (found.link?.cid === (base && cidText(parseCid(base)))) return found
    throw new ApiError('file-changed', `${found.path} was changed meanwhile. Compare it again`)
  }

  const differenceOf = (
    frames: FrameGroups,
    { query: { base }, signal }: AnyCall<Target>,
    check: (parts: readonly CidString[]) => Promise<void>
  ) => new Difference({ frames, base, checkParts: check, blocks: peer.blocks, denyList, signal })

  server.object(routes.syncBase, async (call) => {
    const { body, sender, signal } = call
    const { parts = [] } = body ?? {}
    if (parts.length > syncLimits.parts)
      throw new BadRequestError(`this request may name ${syncLimits.parts} parts, not ${parts.length}`)
    const { path, link } = await lookUp(call)
    const lastSync = link && (await filesOf(call).lastSync(path, link.cid, { signal }))
    const owner = sender?.owner === undefined ? undefined : await peer.owners.get(sender.owner, { signal })
    using upload = parts.length === 0 ? undefined : await filesOf(call).upload({ signal })
    const keepMs = await filesOf(call).keepMs({ signal })
    const tree = await treeIdOf(call)
    const locks = await filesOf(call).locks({ op: 'list', paths: [encodePath(path)] }, { signal })
    const below = locks.map(pathOfLock).filter((one) => one !== path && isWithin(one, path))
    return {
      ...(tree !== undefined && { tree }),
      keepMs,
      ...(link && { cid: link.cid }),
      ...(lastSync && { lastSync }),
      ...(below.length > 0 && { locked: below.map((one) => namesBelow(path, one).join('/')) }),
      parts: upload === undefined ? [] : await keptOf(upload, parts),
      ...(owner?.quotaBytes ? { roomBytes: Math.max(0, owner.quotaBytes - owner.bytes) } : {})
    }
  })

  framesRoute(server, routes.syncOpen, async (frames, call) => {
    await checkBase(call)
    return await differenceOf(frames, call, async (parts) => {
      using upload = await filesOf(call).upload({ signal: call.signal })
      await checkParts(upload, parts)
    }).open()
  })

  framesRoute(server, routes.syncPart, async (frames, call) => {
    const { query, sender, signal } = call
    const { path } = query
    const found =
      sender?.owner === undefined || path === undefined ? undefined : await lookUp({ ...call, query: { path } })
    using upload = await filesOf(call).upload({ signal, isPart: true, replacedBytes: found?.link?.dagBytes ?? 0 })
    return await storePart(upload, { frames, blocks: peer.blocks, denyList, signal })
  })

  server.object(routes.syncStatus, async (call) => {
    const { request = '' } = call.query
    // A question about a request must be answered at once, also without a leader.
    const hasTree = request === '' && call.sender?.names === undefined
    const tree = hasTree
      ? await filesOf(call)
          .state({ signal: call.signal })
          .catch(() => undefined)
      : undefined
    return {
      isPublic: peer.trees.isPublic,
      isWorking: isWorkingOn(request),
      ...(tree && { isTreePrivate: !tree.isPublic })
    }
  })

  framesRoute(server, routes.sync, async (frames, call) => {
    const { query, signal } = call
    const files = filesOf(call)
    const { path, link } = await checkBase(call)
    // Only one request of an owner at a time may exceed the quota by that much. Otherwise there would be no bound.
    const owner = call.sender?.owner ?? ''
    const mayExceed = !replacing.has(owner)
    replacing.add(owner)
    using _turn = { [Symbol.dispose]: () => void (mayExceed && replacing.delete(owner)) }
    using upload = await files.upload({ signal, replacedBytes: mayExceed ? (link?.dagBytes ?? 0) : 0 })
    const difference = differenceOf(frames, call, (parts) => checkParts(upload, parts))
    await upload.put(difference.read())
    const { root: cid, parts } = difference
    if (inlineBytes(parseCid(cid)) !== undefined)
      throw new BadRequestError(
        `the CID for ${path} has inlined content, which could not be erased. Sync without inline`
      )
    // A run that changes nothing does not take the destination from the job that has stored it.
    const isRecorded = cid === link?.cid && (await files.lastSync(path, cid, { signal }))?.isUnchanged
    // The condition keeps the proof true: the blocks that were not sent are still in the tree.
    await upload.commit([{ op: 'put', path, cid, parents: true, overwrite: 'any', ifCid: link?.cid ?? '' }], parts, {
      path,
      cid,
      job: isRecorded ? undefined : query.job
    })
    // The upload is still open, so a holder can fetch the blocks that were sent because every copy had lost them.
    return { cid, problems: query.check ? await files.repair({ signal }) : [] }
  })
}
