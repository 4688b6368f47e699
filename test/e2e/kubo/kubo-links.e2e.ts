/** A peer finds the links that a real Kubo finds, in seeded random blocks that are not canonical. Kubo runs offline, without a daemon. */

import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { linksOf, parseCid } from '../../../packages/ipfs/src/dag/index.ts'
import { block } from '../../../packages/ipfs/test/blocks.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'

const BLOCKS = 60

let draws = 0
const randomBytes = (length: number): Buffer =>
  createHash('shake256', { outputLength: length }).update(`links ${draws++}`).digest()
const below = (limit: number): number => randomBytes(4).readUInt32BE() % limit
const pick = <T>(...choices: T[]): T => choices[below(choices.length)]!
const some = <T>(make: (at: number) => T): T[] => Array.from({ length: below(4) }, (_, at) => make(at))
const bytes = (...parts: (Uint8Array | string | number)[]): Buffer =>
  Buffer.concat(parts.map((part) => (typeof part === 'number' ? Buffer.of(part) : Buffer.from(part))))
/** Kubo reads the blocks that it lists, so links lead to these. They are git objects, and raw blocks too. */
const targets = Array.from({ length: 30 }, (_, at) => bytes('blob 1', 0, at))
const target = () => parseCid(block(pick(...targets)).cid)
const gitTarget = () =>
  createHash('sha1')
    .update(pick(...targets))
    .digest()

function head(major: number, value: number): Buffer {
  const power = below(4)
  return value < 24 && below(2) === 0
    ? bytes((major << 5) | value)
    : bytes((major << 5) | (24 + power), Buffer.alloc(2 ** power - 1), value)
}

function string(major: number, content: Uint8Array): Buffer {
  const whole = (part: Uint8Array) => bytes(head(major, part.length), part)
  if (below(4) > 0) return whole(content)
  return bytes((major << 5) | 31, whole(content.subarray(0, 1)), whole(content.subarray(1)), 0xff)
}

const group = (major: number, items: Buffer[]): Buffer =>
  below(2) === 0 ? bytes(head(major, items.length), ...items) : bytes((major << 5) | 31, ...items, 0xff)
const field = (name: string, value: Buffer): Buffer => bytes(string(3, bytes(name)), value)

function cbor(depth: number): Buffer {
  const link = () => bytes(head(6, 42), string(2, bytes(0, target().bytes)))
  const plain = () => pick(head(0, 1), head(1, 7), bytes(0xf7), bytes(0xf9, 0x7e, 0), bytes(0xc1, 5))
  const list = () => group(4, [...some(() => cbor(depth - 1)), link()])
  const map = () => group(5, [...some((at) => field(`${9 - at}`, cbor(depth - 1))), field('/', link())])
  const text = () => string(pick(2, 3), randomBytes(5))
  return depth === 0 ? pick(link, plain, text)() : pick(list, map, list, map, plain)()
}

function json(depth: number): string {
  const link = () => {
    const cid = target()
    const text = pick(`${cid}`, `${cid}`.toUpperCase(), `f${Buffer.from(cid.bytes).toString('hex')}`)
    return `{ "${pick('/', '\\/', '\\u002f')}" :\n"${text}"}`
  }
  if (depth === 0) return pick(link(), link(), '1.50', '-2E3', 'null', '"a\\"{"', '{"/":{"bytes":"AA"}}')
  const items = [...some(() => json(depth - 1)), link()]
  const comma = pick('', '', ',')
  return pick(`[${items}${comma}]`, `{${items.map((item, at) => `"${9 - at}":${item}`)}${comma}}`, `{"/":[${items}]}`)
}

function pb(): Buffer {
  const sized = (tag: number, value: Buffer) =>
    bytes(tag, pick(bytes(value.length), bytes(0x80 | value.length, 0)), value)
  const link = () => sized(0x12, bytes(sized(0x0a, bytes(target().bytes, pick('', 'x'))), sized(0x12, randomBytes(3))))
  const parts = [bytes(...some(link)), sized(0x0a, bytes(8, 1))]
  return bytes(...pick(parts, parts.toReversed()))
}

function jose(): Buffer {
  const part = (name: string) => field(name, string(2, randomBytes(9)))
  const signatures = field('signatures', group(4, [group(5, [part('protected'), part('signature')])]))
  const payload = field('payload', string(2, target().bytes))
  return group(5, pick([payload, signatures], [signatures, payload], [part('ciphertext'), part('iv')]))
}

function git(): Buffer {
  const id = () => gitTarget().toString('hex')
  const person = 'name <name@example.org> 1 +0000'
  const tag = () => `object ${id()}\ntype commit\ntag v1\ntagger ${person}\n\nobject ${id()}\n`
  const merged = pick('', `mergetag ${tag().replaceAll('\n', '\n ')}-----END PGP SIGNATURE-----\n`)
  const parents = some(() => `parent ${id()}\n`).join('')
  const [type, content] = pick<[string, Buffer]>(
    ['blob', bytes(tag())],
    ['tag', bytes(tag())],
    ['tree', bytes(...some((at) => bytes(pick('100644', '40000', '160000'), ` a ${at}`, 0, gitTarget())))],
    ['commit', bytes(`tree ${id()}\n${parents}author ${person}\ncommitter ${person}\n${merged}\nparent ${id()}\n`)]
  )
  return bytes(`${type} ${content.length}`, 0, content)
}

describe('the links of a block', { skip: withoutKubo }, () => {
  let kubo: Kubo
  async function put(blocks: readonly Buffer[], option: string): Promise<string[]> {
    // Kubo takes the files in the order of their names.
    const files = blocks.map((_, at) => join(kubo.folder, `${1000 + at}.block`))
    await Promise.all(files.map((file, at) => writeFile(file, blocks[at]!)))
    return (await kubo.ipfs('--offline', 'block', 'put', option, ...files)).split('\n')
  }
  before(async () => {
    kubo = await Kubo.init()
    for (const hash of ['sha2-256', 'sha1']) await put(targets, `--mhtype=${hash}`)
  })
  after(() => kubo?.remove())

  const codecs = {
    'dag-cbor': () => cbor(3),
    'dag-json': () => bytes(json(2), pick('', '\n')),
    'dag-pb': pb,
    'dag-jose': jose,
    'git-raw': git
  }
  for (const [codec, make] of Object.entries(codecs)) {
    it(`are those that Kubo finds in ${codec}`, async () => {
      const blocks = Array.from({ length: BLOCKS }, make)
      const cids = await put(blocks, `--cid-codec=${codec}`)
      const theirs = await kubo.ipfs('--offline', 'refs', '--format=<src> <dst>', ...cids)
      const ours = cids.flatMap((cid, at) => linksOf(parseCid(cid), blocks[at]!).map((link) => `${cid} ${link}`))
      assert.ok(ours.length > BLOCKS / 2)
      assert.deepEqual(ours.sort(), theirs.split('\n').sort())
    })
  }
})
