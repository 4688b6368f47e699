/** A gateway in front of blocks in memory, for tests. */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { request as httpRequest, type IncomingHttpHeaders, type IncomingMessage } from 'node:http'
import { ApiError, cidToBytes } from '@quorate/client/api'
import { IpfsRequestError } from '@quorate/ipfs'
import { blockKey, DenyList, matchesCid } from '@quorate/ipfs/dag'
import type { ResolvedName } from '@quorate/ports'
import { type ImporterOptions, importer } from 'ipfs-unixfs-importer'
import { CID } from 'multiformats/cid'
import type { GatewaySection } from '../../config/src/sections/api.ts'
import { examplePin, section } from '../../service/test/api/rest/api-server.ts'
import { silent } from '../../service/test/cluster/consensus/fakes.ts'
import { createGateway } from '../src/gateway.ts'

export interface Answer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
}

/** Serves the files, whose common first folder is pinned. Its blocks are on another node. */
export async function serveFiles(
  files: readonly { path: string; content?: string | Buffer; mtime?: { secs: bigint } }[],
  options: ImporterOptions = {},
  settings: Partial<GatewaySection> = {}
) {
  const blocks = new Map<string, Uint8Array>()
  /** CIDs by path. */
  const cids = new Map<string, CID>()
  const pinned = new Set<string>()
  /** Pins that the cluster has committed and this peer has not applied yet. */
  const committed = new Set<string>()
  /** The blocks that other members send, and the number of CIDs in each question to them. */
  const onMembers = new Map<string, Uint8Array>()
  const rounds: number[] = []
  const denied = { list: DenyList.empty }
  const names = new Map<string, ResolvedName | Error>()
  const resolved: string[] = []
  /** Blocks whose reads never end, and the signals of those reads. */
  const hanging = new Set<string>()
  const hangingReads: AbortSignal[] = []
  /** Blocks for which the members never answer. */
  const unanswered = new Set<string>()
  const errors: string[] = []
  /** The claims on a CID, unless it is a plain pin of the operators. */
  const owned = new Map<string, { holder: string; id: string; metadata: Record<string, string> }[]>()
  const api = createGateway(
    {
      pins: {
        get: async (cid) => (pinned.has(cid) ? { ...examplePin, cid } : undefined),
        listed: async (cid) => (pinned.has(cid) ? { ...examplePin, cid } : undefined),
        claims: async (cid) => {
          const claims = owned.get(cid) ?? [{ holder: 'operators', id: '', metadata: {} }]
          const all = claims.map(({ holder, id, metadata }) => ({ holder, id, pin: { ...examplePin, cid, metadata } }))
          return { cid, names: [], claims: all }
        },
        scan: async ({ after }) => {
          const order = (a: string, b: string): number => Buffer.compare(cidToBytes(a), cidToBytes(b))
          const found = [...pinned].filter((cid) => order(cid, after!) > 0).sort(order)
          return { pins: found.map((cid) => ({ ...examplePin, cid })), next: undefined }
        },
        refresh: async () => {
          for (const cid of committed) pinned.add(cid)
          return false
        }
      },
      connector: {
        getBlock: async (cid, options) => {
          if (options?.isLocal !== true && hanging.has(blockKey(CID.parse(cid)))) {
            hangingReads.push(options!.signal!)
            await once(options!.signal!, 'abort')
            options!.signal!.throwIfAborted()
          }
          const bytes = options?.isLocal === true ? undefined : blocks.get(blockKey(CID.parse(cid)))
          if (bytes === undefined) throw new IpfsRequestError(`block ${cid} is not on this node`, 'not-found')
          return bytes
        }
      },
      peer: {
        ownerClaims: {
          async get(owner, cid) {
            const { metadata } = owned.get(cid)!.find(({ id }) => id === owner)!
            return { pin: { ...examplePin, cid, metadata }, state: 'pinned', bytes: 0, error: '' }
          }
        },
        blocks: {
          async *read(_purpose, asked) {
            rounds.push(asked.length)
            if (asked.some((cid) => unanswered.has(blockKey(cid))))
              throw new ApiError('ipfs-timeout', 'a member has not answered within 5 seconds')
            for (const cid of asked) yield { cid, bytes: onMembers.get(blockKey(cid)) }
          }
        }
      },
      names: {
        resolve: async (name) => {
          resolved.push(name)
          const found = names.get(name) ?? new ApiError('content-not-found', `${name} has no value`)
          if (found instanceof Error) throw found
          return found
        },
        record: async () => ({
          bytes: Buffer.from('record'),
          value: '',
          sequence: 1n,
          ttlMs: 60_000,
          expiresAtMs: Infinity
        }),
        target: () => Promise.reject(new Error('the gateway follows names to their end')),
        put: async () => undefined
      },
      denyList: { get: () => denied.list },
      logger: { ...silent, error: (...parts: unknown[]) => void errors.push(JSON.stringify(parts)) }
    },
    { ...section, corsAllowedOrigins: ['*'], subdomainHosts: [], ...settings }
  )
  const store = {
    put: async (cid: CID, bytes: Uint8Array) => {
      blocks.set(blockKey(cid), bytes)
      return cid
    }
  }
  const entries = files.map(({ content, ...entry }) => ({
    ...entry,
    ...(content !== undefined && { content: [Buffer.from(content)] })
  }))
  for await (const { path, cid } of importer(entries, store as never, options)) cids.set(path ?? '', cid)
  const root = cids.get(files[0]!.path.split('/')[0]!)!.toString()
  pinned.add(root)
  await api.start()
  const port = Number(api.addresses()[0]!.split('/').at(-1))

  async function get(path: string, headers: Record<string, string> = {}, method = 'GET'): Promise<Answer> {
    const sent = httpRequest({ host: '127.0.0.1', port, path, method, headers }).end()
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    // A reset fails the body too.
    sent.on('error', () => undefined)
    const parts: Buffer[] = []
    for await (const part of response) parts.push(part as Buffer)
    return { status: response.statusCode ?? 0, headers: response.headers, body: Buffer.concat(parts) }
  }
  return {
    blocks,
    cids,
    pinned,
    committed,
    owned,
    onMembers,
    rounds,
    names,
    resolved,
    hanging,
    hangingReads,
    unanswered,
    errors,
    denied,
    root,
    port,
    get,
    stop: () => api.stop()
  }
}

/** The CIDs of the blocks. Checks each block. */
export function readCar(bytes: Uint8Array): CID[] {
  const found: CID[] = []
  let at = 0
  const length = (): number => {
    let value = 0
    for (let shift = 1; ; shift *= 128) {
      const byte = bytes[at++]!
      value += (byte & 127) * shift
      if (byte < 128) return value
    }
  }
  const headerBytes = length()
  at += headerBytes
  while (at < bytes.length) {
    const end = length() + at
    const [cid, content] = CID.decodeFirst(bytes.subarray(at, end))
    assert.ok(matchesCid(cid, content))
    found.push(cid)
    at = end
  }
  return found
}
