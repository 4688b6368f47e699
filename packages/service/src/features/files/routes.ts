/** The REST routes under `/files`, which read and change the tree of the operators or of the calling owner. */

import { posix } from 'node:path'
import { errorMessage } from '@quorate/base'
import {
  type AddedOutput,
  ApiError,
  BadRequestError,
  blockFramesType,
  type FileCondition,
  formatContentPath,
  type ObjectAnswer,
  parseContentPath,
  type Route,
  routes,
  type TreeVersion
} from '@quorate/client/api'
import {
  type Call,
  codeOf,
  confirmAdmitted,
  type DeniedPathsComponents,
  peerFor,
  type RouteServer,
  readUpload,
  refuseWithTargets,
  withRootWarning
} from '@quorate/http'
import type { AddEntry, TreeEdit } from '@quorate/ipfs'
import type { ClusterPeer, FilesApi } from '@quorate/ports'
import type { FastifyReply } from 'fastify'
import { readsOf, sendContent } from '../../api/rest/content-download.ts'
import { fileStatOf, listingOf } from '../../api/rest/content-listing.ts'
import type { ContentReader, OpenContent, ReadRequest } from '../../api/rest/content-reader.ts'
import { uploadRoute, withEnoughCopies } from '../../api/rest/routes/add.ts'
import { isForm, plainBody } from '../../api/rest/routes/upload-urls.ts'
import { filesFor } from './files-for.ts'
import { NameSearch } from './name-search.ts'
import { cleanPath, isSoft } from './removed-files.ts'
import { syncRoutes } from './sync-routes.ts'
import { webdavRoutes } from './webdav/routes.ts'

const withGivesWay = <T extends { readonly untilMs?: number | undefined }>(row: T): T =>
  isSoft(row.untilMs ?? 0) ? { ...row, givesWay: true } : row

/** The default history exists without any setting, so a user may believe that the removed files are gone. */
async function refuseToPublishHistory(files: FilesApi, owner: string, signal: AbortSignal): Promise<void> {
  if ((await files.state({ signal })).isPublic) return
  for await (const { path, untilMs } of files.removed('/', { signal }))
    if (isSoft(untilMs))
      throw new BadRequestError(
        `the tree stays private, because removed files such as ${JSON.stringify(path)} would become public too. Delete them with \`files purge /${owner && ` --owner ${owner}`}\`, or publish them with --with-removed`
      )
}

type AnyCall<Query = unknown> = Call<unknown, Query, unknown>

export function fileRoutes(
  server: RouteServer,
  parts: DeniedPathsComponents & { readonly peer: ClusterPeer },
  reader: ContentReader
): void {
  const filesOf = (call: AnyCall): FilesApi => filesFor(parts.peer, call)
  syncRoutes(server, parts)
  webdavRoutes(server, parts.peer, reader)

  async function open(
    call: AnyCall<{ readonly path: string }>,
    { raw: response }: FastifyReply,
    reads: ReadRequest['reads'] = 'entry'
  ): Promise<OpenContent> {
    const { query, sender, signal } = call
    const path = await filesOf(call).resolve(query.path, { signal })
    try {
      return await reader.open({ path, owner: sender?.owner, isStored: true, reads, response, signal })
    } catch (cause) {
      if (codeOf(cause) !== 'content-not-found') throw cause
      throw new ApiError('content-not-found', `${query.path} does not exist in the tree`, { cause })
    }
  }
  server.object(routes.filesStatus, (call) => filesOf(call).state({ signal: call.signal }))
  server.object(routes.filesStat, async (call, _request, reply) => await fileStatOf(await open(call, reply)))
  server.object(routes.filesList, async (call, _request, reply) => await listingOf(await open(call, reply), call.query))
  server.stream(routes.filesFind, async function* (call, _request, reply) {
    yield* new NameSearch(await open(call, reply), { ...call.query, path: cleanPath(call.query.path) })
  })
  server.raw(routes.filesRead, async (call, _request, reply) => {
    const { format } = call.query
    const content = await open(call, reply, readsOf(format))
    await sendContent(reply, content, { format, headers: { 'Cache-Control': 'no-cache' } })
  })

  server.app.addHook('onRequest', ({ routeOptions, raw }, _reply, done) => {
    // With this content type, Fastify passes the body on as a stream instead of reading it into memory.
    if (routeOptions.url === routes.filesWrite.path && !isForm(raw)) raw.headers['content-type'] = blockFramesType
    done()
  })
  server.object(routes.filesWrite, async (call, { raw }) => {
    const { query, sender, signal } = call
    const entries = isForm(raw)
      ? readUpload(raw, signal)
      : plainBody(raw, '', signal, () => confirmAdmitted(sender, signal))
    const { touch, ...options } = asEdit(query)
    const after: TreeEdit[] = touch ? [{ op: 'touch', path: options.path }] : []
    return await filesOf(call).write(onlyFile(entries), options, { signal, after })
  })
  uploadRoute(server, routes.filesAdd, async function* (entries, call) {
    const { path, parents, overwrite, ifCid, ...options } = asEdit(call.query)
    const isFolder = path.endsWith('/')
    const editsFor: Parameters<FilesApi['add']>[2] = (top) => {
      if (top.length === 0) throw new BadRequestError('the upload has no file')
      if (top.length > 1 && !isFolder)
        throw new BadRequestError(`${top.length} entries cannot all be put at ${path}. End a folder with a slash`)
      return top.map(({ name, cid }) => ({
        op: 'put',
        path: isFolder ? path + name : path,
        cid,
        parents,
        overwrite,
        ifCid
      }))
    }
    const { signal } = call
    // Each item waits for the next one, because the last item also gets the new root.
    let last: AddedOutput | undefined
    for await (const output of withRootWarning((warn) =>
      withEnoughCopies(
        filesOf(call).add(entries, options, editsFor, { signal, warn, replaces: overwrite && path }),
        options
      )
    )) {
      if (last !== undefined) yield last
      last = output
    }
    if (last !== undefined) yield { ...last, tree: await versionAfter(call) }
  })

  /** Registers a route that makes one edit. */
  const editRoute = <Query>(
    route: Route<Record<never, never>, Query, undefined, ObjectAnswer<TreeVersion>>,
    editOf: (query: Query) => TreeEdit
  ): void =>
    server.object(route, async (call) => await filesOf(call).edit([editOf(call.query)], { signal: call.signal }))
  editRoute(routes.filesMkdir, (query) => ({ op: 'mkdir', ...asEdit(query) }))
  editRoute(routes.filesRemove, (query) => ({ op: 'rm', ...asEdit(query) }))
  editRoute(routes.filesChmod, (query) => ({ op: 'chmod', ...asEdit(query) }))
  editRoute(routes.filesTouch, ({ mtime: seconds, mtimeNsecs: nanoseconds, ...query }) => {
    if (seconds === undefined && nanoseconds !== undefined) throw new BadRequestError('mtime-nsecs needs mtime')
    const mtime = seconds === undefined ? undefined : { seconds, nanoseconds: nanoseconds ?? 0 }
    return { op: 'touch', mtime, ...asEdit(query) }
  })
  server.object(routes.filesMove, async (call) => {
    const { from, to, noClobber, ifCid } = asEdit(call.query)
    // This edit removes nothing. It only makes the change fail if the destination exists.
    const guard: TreeEdit[] = noClobber ? [{ op: 'rm', path: destinationOf(from, to), force: true, ifCid: '' }] : []
    return await filesOf(call).edit([...guard, { op: 'mv', from, path: to, ifCid }], { signal: call.signal })
  })
  server.object(routes.filesCopy, async (call) => {
    const { signal } = call
    const { from, to, ...options } = asEdit(call.query)
    const path = destinationOf(from, to)
    if (!/^\/ip[fn]s\//.test(from)) return await filesOf(call).edit([{ op: 'cp', from, path, ...options }], { signal })
    const source = parseSource(from)
    await refuseWithTargets(parts, source, { signal })
    return await filesOf(call).copy(source, (cid) => [{ op: 'put', path, cid, ...options }], { signal })
  })

  server.object(routes.filesCopies, async (call) => {
    const { min, max } = call.query
    if (min === undefined || max === undefined)
      throw new BadRequestError('the parameters replication-min and replication-max are both required')
    const copies = { replicationFactorMin: min, replicationFactorMax: max }
    return await filesOf(call).setCopies(copies, { signal: call.signal })
  })
  server.object(routes.filesRepair, async (call) => ({
    problems: await filesOf(call).repair({ ...call.query, signal: call.signal })
  }))

  server.stream(routes.filesLost, ({ sender, signal }) => peerFor(parts.peer, sender).trees.lost({ signal }))
  server.object(routes.filesRollback, async ({ query: { owner = '', ...options }, signal }) => {
    if (owner !== '') await parts.peer.owners.get(owner, { signal })
    return await parts.peer.trees.rollBack(owner, { ...options, signal })
  })

  server.object(routes.filesKeep, async ({ query: { owner = '', period }, signal }) => {
    if (owner !== '') await parts.peer.owners.get(owner, { signal })
    return await parts.peer.trees.setRetention(owner, period === 'default' ? undefined : period, { signal })
  })
  server.object(routes.filesPublic, async ({ query: { owner = '', isPublic, withRemoved }, signal }) => {
    if (owner !== '') await parts.peer.owners.get(owner, { signal })
    if (isPublic && !withRemoved)
      await refuseToPublishHistory(owner === '' ? parts.peer.files : parts.peer.ofOwner(owner).files, owner, signal)
    return await parts.peer.trees.setPublic(owner, isPublic, { signal })
  })
  server.object(routes.filesPublished, ({ signal }) => parts.peer.trees.published({ signal }))
  server.object(routes.filesSynced, async (call) => {
    const synced = await filesOf(call).syncedAt(call.query.path, call.query.atMs, { signal: call.signal })
    reader.noteTree(synced.path, call.sender?.owner)
    return synced
  })
  server.stream(routes.filesRemoved, async function* (call) {
    const { path, search } = call.query
    for await (const row of filesOf(call).removed(path, { search, signal: call.signal })) yield withGivesWay(row)
  })
  server.stream(routes.filesVersions, async function* (call) {
    yield* (await filesOf(call).versions(call.query.path, { signal: call.signal })).map(withGivesWay)
  })
  server.object(routes.filesRestore, async (call) => {
    const { path, force, ...options } = call.query
    const restored = await filesOf(call).restore(path, { ...options, overwrite: force }, { signal: call.signal })
    return { ...(await versionAfter(call)), ...restored }
  })
  server.object(routes.filesPurge, async (call) => {
    const purged = await filesOf(call).purge(call.query.path, { signal: call.signal })
    return { ...(await versionAfter(call)), ...purged }
  })

  /** Reads the version after a change. If that fails, the error must not suggest that the change has failed. */
  async function versionAfter(call: AnyCall): Promise<TreeVersion> {
    try {
      return await filesOf(call).version({ signal: call.signal })
    } catch (cause) {
      const message = `the change was made, but the new root could not be read: ${errorMessage(cause)}`
      throw new ApiError('consensus-unavailable', message, { cause })
    }
  }
}

/** Converts the condition `none`. An edit expresses it as an empty string, which a query cannot tell from no value. */
const asEdit = <Query extends FileCondition>(query: Query): Query =>
  query.ifCid === 'none' ? { ...query, ifCid: '' } : query

/** A destination that ends with a slash is a folder, in which the source keeps its name. */
const destinationOf = (from: string, to: string): string =>
  to.endsWith('/') ? to + posix.basename(posix.normalize(from)) : to

function parseSource(text: string): string {
  try {
    return formatContentPath(parseContentPath(text))
  } catch (cause) {
    const advice = `For a folder of the tree with this name, write /${text.slice(0, 6)}…`
    throw new BadRequestError(`parameter from invalid: ${errorMessage(cause)}. ${advice}`, { cause })
  }
}

/** Yields the content of the only file of an upload. It ends only after the whole body has been accepted. */
async function* onlyFile(entries: AsyncIterable<AddEntry>): AsyncGenerator<Uint8Array> {
  let count = 0
  for await (const { type, content } of entries) {
    if (++count > 1 || type !== 'file') throw new BadRequestError('the form must have one file, and nothing else')
    yield* content
  }
  if (count === 0) throw new BadRequestError('the form has no file')
}
