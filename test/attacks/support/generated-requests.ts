/**
 * Generates requests from a seed: every route of the API with paths, queries, headers, bodies and methods that are valid, nearly valid or invalid.
 * The same number always gives the same request, so a failure can be repeated.
 */

import { routes } from '@quorate/client/api'
import { Random } from '../../nemesis/random.ts'

export interface GeneratedRequest {
  readonly method: string
  /** Printable ASCII, as required in the first line and the headers. */
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
  /** The bytes of a changed request, to be sent instead of the other fields. */
  readonly raw: string | undefined
}

const CID = 'QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWnPbdG'
/** Values for paths, queries and headers. */
export const words = {
  cid: [CID, 'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy', 'bafkqabtimvwgy3yk'],
  peer: ['12D3KooWGC6TvWhfapngX6wvJHMYvKpDMXPb3ZnCZ6dMoaMtimQ5'],
  nonsense: [
    ...['', '0', '-1', '1e9', '99999999999999999999', 'x', 'Qm', `${CID}x`, CID.slice(1), 'z', 'b', 'f01', '*', '{}'],
    ...[
      'null',
      '__proto__',
      'constructor',
      '.',
      '..',
      '../../etc',
      '%',
      '%zz',
      '%00',
      '%ff',
      '%0d%0aX:%20y',
      '%2f',
      '//'
    ],
    ...['true', 'all', 'pinned', 'pinned,x', ',', '/ip4/1.2.3.4/tcp/1', '1s', '-1h', '2001-01-01T00:00:00Z', '💩'],
    ...['x'.repeat(300), '/'.repeat(2_000), '?mode='.repeat(500), '%2e'.repeat(500), '1'.repeat(512)]
  ],
  parameters: [
    ...[
      'local',
      'filter',
      'cids',
      'consistency',
      'to',
      'name',
      'mode',
      'replication',
      'replication-min',
      'replication-max'
    ],
    ...[
      'user-allocations',
      'expire-at',
      'expire-in',
      'origins',
      'pin-update',
      'meta-a',
      'meta-',
      'shard-size',
      'layout'
    ],
    ...['chunker', 'hash', 'format', 'cid-version', 'raw-leaves', 'wrap-with-directory', 'stream-channels', 'shard', '']
  ],
  methods: ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS', 'TRACE', 'PROPFIND', 'QUERY'],
  contentTypes: [
    ...['application/json', 'text/plain', 'multipart/form-data', 'multipart/form-data; boundary=b', 'multipart/mixed'],
    ...['multipart/form-data; boundary=', 'application/x-www-form-urlencoded', ';;;', 'x'.repeat(2_000)]
  ],
  headers: [
    ...[
      'Content-Encoding',
      'Range',
      'Origin',
      'Accept',
      'Authorization',
      'X-Forwarded-Host',
      'Sec-Fetch-Site',
      'Cookie'
    ],
    ...['Access-Control-Request-Method', 'Access-Control-Request-Headers', 'If-None-Match', 'Transfer-Encoding-X']
  ],
  partHeaders: [
    ...[
      'form-data; name="file"; filename="a"',
      'form-data; name="file"; filename="../../a"',
      'form-data; name="x"',
      'x'
    ],
    ...[
      'form-data; filename="a/b/c?mode=0644"',
      'form-data; filename="%00"',
      `form-data; filename="${'a/'.repeat(3_000)}"`
    ]
  ],
  partTypes: ['application/octet-stream', 'application/x-directory', 'application/symlink', 'x', ''],
  json: ['', '{', 'null', '[]', '"x"', '{"peer_id":null}', '{"peer_id":7}', '{"peer_id":"x"}', '['.repeat(50_000)]
} as const

/** The log has no end, `join` waits for addresses that do not exist, `publishVersion` waits for content that does not, and `leave` stops the peer. */
const { log: _log, join: _join, leave: _leave, publishVersion: _publish, ...others } = routes
const table = Object.values(others)

/** @param number - from 0 on. Together with the seed, it determines the request. */
export function generateRequest(seed: number, number: number): GeneratedRequest {
  const random = new Random(seed * 1_000_003 + number)
  const pick = <T>(items: readonly T[]): T => random.pick(items)
  const chance = (percent: number): boolean => random.below(100) < percent
  const value = (): string => (chance(25) ? pick(words.cid) : chance(10) ? pick(words.peer) : pick(words.nonsense))

  const route = pick(table)
  const path = route.path
    .split('/')
    .map((segment: string) => (segment === '*' ? `${value()}/${value()}` : segment.startsWith(':') ? value() : segment))
    .join('/')
  const query = Array.from({ length: random.below(4) }, () => `${pick(words.parameters)}=${value()}`).join('&')
  const headers: Record<string, string> = {}
  if (chance(30)) headers[pick(words.headers)] = encodeURI(value().toWellFormed()).slice(0, 1_000)

  const method = chance(85) ? route.method : pick(words.methods)
  let body = ''
  if (route.body !== 'none' || chance(10)) {
    headers['Content-Type'] = chance(70) ? 'multipart/form-data; boundary=b' : pick(words.contentTypes)
    const parts = Array.from({ length: random.below(3) }, () => {
      return `--b\r\nContent-Disposition: ${pick(words.partHeaders)}\r\nContent-Type: ${pick(words.partTypes)}\r\n\r\n${value()}\r\n`
    })
    body = route.body === 'multipart' ? `${parts.join('')}${chance(80) ? '--b--\r\n' : ''}` : pick(words.json)
  }
  const target = encodeURI(`${path}${query === '' ? '' : `?${query}`}`.toWellFormed())
    // The percent signs in these texts are not encoded again.
    .replaceAll('%25', '%')
  const request = { method, path: target.startsWith('/') ? target : `/${target}`, headers, body, raw: undefined }
  return chance(15) ? { ...request, raw: garble(request, random) } : request
}

/** The bytes of the request, with a few characters replaced, repeated or removed. */
function garble({ method, path, headers, body }: GeneratedRequest, random: Random): string {
  const lines = Object.entries({ Host: 'localhost', 'Content-Length': String(Buffer.byteLength(body)), ...headers })
  const head = `${method} ${path} HTTP/1.1\r\n${lines.map(([name, text]) => `${name}: ${text}\r\n`).join('')}\r\n`
  let text = head + body
  for (let changes = 1 + random.below(4); changes > 0; changes--) {
    const at = random.below(Math.min(text.length, head.length + 200))
    const insert = ['', '\0', '\r\n', ' ', ':', text.slice(at, at + 20), String.fromCharCode(random.below(256))]
    text = text.slice(0, at) + random.pick(insert) + text.slice(at + random.below(3))
  }
  return text
}
