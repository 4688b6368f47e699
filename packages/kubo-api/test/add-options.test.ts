import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { ADD_OPTIONS, addOptionsOf } from '../src/add-options.ts'
import { readOptions } from '../src/options.ts'

function read(text: string) {
  const query = new URLSearchParams(text)
  return addOptionsOf(readOptions(ADD_OPTIONS, query), query)
}

describe("the options of Kubo's add", () => {
  it('are refused by name if they cannot be obeyed', () => {
    assert.throws(() => read('nocopy'), /--nocopy=true is not supported/)
    assert.throws(() => read('hash=sha3-256&cid-version=0'), { message: 'CIDv0 only supports sha2-256' })
    assert.throws(() => read('pin=false&pin-name=a'), /pin-name option requires pin/)
    for (const mode of ['099', '-1', 'rwx', '4294967296']) assert.throws(() => read(`mode=${mode}`), /"-mode"/)
    assert.throws(() => read('trickle=yes'), /could not convert value "yes"/)
    assert.throws(() => read('profile=new'), /"new" is none of/)
    assert.deepEqual(read('inline=false&inline-limit=32&mtime=0&mode=0&empty-dirs=true'), read(''))
  })

  it('are obeyed in each spelling', () => {
    const { layout, chunker, wrapWithDirectory, rawLeaves, noPin } = read('t=1&s=size-9&w&raw-leaves=TRUE&pin=0')
    assert.deepEqual([layout, chunker, wrapWithDirectory, rawLeaves, noPin], ['trickle', 'size-9', true, true, true])
    assert.equal(read('profile=unixfs-v1-2025').chunker, 'size-1048576')
    for (const mode of ['420', '0644', '0o644', '0x1a4']) assert.equal(read(`mode=${mode}`).fileMode, 0o644)
  })

  it("leave the cluster's own parameters in force", () => {
    const options = read(
      'replication-min=2&name=n&meta-a=b&local=true&shard=true&no-pin=true&layout=trickle&mode=recursive'
    )
    const { replicationFactorMin, name, metadata, local, shard, noPin, layout } = options
    assert.deepEqual([replicationFactorMin, name, { ...metadata }, layout], [2, 'n', { a: 'b' }, 'trickle'])
    assert.ok(local && shard && noPin)
  })
})
