import assert from 'node:assert/strict'
import { it } from 'node:test'
import { ApiError, type ErrorCode } from '@quorate/client/api'
import type { HttpDatacenters } from '@quorate/ports'
import { silent } from '../../../service/test/cluster/consensus/fakes.ts'
import { OtherCatalogs } from '../../src/catalog/other-catalogs.ts'

async function readWhenRefused(code: ErrorCode) {
  const request = async (): Promise<never> => {
    throw new ApiError(code, 'refused')
  }
  const others = new OtherCatalogs({ local: 'dc1', request } as unknown as HttpDatacenters, silent)
  await others.read('dc2')
  return others.read('dc2')
}

it('an unknown datacenter has no nodes, and one that does not answer is unreachable', async () => {
  const unknown = await readWhenRefused('unknown-datacenter')
  assert.deepEqual(typeof unknown === 'object' && unknown.nodes, [])
  assert.equal(await readWhenRefused('datacenter-unreachable'), 'unreachable')
})
