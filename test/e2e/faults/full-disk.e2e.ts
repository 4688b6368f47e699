/** Peers whose disks another program keeps full. `../support/full-disks.ts` has the steps, because they need a mount namespace. */

import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { inNamespaces, whyNoNamespaces } from '../../nemesis/sandbox.ts'
import { run } from '../support/daemon.ts'

const script = fileURLToPath(new URL('../support/full-disks.ts', import.meta.url))

describe('full disks', { skip: (await whyNoNamespaces()) ?? false }, () => {
  for (const count of [1, 3]) {
    it(`let a cluster of ${count} unpin, collect and restart, refuse new content, and recover`, async (t) => {
      const temporary = await mkdtemp(join(tmpdir(), 'quorate-full-'))
      t.after(() => rm(temporary, { recursive: true, force: true }))
      const command = inNamespaces([process.execPath, '--conditions=quorate-source', script])
      const { code, stderr } = await run(command, [`${count}`], { env: { TMPDIR: temporary }, timeoutMs: 240_000 })
      assert.equal(code, 0, stderr)
    })
  }
})
