import assert from 'node:assert/strict'
import { chmod, mkdir, stat, symlink } from 'node:fs/promises'
import { join } from 'node:path'
import { it } from 'node:test'
import { temporaryFolder } from '../../../../config/test/temporary-folder.ts'
import { closeStores } from '../../../src/node/data-folder/permissions.ts'
import { openCurrentGeneration } from '../../../src/state/store/generations.ts'

const modeOf = async (path: string): Promise<string> => ((await stat(path)).mode & 0o7777).toString(8)

it('creates the state for its owner only', async (context) => {
  const state = join(await temporaryFolder(context), 'state')
  await openCurrentGeneration(state)
  assert.equal(await modeOf(state), '700')
})

it('closes the stores of a folder that is open to all, and warns of one that it cannot change', async (context) => {
  const root = await temporaryFolder(context)
  const folders = [
    ['peer', 0o755, '751'],
    ['peer/state', 0o755, '700'],
    ['peer/ipfs', 0o2775, '2770'],
    ['peer/sockets', 0o755, '755'],
    ['disk', 0o755, '755'],
    ['disk/log', 0o775, '700'],
    ['disk/log.old.3', 0o755, '700']
  ] as const
  for (const [name, mode] of folders) {
    await mkdir(join(root, name))
    await chmod(join(root, name), mode)
  }
  // A loop fails for every user, unlike a folder of another owner.
  await symlink('tracker', join(root, 'peer/tracker'))
  const warn = context.mock.fn()
  await closeStores(join(root, 'peer'), join(root, 'disk/log'), { warn })
  for (const [name, , mode] of folders) assert.equal(await modeOf(join(root, name)), mode, name)
  assert.equal(warn.mock.callCount(), 1)
  assert.match(JSON.stringify(warn.mock.calls[0]!.arguments), /tracker.*cannot close/)
})
