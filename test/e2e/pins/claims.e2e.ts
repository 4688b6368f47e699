/** Features that need the same content, on a server. The commands go to a client, so that they pass all calls between the two. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { createClient } from '@quorate/client'
import { after, before, it } from '../../platform/suite.ts'
import { absentCid, allocationsOf, inlineCid, readContent } from '../support/content.ts'
import { cleanUp, Daemon, secret, until } from '../support/daemon.ts'
import { addSharded, collectAll, succeed } from '../support/sharded.ts'

let peers: readonly Daemon[] = []
let client: Daemon
before(async () => {
  const env = { CLUSTER_SECRET: secret(), CLUSTER_STATESYNCINTERVAL: '300ms' }
  peers = await Promise.all([
    Daemon.init({ name: 'server', env }),
    Daemon.init({ name: 'client', env: { ...env, CLUSTER_ROLE: 'client' } })
  ])
  client = peers[1]!
  await peers[0]!.start().ready()
  await client.start(['--bootstrap', peers[0]!.address]).ready()
})
after(() => cleanUp(peers))

const why = async (cid: string): Promise<string> => (await succeed(client, 'pin', 'why', cid)).stdout

it('keeps a restored sharded file when the file that has taken its shards is removed', async () => {
  const content = randomBytes(2_500_000)
  const old = await addSharded(client, content)
  const shard = (await Array.fromAsync(client.client.allocations())).find(({ name }) => name === '-shard-0')!.cid
  await succeed(client, 'pin', 'rm', old)
  const grown = await addSharded(client, Buffer.concat([content, randomBytes(1_000_000)]))
  await succeed(client, 'pin', 'restore', old)
  for (const root of [old, grown]) assert.match(await why(shard), new RegExp(`> the sharded root ${root} `))
  await succeed(client, 'pin', 'rm', grown)
  assert.match((await client.ctl('pin', 'rm', shard)).stdout, new RegExp(`${old} needs it`))
  await collectAll(peers)
  assert.deepEqual(await readContent(client, old), content)
  await succeed(client, 'pin', 'rm', old)
  assert.deepEqual(await allocationsOf(client, 'linearizable'), new Set())
})

it('keeps the shards of a protected file that a caller with the role `pin` adds again with an expiry', async () => {
  const content = randomBytes(2_500_000)
  const root = await addSharded(client, content, { protected: true })
  const { token } = await client.client.tokenCreate({ name: 'ci', role: 'pin' })
  const expireAtMs = Date.now() + 10_000
  const pinner = { client: createClient({ baseUrl: client.api, token }) } as Daemon
  await client.client.pin(inlineCid(1), { expireAtMs: expireAtMs + 1000 })
  await addSharded(pinner, content, { expireAtMs })
  await until('a later pin has expired', async () => !(await allocationsOf(client)).has(inlineCid(1)))
  await collectAll(peers)
  assert.deepEqual(await readContent(client, root), content)
  await succeed(client, 'pin', 'unprotect', root)
  assert.equal((await client.client.allocation(root)).pin.expireAtMs, undefined)
  await succeed(client, 'pin', 'add', '--expire-in', '5s', root)
  await until('the root has expired with its shards', async () => (await allocationsOf(client)).size === 0)
})

it('says who needs the version of a site, and what its removal ends', async () => {
  const site = join(client.folder, 'site')
  await mkdir(site)
  await writeFile(join(site, 'index.html'), 'hello')
  await succeed(client, 'name', 'create', 'www')
  await succeed(client, 'publish', site, '--name', 'www')
  const { cid } = (await client.client.versions.list('www')).versions[0]!
  await succeed(client, 'pin', 'add', cid, '--name', 'draft', '--replication', '1', '--expire-in', '1h')
  assert.match(
    await why(cid),
    /> the operators \| Name: draft \| Recursive \| Copies: 1 \| Until: .*\n.*> a version of the name www \| Name: www \| Recursive \| Copies: everywhere\nNames that point to it: www\n$/
  )
  const { pin } = await client.client.allocation(cid)
  assert.deepEqual([pin.name, pin.replicationFactorMin, pin.expireAtMs], ['draft', -1, undefined])
  const { stderr } = await succeed(client, 'pin', 'rm', cid)
  assert.match(stderr, /also ended a version of the name www\n.*the name www points to this content.*pin restore/)
  assert.match(await why(absentCid()), /has no claim/)
  assert.match((await client.ctl('pin', 'why', 'nonsense')).stderr, /nonsense/)
})
