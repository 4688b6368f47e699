/** For 0.26.0: checks a client of that release in a cluster whose servers are all upgraded. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { allocationsOf, untilStatus } from './content.ts'
import { type Daemon, until } from './daemon.ts'

const add = async ({ client }: Daemon, options: { readonly private?: boolean } = {}): Promise<string> =>
  (await Array.fromAsync(client.add([{ path: 'file', content: randomBytes(300_000) }], options))).at(-1)!.cid!

/** It gets no private content, can read every answer, and its uploads stay public. The operators' tree must exist. */
export async function assertOldClientIsLeftOut(old: Daemon, server: Daemon): Promise<void> {
  await until('the servers leave the client out', async () =>
    (await Array.fromAsync(server.client.members())).some(({ noPrivate }) => noPrivate === 'old-release')
  )
  const [secret, published] = [await add(server, { private: true }), await add(old)]
  assert.notEqual((await server.client.allocation(published)).pin.private, true)
  await untilStatus([old], published, 'pinned')
  const { root } = await server.client.files.status()
  const listed = await allocationsOf(old, 'linearizable')
  assert.deepEqual(
    [published, secret, root].filter((cid) => listed.has(cid)),
    [published]
  )
  for (const cid of [secret, root]) {
    await until(
      `the client has no copy of ${cid}`,
      async () => (await server.client.status(cid)).peerMap[old.id]?.status === 'remote'
    )
  }
  const errors = (await Array.fromAsync(old.client.statusAll())).flatMap(({ peerMap }) => Object.values(peerMap))
  assert.deepEqual(
    errors.filter(({ status }) => status === 'cluster_error'),
    []
  )
  await assert.rejects(old.client.files.list('/'), /the tree is private/)
  await old.client.unpin(secret)
  assert.match((await old.ctl('pin', 'ls', '--removed')).stdout, new RegExp(secret))
  assert.match((await server.ctl('doctor')).stdout, new RegExp(`private-holders .*still disclose.*${old.name}`))
}
