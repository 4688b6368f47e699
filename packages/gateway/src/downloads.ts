/**
 * Sends content in the formats that browsers download instead of displaying: a raw block, a CAR file, a TAR file and an
 * IPNS record.
 *
 * @see https://specs.ipfs.tech/http-gateways/trustless-gateway/
 */

import { hash } from 'node:crypto'
import { ApiError } from '@quorate/client/api'
import { type BlockSource, DAG_PB, openEntry, RAW } from '@quorate/ipfs/dag'
import type { NameRecord } from '@quorate/ports'
import type { FastifyReply } from 'fastify'
import type { CID } from 'multiformats/cid'
import { cacheFor, contentDisposition, entityBytes } from './answer.ts'
import { type CarContent, carFile } from './car.ts'
import { conditionalStatus } from './conditions.ts'
import { quoted } from './errors.ts'
import { type Address, acceptedCars, MEDIA_TYPES } from './request.ts'
import type { Responder } from './responder.ts'
import { tarFile } from './tar.ts'

const CAR_OPTIONS = { version: ['1'], order: ['dfs', 'unk'], dups: ['n', 'y'] }

export function sendRaw(to: Responder, cid: CID): Promise<FastifyReply> {
  return to.sendBlock(cid, `"${cid}.raw"`, {
    'content-type': MEDIA_TYPES.raw,
    'content-disposition': contentDisposition('attachment', to.wanted.address.query.get('filename') ?? `${cid}.bin`)
  })
}

/**
 * Sends the DAG under `root` as a CAR file.
 *
 * @param above - the blocks that were read to resolve the requested path to `root`
 */
export async function sendCar(to: Responder, root: CID, above: readonly CID[]): Promise<FastifyReply> {
  const scope = to.wanted.address.query.get('dag-scope') ?? 'all'
  if (!['block', 'entity', 'all'].includes(scope))
    throw new ApiError('bad-request', `dag-scope ${JSON.stringify(scope.slice(0, 40))} is none of block, entity, all`)
  const hasDuplicates = wantsDuplicates(to)
  const range = to.wanted.address.query.get('entity-bytes')
  // The `2` in `car2` is a version number. Increase it whenever the gateway starts to put different blocks into a CAR
  // file. The ETag then changes, and caches do not keep outdated files.
  const etag = `W/"${root}.car2.${range === null ? scope : `bytes.${encodeURIComponent(range)}`}${hasDuplicates ? '.dups' : ''}"`
  if (to.answersConditions(etag)) return to.reply
  const selected = await selectBlocks(root, scope, range, to.blocks)
  const headers = {
    'Content-Type': `${MEDIA_TYPES.car}; version=1; order=dfs; dups=${hasDuplicates ? 'y' : 'n'}`,
    'Accept-Ranges': 'none',
    ...archiveHeaders(to, `${root}.car`, etag)
  }
  const file = carFile({ root, above, ...selected, hasDuplicates }, to.blocks)
  return to.stream(200, headers, file)
}

/**
 * Selects the blocks of a CAR file according to the parameters `dag-scope` and `entity-bytes`.
 *
 * @param range - the value of `entity-bytes`, or null if it is absent
 */
export async function selectBlocks(
  root: CID,
  scope: string,
  range: string | null,
  blocks: BlockSource
): Promise<Pick<CarContent, 'links' | 'bytes'>> {
  const entry =
    (range !== null || scope === 'entity') && (root.code === DAG_PB || root.code === RAW)
      ? await openEntry(root, blocks)
      : undefined
  const isFile = entry?.type === 'file'
  const bytes = range === null ? undefined : entityBytes(range, isFile ? entry.size : 0)
  if (range !== null && bytes === undefined)
    throw new ApiError('bad-request', `entity-bytes ${JSON.stringify(range.slice(0, 40))} is not <from>:<to>`)
  const isSharded = entry?.type === 'directory' && entry.branches !== undefined
  const links = isSharded ? 'shards' : isFile || (scope === 'all' && range === null) ? 'all' : 'none'
  return { links, bytes: isFile ? bytes : undefined }
}

/**
 * Returns the headers that CAR and TAR responses have in common.
 *
 * @param name - the file name to use if the request does not give one
 */
const archiveHeaders = (to: Responder, name: string, etag: string): Record<string, string> => ({
  'Content-Disposition': contentDisposition('attachment', to.wanted.address.query.get('filename') ?? name),
  'X-Content-Type-Options': 'nosniff',
  'Cache-Control': to.cacheControl(),
  ETag: etag
})

/**
 * Whether the request asks for a CAR file with duplicate blocks. Query parameters take precedence over the `Accept`
 * header.
 *
 * @throws {ApiError} if the gateway supports none of the CAR variants that the request accepts
 */
function wantsDuplicates({ request, wanted }: Responder): boolean {
  const accepted = acceptedCars(request.raw)
  let fault = ''
  for (const parameters of accepted.length > 0 ? accepted : [new URLSearchParams()]) {
    const option = (name: string): string | null => wanted.address.query.get(`car-${name}`) ?? parameters.get(name)
    const wrong = Object.entries(CAR_OPTIONS).find(([name, values]) => !values.includes(option(name) ?? values[0]!))
    if (wrong === undefined) return option('dups') === 'y'
    fault ||= `CAR ${wrong[0]} ${quoted(option(wrong[0])!)} is not supported: use ${wrong[1].join(' or ')}`
  }
  throw new ApiError('bad-request', fault)
}

export async function sendTar(to: Responder, cid: CID, name: string): Promise<FastifyReply> {
  const etag = `W/"${cid}.x-tar"`
  if (to.answersConditions(etag)) return to.reply
  const entry = await openEntry(cid, to.blocks)
  const headers = { 'Content-Type': 'application/x-tar', ...archiveHeaders(to, `${name}.tar`, etag) }
  return to.stream(200, headers, tarFile(entry, name, to.blocks, to.signal))
}

export function sendRecord(reply: FastifyReply, { query }: Address, key: string, record: NameRecord): FastifyReply {
  const etag = `"${hash('sha256', record.bytes, 'base64url')}"`
  const ttlMs = Math.min(record.ttlMs, record.expiresAtMs - Date.now())
  reply.headers({ etag, 'cache-control': cacheFor(ttlMs), vary: 'Origin, Accept' })
  const instead = conditionalStatus(reply.request.raw, etag)
  if (instead !== undefined) return reply.code(instead).send()
  return reply
    .headers({
      'content-type': MEDIA_TYPES['ipns-record'],
      'content-length': String(record.bytes.length),
      'content-disposition': contentDisposition('attachment', query.get('filename') ?? `${key}.ipns-record`),
      'x-content-type-options': 'nosniff',
      'x-ipfs-path': `/ipns/${key}`
    })
    .send(reply.request.method === 'HEAD' ? undefined : Buffer.from(record.bytes))
}
