/** Heavy requests for each route and command that an owner or an upload URL may use. They are derived from the tables of the APIs, for `load.e2e.ts`. */

import { randomBytes } from 'node:crypto'
import { connect, type Socket } from 'node:net'
import { type Routes, routes } from '@quorate/client/api'
import { archive, randomBlock } from '../../../packages/ipfs/test/blocks.ts'
import { commandsOf } from '../../../packages/kubo-api/src/ipfs-proxy.ts'
import { pinningRoutes } from '../../../packages/service/src/api/pinning-service/pinning-api.ts'
import { inlineCid } from '../support/content.ts'
import { cases, ownerRoutes, type Target } from './view-cases.ts'

export interface Heavy {
  readonly method: string
  /** With the query. `UPLOAD` stands for the path of a new upload URL. */
  readonly path: string
  readonly type?: string
  readonly body?: Buffer
}

export interface Load {
  readonly name: string
  readonly api: 'rest' | 'proxy' | 'pinning'
  /** They are sent in turn, until there are as many as `count`. */
  readonly requests: readonly Heavy[]
  readonly count: number
}

export const UPLOAD = '/UPLOAD'
/** JSON writes each of these characters as six. */
export const metadata = { note: '\u0001'.repeat(64_000) }

const FORM = 'multipart/form-data; boundary=b'
type Part = readonly [path: string, content?: Uint8Array | undefined]

/** A part without content is a directory. */
export function form(parts: Iterable<Part>): Pick<Heavy, 'type'> & { readonly body: Buffer } {
  const pieces = [...parts].flatMap(([path, content]) => {
    const type = content === undefined ? 'application/x-directory' : 'application/octet-stream'
    const head = `--b\r\nContent-Disposition: form-data; name="file"; filename="${path}"\r\nContent-Type: ${type}\r\n\r\n`
    return [Buffer.from(head), content ?? Buffer.of(), Buffer.from('\r\n')]
  })
  return { type: FORM, body: Buffer.concat([...pieces, Buffer.from('--b--\r\n')]) }
}

const times = <T>(length: number, make: (at: number) => T): T[] => Array.from({ length }, (_, at) => make(at))

export const nestedFolders = (): Part[] => times(3800, (at) => [`top/${at}${'/a'.repeat(250)}`])
export const longNames = (count: number): Part[] => times(count, (at) => [`top/${at}${'n'.repeat(4000)}`, Buffer.of()])

function uploads(method: string, path: string): Heavy[] {
  const joint = path.includes('?') ? '&' : '?'
  const blocks = times(6000, () => randomBlock(4))
  const file = form([['file', randomBytes(3_000_000)]])
  return [
    { path, ...form(nestedFolders()) },
    { path, ...form(longNames(900)) },
    { path, ...file },
    {
      path: `${path}${joint}chunker=size-64&stream-channels=false&progress=true`,
      ...form([['file', randomBytes(400_000)]])
    },
    { path: `${path}${joint}format=car`, ...form([['car', archive([blocks[0]!.cid], blocks)]]) }
  ].map((request) => ({ method, ...request }))
}

function lines(path: string, cids: readonly string[]): Heavy[] {
  const bodies = [
    times(2000, (at) => ({ cid: cids[at % cids.length] })),
    times(2000, (at) => ({ cid: inlineCid(50_000 + at), pin_update: cids[0] })),
    times(4, (at) => ({ cid: inlineCid(60_000 + at), metadata }))
  ]
  return bodies.map((items) => {
    const body = Buffer.from(items.map((item) => `${JSON.stringify(item)}\n`).join(''))
    return { method: 'POST', path, type: 'application/x-ndjson', body }
  })
}

/** The commands of the proxy that an owner may use. */
export function ownerCommands() {
  const parts = { peer: { version: '1' }, connector: {}, names: {}, ownNames: {}, hasKubo: false }
  const { commands } = commandsOf(parts as never, '', undefined as never)
  return Object.entries(commands as Record<string, { ownerRole?: string; file?: string }>).filter(
    ([, { ownerRole }]) => ownerRole !== undefined
  )
}

/** @param cids - pins of the owner with the most metadata that a pin may have. Requests that remove pins come last */
export function loadsFor(target: Target, cids: readonly string[]): Load[] {
  const rest = ownerRoutes.map(({ name, method }): Load => {
    const given = cases[name]!(target, UPLOAD).map((one) => (typeof one === 'string' ? { path: one } : one))
    const paths = given.map(({ path }) => path)
    const { body } = routes[name as keyof Routes]
    if (name === 'filesWrite' || name === 'filesAdd')
      return { name, api: 'rest', count: 15, requests: uploads(method, `${paths[0]!.split('&cid-')[0]}&overwrite=any`) }
    if (body === 'multipart' || name === 'upload')
      return { name, api: 'rest', count: 30, requests: uploads(method, paths[0]!.split('?')[0]!) }
    if (body === 'ndjson') return { name, api: 'rest', count: 30, requests: lines(paths[0]!, cids) }
    const most = [`cids=${cids.slice(0, 200).join()}`, 'limit=1000'].map(
      (query) => `${paths[0]!.split('?')[0]}?${query}`
    )
    const json =
      given[0]!.body === undefined ? {} : { type: 'application/json', body: Buffer.from(`${given[0]!.body}`) }
    const requests = [...paths, ...most].map((path) => ({ method, path, ...json }))
    return { name, api: 'rest', count: method === 'GET' ? 100 : 20, requests }
  })

  const proxy = ownerCommands().map(([name, { file }]): Load => {
    const path = `/api/v0/${name}`
    if (file !== undefined) return { name, api: 'proxy', count: 15, requests: uploads('POST', path) }
    const queries = ['', `?arg=${target.cid}`, `?arg=${cids.slice(0, 200).join('&arg=')}`]
    const requests = queries.map((query) => ({ method: 'POST', path: path + query }))
    return { name, api: 'proxy', count: name === 'pin/ls' ? 100 : 12, requests }
  })

  const pin = { cid: target.cid, meta: { note: 'n'.repeat(60_000) } }
  const pinning = Object.entries(pinningRoutes)
    .filter(([, { ownerRole }]) => ownerRole !== undefined)
    .map(([name, { method, url }]): Load => {
      const path = `${url.replace(':requestid', target.cid)}?limit=1000`
      const json = method === 'POST' && { type: 'application/json', body: Buffer.from(JSON.stringify(pin)) }
      return { name, api: 'pinning', count: method === 'GET' ? 100 : 20, requests: [{ method, path, ...json }] }
    })
  const removes = ({ name, requests }: Load): number => Number(requests[0]!.method === 'DELETE' || name.endsWith('/rm'))
  return [...rest, ...proxy, ...pinning].sort((a, b) => removes(a) - removes(b))
}

/** Sends a request, and reads only the beginning of its answer. The caller must destroy the socket. @returns `status` is 0 if there is no answer */
export function sendUnread(
  port: number,
  token: string,
  { method, path, type, body }: Heavy
): { readonly socket: Socket; readonly status: Promise<number> } {
  const socket = connect(port, '127.0.0.1')
  const headers = [`Host: 127.0.0.1:${port}`, `Authorization: Bearer ${token}`, `Content-Length: ${body?.length ?? 0}`]
  socket.write(
    `${method} ${path} HTTP/1.1\r\n${[...headers, ...(type ? [`Content-Type: ${type}`] : [])].join('\r\n')}\r\n\r\n`
  )
  if (body !== undefined) socket.write(body)
  const status = new Promise<number>((resolve) => {
    socket.on('error', () => resolve(0)).on('close', () => resolve(0))
    socket.once('data', (head) => {
      socket.pause()
      resolve(Number(head.toString('latin1', 9, 12)))
    })
  })
  return { socket, status }
}
