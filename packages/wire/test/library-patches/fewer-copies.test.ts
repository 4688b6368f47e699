/** Tests `fewerCopies` with a cipher that only appends a tag. `fast-noise.test.ts` tests it with the real one. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { describe, it } from 'node:test'
import type { ConnectionEncrypter } from '@libp2p/interface'
import { Uint8ArrayList } from 'uint8arraylist'
import { type Bytes, fewerCopies } from '../../src/library-patches/fewer-copies.ts'

const TAG = Buffer.alloc(16, 7)

class Connection {
  readonly decrypted: (readonly [sealed: Bytes, ...memory: unknown[]])[] = []
  readonly handshake = {
    encrypt: (text: Bytes): Bytes => new Uint8ArrayList(text, TAG),
    decrypt: (...given: readonly [sealed: Bytes, ...memory: unknown[]]): Bytes => {
      this.decrypted.push(given)
      return given[0]
    }
  }
  encrypt(_text: Bytes): Bytes {
    return assert.fail('the library has encrypted')
  }
  decrypt(_sealed: Bytes): Bytes {
    return Buffer.from('by the library')
  }
}

async function secured(): Promise<Connection> {
  const connection = new Connection()
  const encrypter = fewerCopies(
    () => ({ secureOutbound: async () => ({ connection }) }) as unknown as ConnectionEncrypter
  )
  await encrypter({}).secureOutbound({} as never)
  return connection
}

describe('fewerCopies', () => {
  it('sends a long text in one chunk, as messages of at most 65,535 bytes after their lengths', async () => {
    const text = randomBytes(100_000)
    const sent = (await secured()).encrypt(new Uint8ArrayList(text.subarray(0, 70_000), text.subarray(70_000)))
    const first = 65_535 - TAG.length
    const messages = [
      Buffer.from([0xff, 0xff]),
      text.subarray(0, first),
      TAG,
      Buffer.from([(100_000 - first + TAG.length) >> 8, (100_000 - first + TAG.length) & 0xff]),
      text.subarray(first),
      TAG
    ]
    assert.ok(sent instanceof Uint8Array)
    assert.deepEqual(Buffer.from(sent), Buffer.concat(messages))
  })

  it('decrypts a large message as it has arrived, without memory for the text', async () => {
    const connection = await secured()
    const sealed = new Uint8ArrayList(randomBytes(500), randomBytes(500))
    connection.decrypt(sealed)
    assert.deepEqual(connection.decrypted, [[sealed]])
  })

  it('leaves small messages to the library', async () => {
    const connection = await secured()
    assert.equal(Buffer.from(connection.decrypt(randomBytes(799)).subarray()).toString(), 'by the library')
    assert.deepEqual(connection.decrypted, [])
  })
})
