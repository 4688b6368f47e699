/** Judges a target as another program would: by its manifests and CAR files, without indexes. */

import assert from 'node:assert/strict'
import { gunzipSync } from 'node:zlib'
import { CarBufferReader } from '@ipld/car/buffer-reader'
import { blockKey, inlineBytes, linksOf, matchesCid } from '@quorate/ipfs/dag'
import { CID } from 'multiformats/cid'
import { listBackups } from '../../src/list.ts'
import { MemoryTarget } from './memory-target.ts'

export const signal: AbortSignal = new AbortController().signal

export const storedBlocks = (target: MemoryTarget): { cid: CID; bytes: Uint8Array }[] =>
  target.paths('blocks').flatMap((path) => CarBufferReader.fromBytes(target.files.get(path)!.bytes).blocks())

/** Asserts that each backup that is listed as complete has all its content. @returns their IDs */
export async function assertWhole(target: MemoryTarget, message = ''): Promise<string[]> {
  if (!target.files.has('quorate-backup.json')) return []
  const now = target.copy()
  const { backups, damaged } = await listBackups(new MemoryTarget(now.files), signal)
  assert.deepEqual(damaged, [], message)
  const intact = storedBlocks(now).filter(({ cid, bytes }) => matchesCid(cid, bytes))
  const content = new Map(intact.map(({ cid, bytes }) => [blockKey(cid), bytes]))
  const read = (path: string): Buffer => now.files.get(path)?.bytes ?? assert.fail(`${path} is missing. ${message}`)
  const visit = (cid: CID, isRecursive: boolean): void => {
    const bytes = inlineBytes(cid) ?? content.get(blockKey(cid)) ?? assert.fail(`${cid} is missing. ${message}`)
    if (isRecursive) for (const link of linksOf(cid, bytes)) visit(link, true)
  }
  const complete = backups.filter(({ isComplete }) => isComplete)
  for (const { id, pinCount } of complete) {
    const files: string[] = JSON.parse(read(`backups/${id}.json`).toString()).pin_files
    const lines = files.flatMap((path) => gunzipSync(read(path)).toString().trimEnd().split('\n'))
    assert.equal(lines.length, pinCount, message)
    for (const { cid, type, max_depth } of lines.map((line) => JSON.parse(line)))
      if (type !== 'meta-pin') visit(CID.parse(cid), max_depth !== 0)
  }
  return complete.map(({ id }) => id)
}
