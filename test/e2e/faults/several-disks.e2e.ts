/** A peer with three disks loses one under load. `../support/several-disks.ts` has the steps, because they need a mount namespace. */

import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { inNamespaces, whyNoNamespaces } from '../../nemesis/sandbox.ts'
import { run } from '../support/daemon.ts'

const script = fileURLToPath(new URL('../support/several-disks.ts', import.meta.url))
const skip = (await whyNoNamespaces()) ?? false

it('a peer repairs the loss of a disk by itself, and changes its disks at a reload', { skip }, async (t) => {
  const temporary = await mkdtemp(join(tmpdir(), 'quorate-disks-'))
  t.after(() => rm(temporary, { recursive: true, force: true }))
  const command = inNamespaces([process.execPath, '--conditions=quorate-source', script])
  const { code, stderr } = await run(command, [], { env: { TMPDIR: temporary }, timeoutMs: 240_000 })
  assert.equal(code, 0, stderr)
})
