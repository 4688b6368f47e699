import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { it } from 'node:test'
import { bytesOfName, nameOfBytes, unescapeName } from '../src/byte-names.ts'

it('keeps any bytes in a name, and the characters between them', () => {
  for (let seed = 0; seed < 500; seed++) {
    const noise = createHash('md5').update(`${seed}`).digest()
    const bytes = Buffer.concat([noise, Buffer.from('é💩\uFFFD'), noise.subarray(0, seed % 5)])
    const name = nameOfBytes(bytes)
    assert.deepEqual(bytesOfName(name), bytes)
    assert.ok(name.includes('é💩\uFFFD'))
    assert.equal(unescapeName(bytes.toString('hex').replace(/../g, '%$&')), name)
  }
})
