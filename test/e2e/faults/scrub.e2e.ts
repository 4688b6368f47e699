/** Damage on the disk of one peer is repaired even if no client requests the content. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, it } from '../../platform/suite.ts'
import { readContent, untilStatus, whileFrozen } from '../support/content.ts'
import { bootstrapCluster, cleanUp, type Daemon, until } from '../support/daemon.ts'

let daemons: readonly Daemon[] = []
before(async () => {
  daemons = await bootstrapCluster(2, { env: { CLUSTER_EMBEDDED_SCRUBINTERVAL: '1s' } })
})
after(() => cleanUp(daemons))

it('a damaged block of a pin is found and fetched from another peer', async () => {
  const [intact, damaged] = daemons as [Daemon, Daemon]
  const content = randomBytes(1_000_000)
  let root = ''
  for await (const { cid } of intact.client.add([{ path: 'file', content }])) root = cid ?? root
  await untilStatus(daemons, root, 'pinned')

  const packs = join(damaged.folder, 'ipfs', 'packs')
  const marks = content.subarray(600_000, 600_032)
  let places = 0
  for (const name of await readdir(packs)) {
    const bytes = await readFile(join(packs, name))
    const at = bytes.indexOf(marks)
    if (at < 0) continue
    places++
    bytes[at] = bytes[at]! ^ 0xff
    await writeFile(join(packs, name), bytes, { flag: 'r+' })
  }
  assert.equal(places, 1)

  await until('the peer reports the damage', () => /pins have lost blocks.* count=1/.test(damaged.log))
  await untilStatus([damaged], root, 'pinned')
  const found = await whileFrozen([intact], () => readContent(damaged, root))
  assert.ok(found.equals(content))
})

it('lists the workers of each peer, with the damage as the last error of the scrub', async () => {
  const tables = await Promise.all(daemons.map(async (daemon) => (await daemon.ctl('workers')).stdout))
  assert.match(tables[1]!, /^scrub +(?:idle|working) +\d+ blocks read .*: block \w+ is damaged$/m)
  assert.match(tables[0]!, /^scrub +(?:idle|working) .* -$/m)
  assert.deepEqual(tables.map((table) => /^expiry +(\w+)/m.exec(table)?.[1]).sort(), ['idle', 'standby'])
  for (const name of ['repair', 'mirrors', 'collection', 'announcing'])
    assert.match(tables[0]!, new RegExp(`^${name} `, 'm'))
})
