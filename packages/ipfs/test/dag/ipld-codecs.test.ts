/** The codecs of documents, with random and hostile input. `test/e2e/kubo/kubo-dags.e2e.ts` compares them with Kubo. */

import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as dagCbor from '@ipld/dag-cbor'
import * as fc from 'fast-check'
import { unlimited } from '../../src/dag/allowance.ts'
import { CBOR, DAG_CBOR, DAG_JSON, DAG_PB, JSON_CODEC, parseCid } from '../../src/dag/cids.ts'
import { decodeDocument, encodeDocument } from '../../src/dag/ipld-codecs.ts'
import { IpfsRequestError } from '../../src/errors.ts'

const RUNS = { numRuns: 300 }
const LINK = parseCid('QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn')

const convert = async (bytes: Uint8Array | string, from: number, to = from): Promise<Buffer> =>
  Buffer.from(encodeDocument(to, (await decodeDocument(from, Buffer.from(bytes), unlimited)).value))

const { value: values } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 4 },
    fc.constantFrom(null, true, false, LINK),
    fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n),
    fc.double({ min: -1e9, max: 1e9, noNaN: true, noInteger: true }),
    fc.string({ unit: 'binary' }),
    fc.uint8Array(),
    fc.array(tie('value')),
    fc.dictionary(fc.string({ unit: 'binary', minLength: 2 }), tie('value'), { noNullPrototype: true })
  )
}))

it('gives the DAG-CBOR of the library again after DAG-JSON', () =>
  fc.assert(
    fc.property(values, async (value) => {
      const bytes = Buffer.from(dagCbor.encode(value))
      assert.deepEqual(await convert(await convert(bytes, DAG_CBOR, DAG_JSON), DAG_JSON, DAG_CBOR), bytes)
    }),
    RUNS
  ))

it('decodes any bytes, or refuses them as a bad request', () =>
  fc.assert(
    fc.property(fc.uint8Array(), fc.constantFrom(DAG_CBOR, DAG_JSON, DAG_PB, CBOR), (bytes, code) =>
      convert(bytes, code).then(
        () => true,
        (error) =>
          error instanceof IpfsRequestError && error.code === 'bad-request' && !(error.cause instanceof TypeError)
      )
    ),
    RUNS
  ))

it('refuses documents that need too much memory or time', async () => {
  await assert.rejects(convert('['.repeat(100_000), DAG_JSON), /more than 1000 levels/)
  await assert.rejects(convert(Buffer.alloc(100_000, 0x81), DAG_CBOR), /more than 1000 levels/)
  await assert.rejects(convert(Buffer.from('9bffffffffffffffff', 'hex'), DAG_CBOR), /unexpected EOF/)
  await assert.rejects(convert(Buffer.alloc(1_000_000, 0xa0).fill(0x9f, 0, 1), DAG_CBOR), /too many values/)
  await assert.rejects(convert('1'.repeat(1_000_000), DAG_JSON), /out of range/)
  const indented = `${'['.repeat(900)}${'0,'.repeat(30_000)}${']'.repeat(900)}`
  await assert.rejects(convert(indented, DAG_JSON, JSON_CODEC), /encoded document has more than/)
})

it('takes a block that is full of links, and counts its memory until it is disposed of', async () => {
  const bytes = Buffer.from(dagCbor.encode(Array(53_000).fill(LINK)))
  assert.deepEqual(await convert(await convert(bytes, DAG_CBOR, DAG_JSON), DAG_JSON, DAG_CBOR), bytes)
  let heldBytes = 0
  const document = await decodeDocument(DAG_CBOR, bytes, { ...unlimited, hold: (more) => (heldBytes += more) })
  assert.ok(heldBytes > 2 * bytes.length)
  document[Symbol.dispose]()
  assert.equal(heldBytes, 0)
})
