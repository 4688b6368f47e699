import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { describe, it } from 'node:test'
import { routes } from '@quorate/client/api'
import { routeNotes as notes } from '@quorate/client/openapi'
import { pages, printedPart } from './http-api-page.ts'
import { assertPrinted } from './printed-page.ts'

/** For each parameter, a value with a different meaning than the default. */
const samples: Readonly<Record<string, string>> = {
  'releaseUnexplained peer': '12D3KooWD3eckifWpRn9wQpMG9R9hX3sD158z7EqHWmweQAJU5SA',
  'uploadPart from': '3',
  'uploadPart root': 'bafkqaaa',
  type: 'rsa',
  size: '4096',
  ttl: '5m',
  lifetime: '72h',
  'nameExport format': 'pem-pkcs8-cleartext',
  storing: 'counted',
  since: '2026-01-31T14:00:00Z',
  base: 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn',
  cids: 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn',
  chunker: 'size-1048576',
  'inline-limit': '64',
  'max-file-links': '5',
  'max-directory-links': '5',
  'max-hamt-fanout': '8',
  'empty-dirs': 'false',
  'file-mode': '644',
  mtime: '5',
  'mtime-nsecs': '5',
  'cid-version': '1',
  consistency: 'linearizable',
  'expire-at': '2100-01-01T00:00:00Z',
  'expire-in': '1h',
  filter: 'pinned,pin',
  format: 'car',
  hash: 'sha2-512',
  layout: 'trickle',
  profile: 'unixfs-v1-2025',
  'meta-<key>': 'value',
  mode: 'direct',
  name: 'name',
  origins: '/ip4/127.0.0.1/tcp/4001/p2p/12D3KooWADahPq7bjc7pecLCkUty32uce3eGfqejLqf3FLJXpUjM',
  'pin-update': 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn',
  replication: '2',
  'replication-max': '2',
  'replication-min': '2',
  'shard-size': '1048576',
  'stream-channels': 'false',
  level: 'debug',
  types: 'pin',
  'events after': '7',
  'search after': 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn',
  limit: '5',
  'dag-scope': 'block',
  from: '2.0',
  'listing path': '/ipns/example.com',
  'max-keys': '0',
  keep: '3',
  'rollBack to': '2',
  'filesRollback to': 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn',
  'hash-timeout': '1h',
  path: '/ipns/example.org',
  status: 'pinned',
  to: '12D3KooWADahPq7bjc7pecLCkUty32uce3eGfqejLqf3FLJXpUjM',
  'user-allocations': '12D3KooWADahPq7bjc7pecLCkUty32uce3eGfqejLqf3FLJXpUjM'
}

const readPage = (file: string): Promise<string> =>
  readFile(new URL(`../../../../docs/reference/${file}`, import.meta.url), 'utf8')

// After a change of the routes: QUORATE_UPDATE_DOCS=1 node --conditions=quorate-source --test <this file>
describe('the reference of the HTTP API', () => {
  it('matches the routes', async () => {
    for (const page of pages) await assertPrinted(`reference/${page.file}`, printedPart(page))
  })

  it('lists each route on exactly one page', () => {
    for (const { method, path } of Object.values(routes)) {
      const { length } = pages.filter(({ paths }) => paths.test(path))
      assert.equal(length, 1, `${method} ${path} is on ${length} pages: change the paths in http-api-page.ts`)
    }
  })

  it('has every page in its index', async () => {
    const index = await readPage('http-api.md')
    for (const { file } of pages) assert.ok(index.includes(`](${file}) |`), `the index of http-api.md lacks ${file}`)
  })

  const requiredInTree = { path: '/a', from: '/a', to: '/a', period: 'default', at: '2025-01-01T00:00:00Z' }
  const treeSamples: Readonly<Record<string, string>> = {
    path: '/b',
    from: '/b',
    to: '/b',
    period: '1h',
    at: '2026-01-01T00:00:00Z',
    mode: '600',
    offset: '1',
    overwrite: 'any',
    doubtful: 'keep',
    'if-cid': 'none',
    'removed-at': '2026-01-01T00:00:00Z'
  }

  it('names only parameters that their route reads', () => {
    for (const [name, { parameters }] of Object.entries(notes)) {
      const { query, path } = routes[name as keyof typeof routes]
      const isOfTree = /^\/(?:files|sync)/.test(path)
      const required = name === 'listing' ? { path: samples.path! } : isOfTree ? { ...requiredInTree } : {}
      if (name === 'filesChmod') Object.assign(required, { mode: '644' })
      if (name === 'filesPublic') Object.assign(required, { public: 'false' })
      if (name === 'filesRollback') Object.assign(required, { to: 'bafkqaaa' })
      // An upload into the tree refuses the options of a pin unless it is pinned too.
      if (name === 'filesAdd') Object.assign(required, { 'no-pin': 'false' })
      const plain = query.read(new URLSearchParams(required))
      for (const parameter of parameters) {
        const sample =
          samples[`${name} ${parameter}`] ??
          (isOfTree ? treeSamples[parameter] : undefined) ??
          samples[parameter] ??
          'true'
        const read = query.read(new URLSearchParams({ ...required, [parameter]: sample }))
        assert.notDeepEqual(read, plain, `${name} ignores ${parameter}`)
      }
    }
  })

  it('explains every parameter that it names', async () => {
    const text = (await Promise.all(pages.map(({ file }) => readPage(file)))).join('\n')
    for (const parameter of new Set(Object.values(notes).flatMap(({ parameters }) => parameters))) {
      assert.match(text, new RegExp(`^\\| \`${parameter}\``, 'm'), `no row explains ${parameter}`)
    }
  })
})
