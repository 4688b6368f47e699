// The library needs more than a minute for so many entries, so this test has a process and a time limit of its own.

import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { closeSync, mkdtempDisposableSync, openSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it } from 'node:test'
import { type BlockSource, openEntry } from '@quorate/ipfs/dag'
import { zipFile } from '../src/zip.ts'
import { Dags } from './hostile-dags.ts'

const skip = spawnSync('unzip', ['-v']).status !== 0 && 'unzip is not installed'
const options = { skip, timeout: 840_000 }

it('writes a ZIP file with more than 4 GiB in one file, and more than 65,535 entries', options, async () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'quorate-zip-'))
  const dags = new Dags()
  const blocks: BlockSource = { read: async (cid) => dags.blocks.get(cid.toString())!.bytes }
  const zeros = Buffer.alloc(1 << 20)
  const root = dags.folder([
    ['large', dags.repeatedFile(zeros, 65, 2)],
    ['many', dags.repeatedFolder(dags.block(Buffer.from('small')), 257, 2)]
  ])
  const archive = join(folder.path, 'a.zip')
  const file = openSync(archive, 'w')
  let at = 0
  for await (const piece of zipFile(await openEntry(root, blocks), 'top', blocks, new AbortController().signal)) {
    // The zeros stay a hole in the file.
    if (!zeros.equals(piece)) writeSync(file, piece, 0, piece.length, at)
    at += piece.length
  }
  closeSync(file)
  const unzip = (option: string, ...names: string[]): string =>
    String(execFileSync('unzip', [option, archive, ...names]))
  assert.match(unzip('-Zt'), new RegExp(`^${3 + 257 + 257 ** 2} files, ${65 ** 2 * 2 ** 20 + 5 * 257 ** 2} bytes`))
  assert.equal(unzip('-p', 'top/many/74/74'), 'small')
})
