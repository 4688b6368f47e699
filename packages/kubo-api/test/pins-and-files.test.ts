/** Runs the proxy's commands for pins, files and links on blocks and pins in memory. */

import assert from 'node:assert/strict'
import type { IncomingMessage } from 'node:http'
import { beforeEach, describe, it } from 'node:test'
import { encode, type PBLink } from '@ipld/dag-pb'
import { type Pin, PinNotFoundError } from '@quorate/client/api'
import { type IpfsConnector, IpfsRequestError } from '@quorate/ipfs'
import { DAG_PB, RAW, UnixFsBlock } from '@quorate/ipfs/dag'
import * as fc from 'fast-check'
import { CID } from 'multiformats/cid'
import { sha256 } from 'multiformats/hashes/sha2'
import { examplePin, exampleStatus, fakePeer, peerA } from '../../service/test/api/rest/api-server.ts'
import { testCid } from '../../service/test/state/fixtures.ts'
import type { BytesAnswer, Declared, JsonAnswer, ProxyCall } from '../src/commands.ts'
import { contentCommands } from '../src/content-commands.ts'
import { linkCommands } from '../src/link-commands.ts'
import { pinCommands } from '../src/pin-commands.ts'
import { pinListCommands } from '../src/pin-lists.ts'
import { argumentsOf, readCall } from '../src/read-call.ts'
import { blocksOf } from '../src/reading.ts'
import { storeBlock } from '../src/storing.ts'

const blocks = new Map<string, Uint8Array>()
const pins = new Map<string, Pin>()

async function put(code: number, bytes: Uint8Array): Promise<CID> {
  const cid = CID.createV1(code, await sha256.digest(bytes))
  blocks.set(String(cid), bytes)
  return cid
}
const node = (Data: number[], Links: PBLink[] = []) => put(DAG_PB, encode({ Data: Uint8Array.from(Data), Links }))
const folder = (entries: Record<string, CID>) =>
  node(
    [0x08, 1],
    Object.entries(entries).map(([Name, Hash]) => ({ Name, Hash, Tsize: 4 }))
  )

const leaf = await put(RAW, Buffer.from('leaf'))
const absent = CID.createV1(RAW, await sha256.digest(Buffer.from('absent')))
/** The file "hi" with the mode 640, and the time 100 s and 5 ns. */
const dated = await node([0x08, 2, 0x12, 2, 104, 105, 0x18, 2, 0x38, 0xa0, 3, 0x42, 7, 0x08, 100, 0x15, 5, 0, 0, 0])
const inner = await folder({ leaf })
const root = await folder({ a: inner, b: dated, c: inner })
const broken = await folder({ absent })

const tree = await folder({ broken, ipfs: root })

const pinning = fakePeer({
  async pinPath(path, options) {
    const pin = { ...examplePin, ...options, cid: path.slice('/ipfs/'.length) }
    pins.set(pin.cid, pin)
    return pin
  },
  async unpinPath(path) {
    pins.delete(path.slice('/ipfs/'.length))
    return examplePin
  },
  async allocation(cid) {
    if (!pins.has(cid)) throw new PinNotFoundError()
    return { pin: pins.get(cid)!, stale: false }
  },
  async *allocations() {
    yield* pins.values()
  },
  blocks: {
    async *read(_purpose, cids) {
      for (const cid of cids) yield { cid, bytes: blocks.get(String(cid)) }
    }
  }
})
const peer = { ...pinning, files: { version: async () => ({ root: String(tree), revision: 1 }) } } as typeof pinning
const connector = {
  resolve: async () => String(root),
  getBlock: async (cid: string) => blocks.get(cid) ?? Promise.reject(new IpfsRequestError('absent', 'not-found'))
} as unknown as IpfsConnector
const commands = Object.assign(
  {},
  ...[contentCommands, linkCommands, pinCommands, pinListCommands].map((of) => of({ peer, connector }))
) as Record<string, Declared>

/** The answer as it is sent. */
async function text(url: string): Promise<string> {
  const request = { url: `/${url}`, headers: {} } as IncomingMessage
  const declared = commands[url.split('?')[0]!]!
  const signal = new AbortController().signal
  const answer = await declared.run(await readCall(declared, { ...argumentsOf(request), request, signal }))
  if ('bytes' in answer) return String(Buffer.concat(await Array.fromAsync((answer as BytesAnswer).bytes)))
  if ('json' in answer) return (await Array.fromAsync((answer as JsonAnswer).json)).join('')
  const items = Symbol.asyncIterator in answer ? await Array.fromAsync(answer as AsyncIterable<object>) : [answer]
  return items.map((item) => JSON.stringify(item)).join('\n')
}
const lines = async (url: string) =>
  (await text(url))
    .split('\n')
    .filter(Boolean)
    .map((line) => JSON.parse(line))

describe("the proxy's commands for pins", () => {
  beforeEach(() => pins.clear())
  const listed = async (query: string) =>
    Object.fromEntries((await lines(`pin/ls?s=1&${query}`)).map(({ Cid, Type }) => [Cid, Type]))

  it('changes nothing if one argument is bad', async () => {
    await assert.rejects(text(`pin/add?arg=${root}&arg=nonsense`), /invalid path/)
    await assert.rejects(text(`pin/add?arg=${root}&arg=${broken}&offline=true`), /ipld: could not find/)
    assert.equal(pins.size, 0)
    await text(`pin/add?arg=${root}`)
    await assert.rejects(text(`pin/add?arg=${leaf}&arg=${root}&recursive=False`), /already pinned recursively/)
    await assert.rejects(text(`pin/rm?arg=${root}&arg=${leaf}`), /not pinned or pinned indirectly/)
    await assert.rejects(text(`pin/rm?arg=${root}&r=false`), /is pinned recursively/)
    assert.deepEqual(await listed('type=recursive'), { [`${root}`]: 'recursive' })
  })

  it('lists indirect pins', async () => {
    await text(`pin/add?arg=${root}`)
    await text(`pin/add?arg=${inner}&recursive=False`)
    const indirect = { [`${leaf}`]: 'indirect', [`${dated}`]: 'indirect' }
    assert.deepEqual(await listed('type=indirect'), indirect)
    assert.deepEqual(await listed('type=all'), { ...indirect, [`${root}`]: 'recursive', [`${inner}`]: 'direct' })
    assert.deepEqual(await listed(''), await listed('type=all'))
    assert.deepEqual(await listed(`arg=${leaf}`), { [`${leaf}`]: `indirect through ${root}` })
    await assert.rejects(listed(`arg=${broken}`), /is not pinned$/)
  })

  it('lists and finds indirect pins among any number of blocks', async () => {
    const links = Array.from({ length: 31_000 }, (_, at) => ({ Hash: CID.parse(testCid(at)) }))
    const wide = await node([0x08, 2], [...links, { Hash: leaf }].reverse())
    await text(`pin/add?arg=${wide}`)
    assert.equal((await lines('pin/ls?s=1&type=all')).length, 31_002)
    assert.deepEqual(await listed(`arg=${leaf}`), { [`${leaf}`]: `indirect through ${wide}` })
  })

  it('fails if it cannot traverse a pin whose holder is down', async (t) => {
    await text(`pin/add?arg=${await folder({ lost: CID.createV1(DAG_PB, absent.multihash) })}`)
    assert.equal(Object.keys(await listed('')).length, 2)
    const peerMap = { [peerA]: { ...exampleStatus.peerMap[peerA]!, status: 'cluster_error' } }
    t.mock.method(peer.pins, 'status', async () => ({ ...exampleStatus, peerMap }))
    await assert.rejects(listed(''), /cannot list all blocks/)
    assert.equal(Object.keys(await listed('offline=true')).length, 2)
  })

  it('does not take the copies of a direct pin for those of a recursive pin', async (t) => {
    const late = await put(RAW, Buffer.from('late'))
    const above = await folder({ late })
    blocks.delete(String(late))
    await text(`pin/add?arg=${above}&recursive=false`)
    const copiesOf = t.mock.method(peer, 'copiesOf')
    copiesOf.mock.mockImplementationOnce(async () => put(RAW, Buffer.from('late')).then(() => ({ type: 'reached' })), 2)
    await text(`pin/add?arg=${above}`)
    assert.equal(copiesOf.mock.callCount(), 3)
  })

  it('waits for the copies of a pinned block, and of its DAG if that is small and complete', async (t) => {
    const putBlocks = async () => ({ release: () => undefined })
    const attempt = async () => new AsyncDisposableStack()
    const parts = { peer: { ...peer, pins: { ...peer.pins, attempt } }, connector: { putBlocks } as never }
    t.mock.method(parts.peer.pins, 'pin', async (cid: string) => ({ ...examplePin, cid }))
    const asked: string[] = []
    t.mock.method(parts.peer, 'copiesOf', async (cid: string) => ({
      type: asked.push(cid) % 2 ? 'waiting' : 'reached'
    }))
    const leaves = await Promise.all(Array.from({ length: 64 }, (_, at) => put(RAW, Buffer.of(at))))
    const large = await folder(Object.fromEntries(leaves.map((cid, at) => [`a${at + 10}`, cid])))
    for (const cid of [leaf, root, broken, large])
      await storeBlock(parts, { cid, bytes: blocks.get(String(cid))! }, true, t.signal)
    const alone = [broken, large].map(({ multihash }) => CID.createV1(RAW, multihash))
    assert.deepEqual(
      asked,
      [leaf, root, ...alone].flatMap((cid) => [`${cid}`, `${cid}`])
    )
  })

  it('verifies pins by their blocks', async () => {
    await text(`pin/add?arg=${root}&arg=${broken}`)
    const [whole, other] = await lines('pin/verify?verbose=true')
    assert.deepEqual(whole, { Cid: `${root}`, Ok: true })
    assert.deepEqual([other.Cid, other.Ok, other.BadNodes[0].Cid], [`${broken}`, undefined, `${absent}`])
  })
})

describe("the proxy's commands for files and links", () => {
  it('shows mode and time only if the block has them', async () => {
    const [{ Mode, Mtime, MtimeNsecs, Size }] = await lines(`files/stat?arg=/ipfs/${root}/b`)
    assert.deepEqual([Mode, Mtime, MtimeNsecs, Size], ['0640', 100, 5, 2])
    const [{ Objects }] = await lines(`ls?arg=${root}&arg=${inner}`)
    const [a, b] = Objects[0].Links
    assert.deepEqual([a.Mode, b.Mode, b.ModTime], [0, 0o640, '1970-01-01T00:01:40.000000005Z'])
  })

  it('reads below /ipfs/ and /ipns/', async () => {
    assert.equal(await text(`files/read?arg=/ipfs/${root}/a/leaf&o=1&n=2`), 'ea')
    assert.equal(await text('cat?arg=/ipns/example.org/b'), 'hi')
  })

  it('reads the tree, and does not take an unreadable folder for a missing file', async () => {
    assert.equal(await text('files/read?arg=/ipfs/./x/../a/leaf'), 'leaf')
    await assert.rejects(text('files/stat?arg=/ipfs/missing'), /invalid path/)
    await assert.rejects(text('files/ls?arg=/ipfs/missing'), { message: 'file does not exist' })
    await assert.rejects(text('files/ls?arg=/ipfs/b/below'), /Not a directory/)
    await assert.rejects(text('files/ls?arg=/broken/absent/below'), /no peer has sent the block.*files repair/)
  })

  it("names what is missing in Kubo's words", async () => {
    for (const cid of [root, await node([0x09, 1])])
      await assert.rejects(text(`cat?arg=${cid}/x`), { message: `no link named "x" under ${cid}` })
    await assert.rejects(text(`cat?arg=${absent}&offline=true`), new RegExp(`ipld: could not find ${absent}`))
  })

  it('stops waiting for a block that no node can supply', { timeout: 30_000 }, async () => {
    const alone = {
      embedded: { readStored: async () => [], isOutOfReach: async () => true },
      getBlock: (_cid: string, { signal }: { signal: AbortSignal }) =>
        new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
    } as unknown as IpfsConnector
    const call = { signal: new AbortController().signal, query: new URLSearchParams() } as ProxyCall
    await assert.rejects(blocksOf(alone, call).read(absent), /ipld: could not find/)
  })

  it('lists references depth first, down to a depth', async () => {
    const names = async (query: string) =>
      (await lines(`refs?arg=${root}&format=<linkname>&r=true&${query}`)).map(({ Ref }) => Ref).join(' ')
    assert.equal(await names(''), 'a leaf b c leaf')
    assert.equal(await names('unique=true'), 'a leaf b')
    assert.equal(await names('max-depth=1'), 'a b c')
  })

  it('reads any data of a node, or names the block as malformed', async () => {
    const check = (Data: Uint8Array): void => {
      try {
        assert.equal(typeof new UnixFsBlock(root, encode({ Data, Links: [] })).size, 'number')
      } catch (error) {
        assert.ok(error instanceof IpfsRequestError, String(error))
      }
    }
    const tails = fc.uint8Array({ maxLength: 12, max: 0x42 }).map((tail) => Uint8Array.of(0x08, 2, ...tail))
    await fc.assert(fc.property(fc.oneof(fc.uint8Array(), tails), check), { numRuns: 500 })
  })
})
