/** A bucket on loopback with what Garage lacks: versions, a default retention and cold storage, as Amazon documents them. It checks no signature. */

import { hash } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type RequestListener, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import type { TestContext } from 'node:test'
import { crc32 } from 'node:zlib'

type Reply = readonly [status: number, body?: string | Buffer, headers?: Record<string, string>]

const refusal = (status: number, code: string, message: string, more = ''): Reply => [
  status,
  `<Error><Code>${code}</Code><Message>${message}</Message>${more}</Error>`
]

/** @returns the port. The server ends with the test */
export async function listen(t: TestContext, server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  return (server.address() as AddressInfo).port
}

export const credentials = { accessKeyId: 'the-id', secretAccessKey: 'the-secret' }

export class MockBucket {
  /** By key, the newest last. A version without bytes is a delete marker. */
  readonly versions = new Map<string, { bytes?: Buffer; time: Date }[]>()
  readonly requests: IncomingMessage[] = []
  /** With versions and a default retention. */
  hasObjectLock = false
  mayReadVersioning = true
  /** What it does with the header `x-amz-checksum-crc32`. */
  crc32: 'checked' | 'ignored' | 'refused' = 'checked'
  isArchived: (key: string) => boolean = () => false

  readonly listener: RequestListener = async (request, response) => {
    this.requests.push(request)
    const bytes = await buffer(request).catch(() => undefined)
    if (bytes === undefined) return
    const [status, body, headers] = this.#reply(request, bytes)
    response.writeHead(status, headers).end(body)
  }

  /** @returns the text of a target in it */
  async start(t: TestContext): Promise<string> {
    return `s3:http://127.0.0.1:${await listen(t, createServer(this.listener))}/bucket/prefix`
  }

  #reply(request: IncomingMessage, bytes: Buffer): Reply {
    const { pathname, searchParams } = new URL(request.url ?? '', 'http://bucket')
    const key = decodeURIComponent(pathname.split('/').slice(2).join('/'))
    if (request.method === 'PUT') return this.#put(key, request, bytes)
    if (request.method === 'DELETE') {
      this.#add(key, {})
      return [204, '', this.hasObjectLock ? { 'x-amz-delete-marker': 'true' } : {}]
    }
    if (searchParams.has('versioning')) {
      if (!this.mayReadVersioning) return refusal(403, 'AccessDenied', 'Access Denied')
      const status = this.hasObjectLock ? '<Status>Enabled</Status>' : ''
      return [200, `<VersioningConfiguration xmlns="s3">${status}</VersioningConfiguration>`]
    }
    if (key === '') return this.#list(searchParams.get('prefix') ?? '')
    const stored = this.versions.get(key)?.at(-1)?.bytes
    if (stored === undefined) return refusal(404, 'NoSuchKey', 'There is no such key')
    if (!this.isArchived(key)) return [200, stored, { etag: '"1"' }]
    return refusal(403, 'InvalidObjectState', 'Not valid for the storage class', '<StorageClass>GLACIER</StorageClass>')
  }

  #put(key: string, { headers }: IncomingMessage, bytes: Buffer): Reply {
    const crc = this.crc32 === 'ignored' ? undefined : headers['x-amz-checksum-crc32']
    const md5 = headers['content-md5']
    if (crc !== undefined && this.crc32 === 'refused') return refusal(400, 'InvalidArgument', 'Unsupported header')
    if (this.hasObjectLock && (crc ?? md5) === undefined)
      return refusal(400, 'InvalidRequest', 'A checksum is required with Object Lock parameters')
    const isWrongCrc = crc !== undefined && Buffer.from(String(crc), 'base64').readUInt32BE() !== crc32(bytes)
    if (isWrongCrc || (md5 !== undefined && md5 !== hash('md5', bytes, 'base64')))
      return refusal(400, 'BadDigest', 'The checksum does not match')
    this.#add(key, { bytes })
    // With SSE-KMS, the ETag is no checksum of the content.
    return [200, '', { etag: '"1"' }]
  }

  #add(key: string, version: { bytes?: Buffer }): void {
    const older = this.hasObjectLock ? (this.versions.get(key) ?? []) : []
    this.versions.set(key, [...older, { ...version, time: new Date() }])
  }

  #list(prefix: string): Reply {
    const items = [...this.versions.keys()].sort().map((key) => {
      const { bytes, time } = this.versions.get(key)!.at(-1)!
      if (bytes === undefined || !key.startsWith(prefix)) return ''
      return `<Contents><Key>${key}</Key><Size>${bytes.length}</Size><LastModified>${time.toISOString()}</LastModified></Contents>`
    })
    return [200, `<ListBucketResult><IsTruncated>false</IsTruncated>${items.join('')}</ListBucketResult>`]
  }
}
