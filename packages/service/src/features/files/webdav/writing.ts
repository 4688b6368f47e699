/** The methods PUT, DELETE, MKCOL, COPY and MOVE. Each is one change of the tree. */

import { errorMessage } from '@quorate/base'
import { ApiError, BadRequestError, errorCodes } from '@quorate/client/api'
import { confirmAdmitted } from '@quorate/http'
import { type TreeEdit, TreeEditError, type TreeTime } from '@quorate/ipfs'
import { clusterClock } from '@quorate/rules'
import { plainBody } from '../../../api/rest/routes/upload-urls.ts'
import { isWithin } from '../folders.ts'
import { encodePath, parseSeconds, pathOfUrl, shown } from './headers.ts'
import { notAllowed } from './reading.ts'
import { type DavRequest, etagOf, guardsOf, refusal } from './request.ts'

/** For 0.26.0: its commits do not check locks. So if a body takes longer than this, they are checked at its end. */
const FRESH_LOCKS_MS = 100

export function timeNow(): TreeTime {
  const ms = Math.floor(clusterClock.now())
  return { seconds: Math.floor(ms / 1000), nanoseconds: (ms % 1000) * 1e6 }
}

/** Gives status 409 to a change whose paths another request has changed since they were looked up. */
function asConflict(cause: unknown): never {
  const conflicts = ['not-found', 'not-a-directory', 'is-a-directory', 'exists']
  if (!(cause instanceof TreeEditError && conflicts.includes(cause.code))) throw cause
  throw new ApiError('bad-request', errorMessage(cause), { status: 409, cause })
}

/** Ends the locks of what was removed. If that fails, they expire, and the change must not seem to have failed. */
const dropLocks = (request: DavRequest, path: string): Promise<unknown> =>
  request.tokens.length === 0
    ? Promise.resolve()
    : request.locks({ op: 'drop', path: encodePath(path) }).catch(() => undefined)

/** Refuses a file that is longer than the whole quota before its body is read, unless it replaces one as long. */
async function refuseOversized(request: DavRequest, replacedBytes: number): Promise<void> {
  const { sender, parts, signal } = request
  const length = Number(request.header('content-length') ?? request.header('x-expected-entity-length'))
  if (sender?.owner === undefined || !(length > replacedBytes)) return
  const { quotaBytes } = await parts.owners.get(sender.owner, { signal })
  if (quotaBytes === 0 || length <= quotaBytes) return
  const sizes = `has a quota of ${quotaBytes} bytes, and this file has ${length}`
  throw new ApiError('over-quota', `${errorCodes['over-quota'].message}: the owner ${sender.owner} ${sizes}`)
}

export async function put(request: DavRequest): Promise<void> {
  const { path, raw, files, sender, signal } = request
  for (const name of ['Content-Range', 'OC-Chunked'])
    if (request.header(name.toLowerCase()) !== undefined)
      throw new BadRequestError(`a PUT must contain the whole file, so it cannot have the header ${name}`)
  const encoding = request.header('content-encoding') ?? 'identity'
  if (encoding !== 'identity') throw refusal(415, `a PUT cannot have the Content-Encoding ${shown(encoding)}`)
  const askedTime = request.header('x-oc-mtime')
  const mtime = askedTime === undefined ? timeNow() : parseSeconds(askedTime, 'the header X-OC-Mtime')
  const found = await request.find()
  if (found?.type === 'directory') throw notAllowed(request, `${path} is a folder`)
  if (found?.type === 'symlink') throw refusal(409, `${path} is a symbolic link, which WebDAV cannot write to`)
  if (found === undefined) await request.requireParent()
  const targets = [{ path, isWhole: found === undefined }]
  const cids = await request.check(new Map([[path, found]]), targets)
  const checkedMs = performance.now()
  await refuseOversized(request, found?.size ?? 0)
  let length = 0

  async function* content(): AsyncGenerator<Uint8Array> {
    for await (const entry of plainBody(raw, '', signal, () => confirmAdmitted(sender, signal)))
      for await (const piece of entry.type === 'file' ? entry.content : []) {
        length += piece.length
        yield piece
      }
    // Finder sends its files without `Content-Length`, and some proxies then pass on an empty body.
    const expected = request.header('x-expected-entity-length') ?? String(length)
    if (Number(expected) !== length)
      throw new BadRequestError(`the body has ${length} bytes, but X-Expected-Entity-Length is ${shown(expected)}`)
    if (performance.now() - checkedMs > FRESH_LOCKS_MS) request.refuseLocked(await request.locksNear([path]), targets)
  }
  const options = { path, create: true, truncate: true, ifCid: cids.get(path) }
  const before = guardsOf(new Map([...cids].filter(([other]) => other !== path)))
  if (before.some((guard) => isWithin(path, guard.path)))
    throw new BadRequestError(`the header If of a PUT cannot depend on the ETag of a folder above ${path}`)
  const after: TreeEdit[] = [...before, { op: 'touch', path, mtime }]
  const version = await files.write(content(), options, { signal, after }).catch(asConflict)
  // The version may include a later write of somebody else, whose ETag this client must not get.
  const stored = await request.find(path, version).catch(() => undefined)
  const isOwn =
    stored?.size === length && stored.mtime === mtime.seconds && (stored.mtimeNsecs ?? 0) === mtime.nanoseconds
  request.answer(found === undefined ? 201 : 204, {
    ...(isOwn && { ETag: etagOf(stored) }),
    ...(askedTime !== undefined && { 'X-OC-Mtime': 'accepted' })
  })
}

export async function remove(request: DavRequest): Promise<void> {
  const { path, files, signal } = request
  if (path === '/') throw refusal(403, 'the root of a tree cannot be deleted')
  const found = await request.existing()
  if (found.type === 'directory') request.depth('infinity')
  const cids = await request.check(new Map([[path, found]]), [{ path, isWhole: true }])
  await files.edit([...guardsOf(cids), { op: 'rm', path, recursive: true }], { signal })
  await dropLocks(request, path)
  request.answer(204)
}

export async function makeFolder(request: DavRequest): Promise<void> {
  const { path, files, signal } = request
  for await (const _piece of request.raw.iterator({ destroyOnReturn: false }))
    throw refusal(415, 'a MKCOL cannot have a body')
  const exists = () => notAllowed(request, `${path} exists already`)
  if ((await request.find()) !== undefined) throw exists()
  const cids = await request.check(new Map([[path, undefined]]), [{ path, isWhole: true }])
  await files.edit([...guardsOf(cids), { op: 'mkdir', path }], { signal }).catch((error: unknown) => {
    if (error instanceof TreeEditError && error.code === 'exists') throw exists()
    asConflict(error)
  })
  request.answer(201)
}

export async function transfer(request: DavRequest): Promise<void> {
  const { path: from, files, signal } = request
  const isMove = request.raw.method === 'MOVE'
  const destination = request.header('destination')
  if (destination === undefined) throw new BadRequestError('the request needs the header Destination')
  const path = pathOfUrl(destination, request.prefix)
  const overwrite = request.header('overwrite')?.toUpperCase() ?? 'T'
  if (overwrite !== 'T' && overwrite !== 'F')
    throw new BadRequestError(`the header Overwrite must be T or F, not ${shown(overwrite)}`)
  if (isWithin(path, from) || isWithin(from, path))
    throw refusal(403, `${from} and ${path} are the same, or one of them is inside the other`)
  const source = await request.existing()
  if (!isMove && source.denial !== undefined) throw source.denial
  const isFolder = source.type === 'directory'
  const isShallow = isFolder && (isMove ? request.depth('infinity') : request.depth('0', 'infinity')) === '0'
  const old = await request.find(path)
  if (old === undefined) await request.requireParent(path)
  const targets = (isMove ? [path, from] : [path]).map((changed) => ({ path: changed, isWhole: true }))
  const known = new Map([
    [from, source],
    [path, old]
  ])
  const edits = guardsOf(await request.check(known, targets))
  edits.push({ op: 'rm', path, force: true, ifCid: overwrite === 'F' ? '' : undefined })
  edits.push(isShallow ? { op: 'mkdir', path } : { op: isMove ? 'mv' : 'cp', from, path })
  const askedTime = request.header('x-oc-mtime')
  if (askedTime !== undefined)
    edits.push({ op: 'touch', path, mtime: parseSeconds(askedTime, 'the header X-OC-Mtime') })
  await files.edit(edits, { signal }).catch(asConflict)
  // The destination keeps its own locks, so that a program can save a locked file by renaming a temporary one.
  if (isMove) await dropLocks(request, from)
  request.answer(old === undefined ? 201 : 204, askedTime === undefined ? {} : { 'X-OC-Mtime': 'accepted' })
}
