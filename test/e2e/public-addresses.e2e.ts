/** Rented servers often have a public address and no private one. Machines in a LAN have only a private one. */

import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { inNamespaces, whyNoNamespaces } from '../nemesis/sandbox.ts'
import { defaultPrograms, run } from './support/daemon.ts'

const missing = await whyNoNamespaces()

for (const [kind, network] of [
  ['public', '11.0.0'],
  ['private', '192.168.77']
] as const) {
  it(`two machines with only ${kind} addresses form a cluster and copy a file`, {
    skip: missing ?? false
  }, async (t) => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-e2e-public-'))
    t.after(() => rm(folder, { recursive: true, force: true }))
    const script = fileURLToPath(new URL('support/public-addresses.sh', import.meta.url))
    const { service, ctl } = defaultPrograms
    const { code, stdout, stderr } = await run(
      inNamespaces(['sh', script, folder, service.join(' '), ctl.join(' '), network]),
      [],
      {
        env: { CLUSTER_MDNSINTERVAL: '0s', CLUSTER_EMBEDDED_NETWORK: 'private' },
        timeoutMs: 180_000
      }
    )
    assert.equal(code, 0, stderr)
    for (const number of [1, 2])
      for (const port of [9096, 4001]) assert.ok(stdout.includes(`/ip4/${network}.${number}/tcp/${port}/`), stdout)
    assert.match(stdout, /^ +> \S+ +: PINNED/m)
  })
}
