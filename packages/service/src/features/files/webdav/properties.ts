/** The methods PROPFIND and PROPPATCH. All properties follow from the tree, and only the time can be set. */

import { STATUS_CODES } from 'node:http'
import { escapeName } from '@quorate/base/byte-names'
import { escapeXml, type Xml } from '@quorate/base/xml'
import { ApiError, BadRequestError, type ContentEntry, type ErrorCode } from '@quorate/client/api'
import { answerBytes, headersOf } from '@quorate/http'
import type { TreeTime } from '@quorate/ipfs'
import type { FileLock } from '@quorate/ports'
import { listingOf } from '../../../api/rest/content-listing.ts'
import type { OpenContent } from '../../../api/rest/content-reader.ts'
import { covers } from '../../../state/trees/lock-table.ts'
import { encodePath, LAST_SECOND, parseSeconds, shown } from './headers.ts'
import { describeLock, SUPPORTED_LOCKS } from './locking.ts'
import { typeOf } from './reading.ts'
import { childOf, type DavRequest, dateOf, etagOf, guardsOf, XML_HEAD, XML_TYPE } from './request.ts'

const OWN = 'urn:quorate:'
const MICROSOFT = 'urn:schemas-microsoft-com:'
const START = `<D:multistatus xmlns:D="DAV:" xmlns:Q="${OWN}">`
const END = '</D:multistatus>\n'
/** The names that a request asks for are repeated for each entry of a folder. */
const MAX_NAMES_CHARACTERS = 8192
const PAGE_ENTRIES = 1000
const WRITE_CHARACTERS = 64 * 1024

type Name = Pick<Xml, 'namespace' | 'name'>

interface Subject {
  readonly entry: ContentEntry
  readonly isFolder: boolean
  /** The description of its locks. */
  readonly locks: () => string
  readonly space: { readonly used?: number | undefined; readonly available?: number | undefined }
}

/** Returns the content of a property as XML, or undefined if the entry does not have it. */
type Value = (subject: Subject) => string | number | undefined

/** The properties that a request for all of them gets. */
const USUAL = new Map<string, Value>([
  ['D:resourcetype', ({ isFolder }) => (isFolder ? '<D:collection/>' : '')],
  ['D:displayname', ({ entry }) => escapeXml(entry.name)],
  ['D:getcontentlength', ({ entry, isFolder }) => (isFolder ? undefined : entry.size)],
  ['D:getcontenttype', ({ entry, isFolder }) => (isFolder ? undefined : typeOf(entry.name))],
  ['D:getlastmodified', ({ entry }) => dateOf(entry)],
  ['D:getetag', ({ entry }) => (entry.cid ? etagOf(entry) : undefined)],
  ['D:supportedlock', () => SUPPORTED_LOCKS],
  ['D:lockdiscovery', ({ locks }) => locks()],
  ['Q:cid', ({ entry }) => entry.cid || undefined]
])
const ALL = new Map<string, Value>([
  ...USUAL,
  ['D:quota-used-bytes', ({ isFolder, space }) => (isFolder ? space.used : undefined)],
  ['D:quota-available-bytes', ({ isFolder, space }) => (isFolder ? space.available : undefined)]
])

/** Returns the name of a property as it stands in its opening tag. */
const tagOf = ({ namespace, name }: Name): string =>
  namespace === 'DAV:' ? `D:${name}` : namespace === OWN ? `Q:${name}` : `${name} xmlns="${escapeXml(namespace)}"`

const statOf = (properties: string, status: number): string =>
  properties === ''
    ? ''
    : `<D:propstat><D:prop>${properties}</D:prop><D:status>HTTP/1.1 ${status} ${STATUS_CODES[status]}</D:status></D:propstat>`

const responseOf = (href: string, stats: string): string =>
  `<D:response><D:href>${escapeXml(href)}</D:href>${stats || '<D:status>HTTP/1.1 200 OK</D:status>'}</D:response>\n`

function limited(tags: readonly string[]): readonly string[] {
  if (tags.join('').length <= MAX_NAMES_CHARACTERS) return tags
  throw new ApiError('too-large', `the names of the properties may have ${MAX_NAMES_CHARACTERS} characters together`)
}

export async function findProperties(request: DavRequest): Promise<void> {
  const { path, parts, signal } = request
  const depth = request.depth('0', '1', 'infinity')
  const body = await request.body('propfind')
  const [some, all, names, extra] = ['prop', 'allprop', 'propname', 'include'].map(
    (name) => body && childOf(body, name)
  )
  if (body !== undefined && [some, all, names].filter(Boolean).length !== 1)
    throw new BadRequestError('a propfind needs one of the elements prop, allprop and propname')
  const named = limited((some ?? extra)?.children.map(tagOf) ?? [])
  const tags = [...new Set([...(some ? [] : (names ? ALL : USUAL).keys()), ...named])]
  const required = new Set(named)
  const found = await request.existing()
  await request.check(new Map([[path, found]]))
  const isFolder = found.type === 'directory'
  if (isFolder && depth === 'infinity')
    return request.answer(403, {}, '<D:error xmlns:D="DAV:"><D:propfind-finite-depth/></D:error>')
  const locks: readonly FileLock[] = tags.includes('D:lockdiscovery') ? await request.locksNear([path]) : []
  const space = isFolder && tags.some((tag) => tag.startsWith('D:quota-')) ? await spaceOf(request) : {}

  function describe(entry: ContentEntry, encoded: string): string {
    const own = () => locks.flatMap((lock) => (covers(lock, encoded) ? describeLock(request, lock) : [])).join('')
    const subject = { entry, isFolder: entry.type === 'directory', locks: own, space }
    let [present, missing] = ['', '']
    for (const tag of tags) {
      const value = ALL.get(tag)?.(subject)
      if (value !== undefined) present += names || value === '' ? `<${tag}/>` : `<${tag}>${value}</${tag}>`
      else if (required.has(tag)) missing += `<${tag}/>`
    }
    return responseOf(request.href(encoded, subject.isFolder), statOf(present, 200) + statOf(missing, 404))
  }
  async function* pieces(): AsyncGenerator<Uint8Array> {
    const encoded = encodePath(path)
    const start = path === '/' ? '/' : `${encoded}/`
    let text = XML_HEAD + START + describe(found, encoded)
    for await (const page of isFolder && depth === '1' ? pagesOf(found.content!) : [])
      for (const entry of page) {
        text += describe(entry, start + escapeName(entry.name))
        if (text.length < WRITE_CHARACTERS) continue
        yield Buffer.from(text)
        text = ''
      }
    yield Buffer.from(text + END)
  }
  const { reply } = parts
  const begin = () => reply.raw.writeHead(207, { ...headersOf(reply), ...XML_TYPE })
  await answerBytes(reply.raw, begin, pieces(), found.content?.signal ?? signal)
}

/** Yields the entries of a folder. It fails if one cannot be read, because a client would take that one for deleted. */
async function* pagesOf(content: OpenContent): AsyncGenerator<readonly ContentEntry[]> {
  const { allowance } = content
  let heldBytes = 0
  const hold = (bytes: number): void => {
    heldBytes += bytes
    allowance.hold(bytes)
  }
  const counted = { ...content, allowance: { isShort: false, hold, turn: allowance.turn.bind(allowance) } }
  let after: string | undefined
  do {
    const { entries, next } = await listingOf(counted, { path: '', after, limit: PAGE_ENTRIES })
    const unread = entries.find(({ errorCode }) => errorCode !== undefined && errorCode !== 'content-denied')
    if (unread) throw new ApiError(unread.errorCode as ErrorCode, `cannot read ${shown(unread.name)}: ${unread.error}`)
    // WebDAV has no symbolic links. No URL can have the other names, and a client might follow one out of the folder.
    yield entries.filter(({ name, type }) => type !== 'symlink' && !/^\.{0,2}$|[/\0]/.test(name))
    hold(-heldBytes)
    after = next
  } while (after !== undefined)
}

async function spaceOf({ sender, parts, files, signal }: DavRequest): Promise<Subject['space']> {
  if (sender?.owner === undefined) {
    // As for an owner, the default history is not used space.
    const { bytes, removedBytes = 0, givesWay } = await files.state({ signal })
    return { used: bytes && bytes - (givesWay ? removedBytes : 0) }
  }
  const { bytes, quotaBytes } = await parts.owners.get(sender.owner, { signal })
  return { used: bytes, available: quotaBytes === 0 ? undefined : Math.max(0, quotaBytes - bytes) }
}

/** rclone sets the first, and Windows the last. */
const TIMES = ['DAV:lastmodified', 'DAV:getlastmodified', `${MICROSOFT}Win32LastModifiedTime`]
/** Windows sends these with each file's time. They are not stored, but refusing them would refuse the time too. */
const WITH_TIME = ['Win32CreationTime', 'Win32LastAccessTime', 'Win32FileAttributes'].map((name) => MICROSOFT + name)

export async function patchProperties(request: DavRequest): Promise<void> {
  const { path, files, signal } = request
  const steps = (await request.body('propertyupdate'))?.children.filter(({ namespace }) => namespace === 'DAV:') ?? []
  const changes = steps.flatMap((step) =>
    (childOf(step, 'prop')?.children ?? []).map((property) => ({ property, isSet: step.name === 'set' }))
  )
  if (changes.length === 0) throw new BadRequestError('a PROPPATCH needs a property to set or remove')
  limited(changes.map(({ property }) => tagOf(property)))
  const found = await request.existing()
  const cids = await request.check(new Map([[path, found]]), [{ path, isWhole: false }])
  let mtime: TreeTime | undefined
  const statuses = changes.map(({ property, isSet }) => {
    const name = property.namespace + property.name
    if (!isSet) return ALL.has(tagOf(property)) || TIMES.includes(name) ? 403 : 200
    if (!TIMES.includes(name)) return WITH_TIME.includes(name) ? 200 : 403
    mtime = timeOf(property.text)
    return mtime === undefined ? 409 : 200
  })
  const isAccepted = statuses.every((status) => status === 200)
  if (isAccepted && mtime !== undefined) await files.edit([...guardsOf(cids), { op: 'touch', path, mtime }], { signal })
  const stats = changes.map(({ property }, at) =>
    statOf(`<${tagOf(property)}/>`, isAccepted || statuses[at] !== 200 ? statuses[at]! : 424)
  )
  const href = request.href(encodePath(path), found.type === 'directory')
  request.answer(207, {}, START + responseOf(href, stats.join('')) + END)
}

/** Parses a date, or seconds since 1970. */
function timeOf(text: string): TreeTime | undefined {
  if (/^\s*-?\d{1,11}(?:\.\d+)?\s*$/.test(text)) return parseSeconds(text, 'a time')
  const seconds = Math.floor(Date.parse(text) / 1000)
  return Math.abs(seconds) <= LAST_SECOND ? { seconds, nanoseconds: 0 } : undefined
}
