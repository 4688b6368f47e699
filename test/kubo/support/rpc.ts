/** Sends a command to an RPC API of Kubo's kind, and reduces the answer to what a client can rely on. */

import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { gunzipSync, inflateSync } from 'node:zlib'

export interface Part {
  readonly path: string
  readonly type?: 'application/x-directory' | 'application/symlink'
  readonly content?: string | Uint8Array
  /** Mode and time, as a query. */
  readonly stat?: string
}

export interface Call {
  readonly command: string
  readonly args?: readonly string[]
  readonly options?: Readonly<Record<string, string>>
  readonly parts?: readonly Part[]
  /** For a request without parts. */
  readonly contentType?: string
  readonly token?: string
}

export interface Answer {
  /** The message of a status other than 200, or of a stream that ends with an error. */
  readonly error?: string
  readonly body: Buffer
}

export type Json = Record<string, unknown>

export function urlOf({ command, args = [], options = {} }: Call): string {
  return `/api/v0/${command}?${new URLSearchParams([...args.map((arg): [string, string] => ['arg', arg]), ...Object.entries(options)])}`
}

const BOUNDARY = 'a-boundary-that-no-content-has'

function multipart(parts: readonly Part[]): Buffer {
  const pieces = parts.flatMap(({ path, type = 'application/octet-stream', content = '', stat }) => [
    `--${BOUNDARY}\r\nContent-Disposition: form-data; name="file${stat === undefined ? '' : `?${stat}`}"; `,
    `filename="${encodeURIComponent(path)}"\r\nContent-Type: ${type}\r\n\r\n`,
    content,
    '\r\n'
  ])
  return Buffer.concat([...pieces, `--${BOUNDARY}--\r\n`].map((piece) => Buffer.from(piece)))
}

export async function send(port: number, call: Call): Promise<Answer> {
  const type = call.parts === undefined ? call.contentType : `multipart/form-data; boundary=${BOUNDARY}`
  const sent = request({
    host: '127.0.0.1',
    port,
    method: 'POST',
    path: urlOf(call),
    headers: {
      ...(type !== undefined && { 'content-type': type }),
      ...(call.token && { authorization: `Bearer ${call.token}` })
    },
    agent: false,
    signal: AbortSignal.timeout(30_000)
  })
  // A server may answer, and close the connection, before it has read the body.
  sent.on('error', () => undefined).end(call.parts === undefined ? undefined : multipart(call.parts))
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  const body = await buffer(response)
  if (response.statusCode === 200) {
    const error = response.trailers['x-stream-error']
    return error === undefined || error === '' ? { body } : { body, error }
  }
  const isJson = response.headers['content-type']?.includes('json') === true
  return { body, error: isJson ? String(linesOf(body)[0]?.Message) : body.toString() }
}

export const linesOf = (body: Buffer): Json[] =>
  body
    .toString()
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line))

/** @returns the body @throws if the command fails */
export async function must(port: number, call: Call): Promise<Buffer> {
  const { body, error } = await send(port, call)
  if (error !== undefined) throw new Error(`${urlOf(call)} failed on port ${port}: ${error}`)
  return body
}

const digestOf = (bytes: Buffer): string =>
  bytes.length <= 300
    ? bytes.toString('latin1')
    : `${bytes.length} bytes, ${createHash('sha256').update(bytes).digest('hex').slice(0, 16)}`

/** Without the times, because an entry that has none gets the time of the request. */
function entriesOfTar(tar: Buffer): string[] {
  const entries: string[] = []
  let longName: string | undefined
  for (let at = 0; tar[at] !== undefined && tar[at] !== 0; ) {
    const field = (start: number, length: number): string =>
      tar.toString('utf8', at + start, at + start + length).replace(/\0.*/s, '')
    const size = Number.parseInt(field(124, 12), 8)
    const content = tar.subarray(at + 512, at + 512 + size)
    const [type, mode] = [field(156, 1), Number.parseInt(field(100, 8), 8).toString(8)]
    if (type === 'x') longName = / path=(.*)\n/.exec(content.toString())?.[1]
    else {
      entries.push(`${longName ?? field(0, 100)} ${type} ${mode} ${field(157, 100)} ${digestOf(content)}`)
      longName = undefined
    }
    at += 512 + Math.ceil(size / 512) * 512
  }
  return entries
}

export const sorted = (items: readonly unknown[]): unknown[] =>
  items.toSorted((a, b) => JSON.stringify(a).localeCompare(JSON.stringify(b)))

/** The result in the body, without reports of progress, and without an order that Kubo does not keep. */
export function resultOf({ command }: Call, body: Buffer): unknown {
  if (['cat', 'block/get', 'dag/get', 'dag/export', 'files/read'].includes(command)) return digestOf(body)
  if (command === 'get') {
    const plain = body[0] === 0x1f ? gunzipSync(body) : body[0] === 0x78 ? inflateSync(body) : body
    return plain.toString('latin1', 257, 262) === 'ustar' ? entriesOfTar(plain) : digestOf(plain)
  }
  const lines = linesOf(body)
  if (command === 'add') {
    const added = lines.filter(({ Hash }) => Hash !== undefined)
    // Clients take the last line as the root.
    return { added: sorted(added), root: added.at(-1)?.Hash }
  }
  if (command === 'pin/add') return lines.filter(({ Pins }) => Pins != null).map(({ Pins }) => Pins)
  if (command === 'dag/stat') return lines.at(-1)
  return ['pin/ls', 'pin/verify', 'dag/import', 'block/rm'].includes(command) ? sorted(lines) : lines
}

/** The recursive and direct pins, each as its CID, type and name. */
export async function pinsOf(port: number): Promise<string[]> {
  const lists = ['recursive', 'direct'].map((type) =>
    must(port, { command: 'pin/ls', options: { type, stream: 'true', names: 'true' } })
  )
  const pins = (await Promise.all(lists)).flatMap(linesOf)
  return pins.map(({ Cid, Type, Name = '' }) => `${Cid} ${Type} ${Name}`.trim()).sort()
}
