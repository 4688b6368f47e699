/** What the cluster says about claims, the trash and trees must agree with the model. These checks read no content, so every step can afford them. */

import { collect } from '../../packages/ipfs/test/blocks.ts'
import { ALL, type Entry } from './model.ts'
import { clientFor, isOwed } from './trees.ts'
import { demand, type World } from './world.ts'

/** Compares the answer of `pin why`. */
export async function checkClaims({ cluster, backups }: World, entry: Entry): Promise<void> {
  const { claims } = await cluster.client().claims(entry.item.cid)
  const shown = claims.map(({ holder, id }) => (holder === 'owner' ? `owner ${id}` : holder))
  const expect = (holder: string, must: boolean, may = must): void =>
    demand(
      shown.includes(holder) ? may || backups.length > 0 : !must,
      'wrong-claims',
      `${entry.item.name} is kept by [${shown}], which is wrong about "${holder}"`
    )
  expect('operators', entry.claims.has('operator'), entry.mayBePinned)
  expect('follow', entry.claims.has('follow'))
  // The upload of a version has a claim before it is published.
  expect('version', entry.claims.has('version'), true)
  expect('trash', entry.isInTrash && entry.kept > 0 && !entry.mayStay && entry.superseded === undefined, true)
  for (const [owner, { pin, pins }] of entry.holdings) expect(`owner ${owner}`, pin !== undefined, pins > 0)
}

/** The operators' trash lists what they have removed, and neither shards nor what they have pinned again. */
export async function checkTrash({ cluster, entries }: World): Promise<void> {
  const listed = (await collect(cluster.client().removedPins({}))).map(({ pin }) => pin)
  demand(!listed.some(({ type }) => type === 'shard-pin'), 'surplus', 'the trash lists a shard')
  for (const { item, isInTrash, mayStay, claims } of entries) {
    const isListed = listed.some(({ cid }) => cid === item.cid)
    demand(isListed || !isInTrash || mayStay, 'not-in-trash', `${item.name} was removed`)
    demand(!isListed || claims.get('operator')?.extent !== ALL, 'surplus', `${item.name} is pinned, and in the trash`)
  }
}

/** A whole tree lists its removed files, and no command takes it for damaged. */
export async function checkWholeTrees(world: World): Promise<void> {
  const { files: admin } = world.cluster.client()
  for (const tree of world.trees.values().filter((it) => it.root !== undefined && isOwed(it))) {
    const { files } = clientFor(world, tree)
    for (const [path] of [...tree.removed].filter(([, { size }]) => size > 0)) {
      const listed = await collect(files.removed(path))
      demand(listed.length > 0, 'lost-kept', `${tree.name} does not list the removed ${path}`)
    }
    const repair = await files.repair()
    demand(repair.problems.length === 0, 'false-loss', `the repair of ${tree.name} finds ${JSON.stringify(repair)}`)
    const lost = (await collect(admin.lost())).find(({ owner }) => owner === (tree.owner ?? ''))
    demand(lost === undefined, 'false-loss', `${tree.name} is whole, and is listed as ${JSON.stringify(lost)}`)
  }
}
