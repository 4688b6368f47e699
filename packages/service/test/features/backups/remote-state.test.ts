/** A client retries a call of a backup that its servers refuse. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { RpcRefusedError } from '@quorate/wire'
import { ServerLink } from '../../../src/client-role/server-link.ts'
import type { PeerRpc } from '../../../src/cluster/rpc/peer-rpc.ts'
import { remoteBackupState } from '../../../src/features/backups/remote-state.ts'
import { silent } from '../../cluster/consensus/fakes.ts'

const { signal } = new AbortController()

function stateOf(isRefused: () => boolean, findMs = 0) {
  const rpc = {
    async *stream(server: string, { name }: { name: string }) {
      if (isRefused()) throw new RpcRefusedError('forbidden', server, 'refused')
      yield name
    }
  } as unknown as PeerRpc
  const link = new ServerLink({ rpc, servers: () => ['a'], logger: silent })
  // By default, the client gives up after the first round, instead of after ten seconds.
  const ask = link.ask.bind(link)
  link.ask = (what, options, work) => ask(what, { ...options, findMs }, work)
  return remoteBackupState({ rpc, link, writeTimeoutMs: 1000 } as never)
}

for (const list of ['owners', 'series'] as const) {
  it(`reports a refusal of the client as a failure to read the ${list}`, () =>
    assert.rejects(Array.fromAsync(stateOf(() => true)[list]({ signal })), { code: 'consensus-unavailable' }))

  it(`reads the ${list} after a refusal that has passed`, async () => {
    let calls = 0
    assert.deepEqual(await Array.fromAsync(stateOf(() => calls++ === 0, 5000)[list]({ signal })), [`Backup.${list}`])
  })
}
