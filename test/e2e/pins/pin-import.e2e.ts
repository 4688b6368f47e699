/** `pin import` and `POST /pins` of CIDs that are pinned already, through a peer that did not take the first pin. */

import assert from 'node:assert/strict'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { PinManyItem } from '@quorate/client'
import { testCid } from '../../../packages/service/test/state/fixtures.ts'
import { after, before, describe, it } from '../../platform/suite.ts'
import { bootstrapCluster, cleanUp, type Daemon } from '../support/daemon.ts'

describe('importing a CID that is pinned', () => {
  let peers: readonly Daemon[] = []
  before(async () => {
    peers = await bootstrapCluster(2)
  })
  after(() => cleanUp(peers))

  const options = {
    name: 'first',
    mode: 'direct',
    metadata: { owner: 'archive' },
    expireAtMs: 4e12,
    replicationFactorMin: 1,
    replicationFactorMax: 1
  } as const
  const stored = async (cid: string) => (await peers[1]!.client.allocation(cid, { consistency: 'linearizable' })).pin

  async function pinned(number: number) {
    await peers[0]!.client.pin(testCid(number), { ...options, protected: true })
    return await stored(testCid(number))
  }

  async function importLines(lines: readonly string[], ...flags: string[]): Promise<void> {
    const file = join(peers[1]!.folder, 'list')
    await writeFile(file, lines.join('\n'))
    const { code, stderr } = await peers[1]!.ctl('pin', 'import', ...flags, file)
    assert.equal(code, 0, stderr)
  }

  async function post(pin: PinManyItem): Promise<void> {
    for await (const { error } of peers[1]!.client.pinMany([pin])) assert.equal(error, '')
  }

  it('leaves the pin as it is if the line has no options', async () => {
    const pin = await pinned(1)
    await importLines([pin.cid, pin.cid])
    await post({ cid: pin.cid })
    assert.deepEqual(await stored(pin.cid), pin)
  })

  it('changes only what the line and the flags state', async () => {
    const pin = await pinned(2)
    await importLines([`${pin.cid} second`], '--metadata', 'batch=7')
    const { timestampMs } = pin
    const metadata = { batch: '7', owner: 'archive' }
    assert.deepEqual({ ...(await stored(pin.cid)), timestampMs }, { ...pin, name: 'second', metadata })
  })

  it('combines the lines of one CID, also if they are in different commits', async () => {
    const cid = testCid(3)
    const filler = Array.from({ length: 1_500 }, () => testCid(4))
    await importLines([`${cid} early`, cid, ...filler, JSON.stringify({ cid, metadata: { a: 'b' } }), ...filler, cid])
    const { name, metadata } = await stored(cid)
    assert.deepEqual({ name, metadata }, { name: 'early', metadata: { a: 'b' } })
  })

  it('replaces all options if a line of `POST /pins` has some, and does not ask to merge', async () => {
    const { cid } = await pinned(5)
    await post({ cid, name: '' })
    const pin = await stored(cid)
    assert.deepEqual([pin.name, pin.metadata, pin.expireAtMs, pin.mode], ['', {}, undefined, 'recursive'])
  })
})
