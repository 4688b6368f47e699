/** The name that an upload with `auto-name` gives to its pin. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import { defaultAddOptions } from '@quorate/client/api'
import { importFiles } from '@quorate/ipfs/import'
import { TopNames } from '../../../src/content/upload/default-name.ts'
import { fileOf, openServer } from '../../pins/single-server.ts'

async function* entriesAt(...paths: string[]) {
  for (const path of paths) yield { path, type: 'file' as const, content: fileOf(5) }
}

it('joins the top-level names of an upload into a short, well-formed text', async () => {
  const nameOf = async (...paths: string[]): Promise<string> => {
    const names = new TopNames()
    await Array.fromAsync(names.watch(entriesAt(...paths)))
    return names.text
  }
  assert.equal(await nameOf('site', 'site/a', 'site/b/c'), 'site')
  assert.equal(await nameOf('a.txt', 'site/a', 'site/b'), 'a.txt, site')
  assert.equal(await nameOf(''), '')
  assert.equal(await nameOf('caf\udce9'), 'caf\ufffd')
  assert.equal(await nameOf('x'.repeat(10_000), 'y'), `${'x'.repeat(254)}…`)
})

it('gives each of several roots its own name, and a wrapping folder all names', async () => {
  async function* entries() {
    for (const path of ['a.txt', 'site/b'])
      yield { path, type: 'file' as const, content: ReadableStream.from([Buffer.from(path)]) }
  }
  const namesOf = async (wrapWithDirectory: boolean): Promise<string[]> => {
    const names = new TopNames()
    const events = await Array.fromAsync(
      importFiles(names.watch(entries()), { ...defaultAddOptions, wrapWithDirectory })
    )
    const outputs = events.flatMap((event) => ('output' in event ? [event.output] : []))
    for (const output of outputs) names.note(output)
    return outputs.filter(({ place }) => place?.isTop).map(({ cid }) => names.nameOf(cid!))
  }
  assert.deepEqual(await namesOf(false), ['a.txt', 'site'])
  assert.deepEqual(await namesOf(true), ['a.txt, site'])
})

it('names a sharded upload and its shards, and keeps that name when the content is uploaded again', async (t) => {
  const cluster = await openServer(t)
  const options = { ...defaultAddOptions, shard: true, shardSizeBytes: 1024 * 1024 }
  for (const path of ['first', 'second']) {
    const names = new TopNames()
    await Array.fromAsync(cluster.uploads.add(names.watch(entriesAt(path)), options, {}, names))
    const listed = new Set((await cluster.list()).map(({ name }) => name))
    assert.deepEqual([...listed].sort(), ['first', 'first-shard-0', 'first-shard-1'])
  }
})
