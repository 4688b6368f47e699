/** Two private datacenters, of which only one may read in the other. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { it } from '../../platform/suite.ts'
import { readContent } from '../support/content.ts'
import { Daemon, freePort, secret, until } from '../support/daemon.ts'

async function add({ client }: Daemon): Promise<{ cid: string; content: Buffer }> {
  const content = randomBytes(1000)
  let cid = ''
  for await (const added of client.add([{ path: 'file', content }])) cid = added.cid ?? cid
  return { cid, content }
}

it('a private datacenter gives content to one that may read, and not to one in which it may read itself', async () => {
  await using parts = new AsyncDisposableStack()
  const init = async (name: string, env: NodeJS.ProcessEnv): Promise<Daemon> =>
    parts.adopt(await Daemon.init({ name, env }), (daemon) => daemon.remove())
  const wideAreaSecret = secret()
  const wideArea = (port: number) => ({
    CLUSTER_WAN_SECRET: wideAreaSecret,
    CLUSTER_WAN_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}`
  })
  const port = await freePort()
  const open = { CLUSTER_SECRET: secret(), CLUSTER_DATACENTER: 'open' }
  const closed = { CLUSTER_SECRET: secret(), CLUSTER_DATACENTER: 'closed' }
  const nobody = { CLUSTER_WAN_MAYREAD: 'nobody', CLUSTER_WAN_MAYPIN: 'nobody' }
  const [openServer, openClient, closedServer] = await Promise.all([
    init('a1', { ...open, ...wideArea(port) }),
    init('a2', { ...open, CLUSTER_WAN_LISTENMULTIADDRESS: '' }),
    init('b1', { ...closed, ...wideArea(await freePort()), ...nobody })
  ])
  await Promise.all([openServer.start().ready(), closedServer.start().ready()])
  await openClient.start(['--client', '--bootstrap', openServer.address]).ready()
  const joined = await closedServer.ctl('join', '--wan', `127.0.0.1:${port}`)
  assert.equal(joined.code, 0, joined.stderr)

  const [shared, kept] = [await add(openClient), await add(closedServer)]
  const reader = (await closedServer.client.id()).ipfs.id!
  await until('the client knows the reader', async () =>
    (await readFile(join(openClient.folder, 'ipfs-nodes.json'), 'utf8')).includes(reader)
  )
  assert.deepEqual(await readContent(closedServer, shared.cid), shared.content)
  const signal = AbortSignal.timeout(2000)
  await assert.rejects(fetch(`${openServer.api}/ipfs/${kept.cid}`, { signal }), { name: 'TimeoutError' })
})
