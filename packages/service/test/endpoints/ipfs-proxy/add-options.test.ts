import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { readKuboAddOptions } from '../../../src/endpoints/ipfs-proxy/add-options.ts'

const read = (query: string) => readKuboAddOptions(new URLSearchParams(query))

describe("the options of Kubo's add", () => {
  it('are refused if the cluster would give the content another CID', () => {
    const queries = [
      'mtime=5',
      'mtime-nsecs=5',
      'mode=420',
      'inline',
      'preserve-mode=1',
      'max-file-links=9',
      'empty-dirs=false'
    ]
    for (const query of queries)
      assert.throws(() => read(query), new RegExp(`${query.split('=')[0]}.* is not supported`))
    assert.throws(() => read('trickle=yes'), /"yes" is neither true nor false/)
    assert.throws(() => read('profile=new'), /"new" is none of/)
    assert.deepEqual(read('inline=false&inline-limit=32&mtime=0&mode=0&empty-dirs=true'), read(''))
  })

  it('are obeyed in each spelling', () => {
    const { layout, chunker, wrapWithDirectory, rawLeaves, noPin } = read('t=1&s=size-9&w&raw-leaves=TRUE&pin=0')
    assert.deepEqual([layout, chunker, wrapWithDirectory, rawLeaves, noPin], ['trickle', 'size-9', true, true, true])
    assert.equal(read('profile=unixfs-v1-2025').chunker, 'size-1048576')
  })
})
