/** Tests uploads with so many files that the importer packs the directories that it has left. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import type { AddEntry } from '../../src/types.ts'
import { file, importAll } from './uploads.ts'

const small = (path: string): AddEntry => ({ ...file(path, path), bytes: Buffer.from(path) })
const filler = () => Array.from({ length: 10_000 }, (_, at) => small(`top/filler/${at % 50}/${at}`))
const inFolder = (folder: string) => ['é', '日本', 'a', 'b', 'sub/c'].map((name) => small(`top/${folder}/${name}`))

it('gives the same CID whether directories are packed or not, also if the upload returns to them', async () => {
  const entries = () => [
    ...inFolder('x'),
    ...inFolder('y'),
    small('top/x/sub/late'),
    ...inFolder('z'),
    small('top/x/d')
  ]
  const early = await importAll([...entries(), ...filler()], { emptyDirs: false })
  const late = await importAll([...filler(), ...entries()], { emptyDirs: false })
  assert.equal(late.root, early.root)
})

it('refuses a path that conflicts with a file in a packed directory', async () => {
  const before = () => [...filler(), ...inFolder('x'), ...inFolder('y')]
  await assert.rejects(importAll([...before(), small('top/x/a')]), /more than one entry "x\/a"/)
  await assert.rejects(importAll([...before(), small('top/x/a/b')]), /below a file/)
})
