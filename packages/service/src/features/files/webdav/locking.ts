/** The methods LOCK and UNLOCK. The locks are in `state/trees/lock-table.ts`. */

import { randomUUID } from 'node:crypto'
import { escapeXml } from '@quorate/base/xml'
import { ApiError, BadRequestError } from '@quorate/client/api'
import { codeOf } from '@quorate/http'
import type { FileLock } from '@quorate/ports'
import { LOCK_LIMITS } from '../../../state/trees/lock-table.ts'
import { encodePath } from './headers.ts'
import { childOf, type DavRequest, refusal } from './request.ts'
import { timeNow } from './writing.ts'

/** The lifetime of a lock whose client names none. */
const USUAL_SECONDS = 600
/** Longer text is the token of no lock. */
const TOKEN_CHARACTERS = 64

const scopeOf = (isShared: boolean): string =>
  `<D:lockscope><D:${isShared ? 'shared' : 'exclusive'}/></D:lockscope><D:locktype><D:write/></D:locktype>`

export const SUPPORTED_LOCKS = [false, true].map((is) => `<D:lockentry>${scopeOf(is)}</D:lockentry>`).join('')

export const describeLock = (request: DavRequest, lock: FileLock): string =>
  `<D:activelock>${scopeOf(lock.isShared)}<D:depth>${lock.isDeep ? 'infinity' : 0}</D:depth>` +
  (lock.owner === '' ? '' : `<D:owner>${lock.owner}</D:owner>`) +
  `<D:timeout>Second-${lock.seconds}</D:timeout><D:locktoken><D:href>${escapeXml(lock.token)}</D:href></D:locktoken>` +
  `<D:lockroot><D:href>${escapeXml(request.href(lock.path))}</D:href></D:lockroot></D:activelock>`

function secondsOf(request: DavRequest): number {
  const [asked, number] = /infinite|second-(\d+)/i.exec(request.header('timeout') ?? '') ?? []
  return asked === undefined ? USUAL_SECONDS : Math.max(1, Math.min(Number(number ?? Infinity), LOCK_LIMITS.seconds))
}

const bodyFor = (request: DavRequest, lock: FileLock): string =>
  `<D:prop xmlns:D="DAV:"><D:lockdiscovery>${describeLock(request, lock)}</D:lockdiscovery></D:prop>`

export async function lock(request: DavRequest): Promise<void> {
  const { path, signal } = request
  const info = await request.body('lockinfo')
  if (info === undefined) return await renew(request)
  const [scope, type, named] = ['lockscope', 'locktype', 'owner'].map((name) => childOf(info, name))
  if (!(scope && type && childOf(type, 'write') && (childOf(scope, 'shared') ?? childOf(scope, 'exclusive'))))
    throw new BadRequestError('a lock must have the type write, and the scope exclusive or shared')
  const text = escapeXml(named?.text.trim() ?? '')
  const owner = named && childOf(named, 'href') ? `<D:href>${text}</D:href>` : text
  if (owner.length > LOCK_LIMITS.ownerCharacters)
    throw new ApiError('too-large', `the owner of a lock may have ${LOCK_LIMITS.ownerCharacters} characters`)
  const isDeep = request.depth('0', 'infinity') === 'infinity'
  const found = await request.find()
  if (found === undefined) await request.requireParent()
  await request.check(new Map([[path, found]]), found === undefined ? [{ path, isWhole: true }] : [])
  const asked = { token: `opaquelocktoken:${randomUUID()}`, path: encodePath(path), owner, isDeep }
  const isShared = childOf(scope, 'shared') !== undefined
  const [issuer, seconds] = [request.sender?.tokenId ?? '', secondsOf(request)]
  // The client learns the token only from a success, so the lock must end after any failure, also if it has left.
  const release = async (error: unknown): Promise<never> => {
    await request.files.locks({ op: 'release', token: asked.token, path: asked.path }).catch(() => undefined)
    throw error
  }
  // This call gets no signal, because a cancelled command could still be applied after the release.
  const [taken] = await request.files
    .locks({ op: 'take', lock: { ...asked, isShared, issuer, seconds } })
    .catch(release)
  if (taken === undefined) throw refusal(507, 'this tree has too many locks. Unlock some, or let them expire')
  if (taken.token !== asked.token) throw refusal(423, `${taken.path} is locked by another WebDAV client`)
  const files = request.files.withRights({ lockTokens: [...request.tokens, asked.token] })
  const after = [{ op: 'touch', path, mtime: timeNow() }] as const
  // The leader may have checked a change before this lock existed. Even an empty change waits until that one has
  // committed, so nobody else alters the entry after the client has its answer.
  const passing =
    found === undefined
      ? files.write(ReadableStream.from([]), { path, create: true, ifCid: '' }, { signal, after })
      : files.edit([], { signal })
  // `file-changed` means that somebody else has just created the file, which the lock then protects.
  await passing.catch((error: unknown) => (codeOf(error) === 'file-changed' ? undefined : release(error)))
  request.answer(found === undefined ? 201 : 200, { 'Lock-Token': `<${taken.token}>` }, bodyFor(request, taken))
}

async function renew(request: DavRequest): Promise<void> {
  const token = request.tokens[0]?.slice(0, TOKEN_CHARACTERS)
  if (token === undefined) throw new BadRequestError('a LOCK needs a body, or the token of a lock in the header If')
  const [renewed] = await request.locks({
    op: 'renew',
    token,
    path: encodePath(request.path),
    seconds: secondsOf(request)
  })
  if (renewed === undefined) throw new ApiError('file-changed', `${request.path} has no lock with this token`)
  request.answer(200, {}, bodyFor(request, renewed))
}

export async function unlock(request: DavRequest): Promise<void> {
  // Windows may leave out the angle brackets.
  const token = request.header('lock-token')?.replace(/^<|>$/g, '').slice(0, TOKEN_CHARACTERS)
  if (token === undefined) throw new BadRequestError('the request needs the header Lock-Token')
  const released = await request.locks({ op: 'release', token, path: encodePath(request.path) })
  if (released.length === 0) throw refusal(409, `${request.path} has no lock with this token`)
  request.answer(204)
}
