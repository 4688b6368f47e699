/** Nodes that know only the secret find each other on a local network. */

import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { inNamespaces, whyNoNamespaces } from '../nemesis/sandbox.ts'
import { defaultPrograms, run, secret } from './support/daemon.ts'

/** Replaces the public bootstrap nodes. No node listens there, so the servers can find each other only on the local network. */
const BOOTSTRAP = '/ip4/127.0.0.1/tcp/4001/p2p/12D3KooWQuEk5Tca3uc9sd6kQEESD4CuK9vGBh6PecipVsd2KzsL'

const missing = await whyNoNamespaces()

it('three servers form a cluster without any address', { skip: missing ?? false }, async () => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-e2e-auto-join-'))
  try {
    const script = fileURLToPath(new URL('support/local-network.sh', import.meta.url))
    const { service, ctl } = defaultPrograms
    const { code, stdout, stderr } = await run(
      inNamespaces(['sh', script, folder, service.join(' '), ctl.join(' ')]),
      [],
      {
        env: { CLUSTER_SECRET: secret(), CLUSTER_AUTOJOINBOOTSTRAP: BOOTSTRAP, CLUSTER_EMBEDDED_NETWORK: 'private' },
        timeoutMs: 180_000
      }
    )
    assert.equal(code, 0, stderr)
    for (const number of [1, 2, 3])
      assert.match(stdout, new RegExp(`^node${number} +10\\.94\\.0\\.${number}:9096 +alive +server`, 'm'))
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
})
