import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import {
  accessRoles,
  BadRequestError,
  defaultPinOptions,
  type RawParams,
  type Routes,
  routes,
  routeTarget
} from '@quorate/client/api'
import { openApiDocument } from '@quorate/client/openapi'
import { cidV0, cidV1, peerA } from './fixtures.ts'

const query = (text: string): URLSearchParams => new URLSearchParams(text)

describe('routes', () => {
  it('write their targets percent-encoded', () => {
    assert.equal(routeTarget(routes.id, {}, {}), '/id')
    assert.equal(routeTarget(routes.recover, { cid: cidV0 }, { local: true }), `/pins/${cidV0}/recover?local=true`)
    assert.equal(routeTarget(routes.peerRemove, { peer: peerA }, {}), `/peers/${peerA}`)
    assert.equal(
      routeTarget(routes.pinIpfs, { path: `/ipfs/${cidV0}/a b/ü?` }, { ...defaultPinOptions, name: 'x&y' }),
      `/pins/ipfs/${cidV0}/a%20b/%C3%BC%3F?name=x%26y`
    )
    assert.equal(routeTarget(routes.unpinIpns, { path: '/ipns/example.org' }, {}), '/pins/ipns/example.org')
    assert.equal(
      routeTarget(routes.allocations, {}, { filter: undefined, consistency: undefined }),
      '/allocations?filter=all'
    )
  })

  it('read the parameters that they write', () => {
    const raw: RawParams = { '*': `${cidV0}/a//b` }
    assert.deepEqual(routes.pinIpfs.params.read(raw), { path: `/ipfs/${cidV0}/a/b` })
    assert.deepEqual(routes.status.params.read({ cid: cidV1 }), { cid: cidV1 })
    const statusQuery = { local: false, filter: new Set(['pinned', 'pinning'] as const), cids: [] }
    assert.deepEqual(routes.statusAll.query.read(routes.statusAll.query.write(statusQuery)), statusQuery)
  })

  it('enable local only for the exact word true', () => {
    for (const [text, local] of [
      ['local=true', true],
      ['local=True', false],
      ['local=1', false],
      ['', false]
    ] as const) {
      assert.deepEqual(routes.status.query.read(query(text)), { local })
    }
  })

  it('ignore the filter when CIDs are listed, and keep the order and repeated CIDs', () => {
    assert.deepEqual(routes.statusAll.query.read(query(`filter=nonsense&cids=${cidV1},${cidV0},${cidV1}`)), {
      local: false,
      filter: undefined,
      cids: [cidV1, cidV0, cidV1]
    })
    assert.deepEqual(routes.statusAll.query.read(query('local=false&filter=&cids=')), {
      local: false,
      filter: undefined,
      cids: []
    })
  })

  it('refuse invalid parameters with the messages of IPFS Cluster', () => {
    const refuses = (run: () => unknown, message: RegExp): void => {
      assert.throws(run, (error) => error instanceof BadRequestError && message.test(error.message))
    }
    refuses(() => routes.pin.params.read({ cid: 'x' }), /^error decoding Cid: /)
    refuses(() => routes.pinIpfs.params.read({ '*': 'x' }), /^error parsing path: /)
    refuses(() => routes.peerRemove.params.read({ peer: 'x' }), /^error decoding Peer ID: /)
    refuses(
      () => routes.statusAll.query.read(query('filter=nonsense')),
      /^invalid filter value: "nonsense" has none of /
    )
    refuses(() => routes.statusAll.query.read(query(`cids=${cidV0},x`)), /^error decoding Cid: /)
    refuses(
      () => routes.allocations.query.read(query('filter=nonsense')),
      /^invalid filter value: "nonsense" has none of /
    )
    refuses(() => routes.allocation.query.read(query('consistency=maybe')), /^parameter consistency invalid/)
  })

  it('declare the role that they need, and only the health of the peer, the description of the API and upload and download URLs need none', () => {
    for (const [name, { role }] of Object.entries(routes))
      assert.ok(['none', ...accessRoles].includes(role), `${name} has the role ${role}`)
    const withRole = (role: string) => Object.keys(routes).filter((name) => routes[name as keyof Routes].role === role)
    assert.deepEqual(withRole('none'), ['health', 'healthReady', 'openapi', 'upload', 'download'])
    const reading = Object.entries(routes).filter(([, { role, method }]) => role === 'read' && method !== 'GET')
    assert.deepEqual(
      reading.map(([name]) => name),
      ['userToken', 'backupBlocks', 'downloadUrl', 'syncBase', 'syncOpen']
    )
  })

  it('say in the OpenAPI document whether they are internal', () => {
    type Operation = { readonly description: string; readonly 'x-internal'?: boolean }
    const { paths } = openApiDocument('1') as unknown as { paths: Record<string, { get: Operation }> }
    const marksOf = ({ description, ...more }: Operation) => [more['x-internal'], description.startsWith('Internal: ')]
    assert.deepEqual(marksOf(paths['/backup/pins']!.get), [true, true])
    assert.deepEqual(marksOf(paths['/pins']!.get), [undefined, false])
  })
})
