/** Keeps `docs/reference/compatibility.md` current: every flag and key is there, and every test that it names exists. */

import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { routes } from '@quorate/client/api'
import { assertPrinted } from '../../packages/client/test/api/printed-page.ts'
import { restRoutes, shownBy } from './compatibility-data.ts'
import { compatibilityTables } from './compatibility-page.ts'
import { assertTestsExist } from './named-tests.ts'

describe('Quorate', () => {
  it('has the routes of IPFS Cluster', () => {
    const shapeOf = (path: string): string => path.replace(/\{[^}]*\}|:\w+|\*/g, '*')
    const known = new Set(Object.values(routes).map(({ method, path }) => shapeOf(`${method} ${path}`)))
    for (const { name, verdict } of restRoutes) {
      for (const namespace of name.includes('{ipfs|') ? ['ipfs', 'ipns', 'ipld'] : ['']) {
        const shape = shapeOf(name.replace('{ipfs|ipns|ipld}', namespace))
        assert.equal(known.has(shape), verdict !== 'refused', shape)
      }
    }
  })

  it('has the flags of ipfs-cluster-ctl and ipfs-cluster-service', async () => {
    await compatibilityTables()
  })
})

describe('docs/reference/compatibility.md', () => {
  it('is generated from the data', async () => {
    await assertPrinted('reference/compatibility.md', await compatibilityTables())
  })

  it('names only tests that exist', () => assertTestsExist(shownBy))
})
