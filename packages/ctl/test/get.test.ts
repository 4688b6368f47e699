/** `get`, `cat` and `ls` against a peer that serves unusual or hostile DAGs, lies, or breaks off. */

import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { createRequire, syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, it, mock } from 'node:test'
import * as fc from 'fast-check'
import { remove } from '../src/content/files.ts'
import { BadContentError, decodeNode } from '../src/content/unixfs.ts'
import { type Dag, type Entries, file, folder, raw, type Serving, serve, shard, symlink } from './dag.ts'
import { FakePeer, json, otherCid, type Run, run } from './harness.ts'

let [scratch, out, outside] = ['', '', '']
beforeEach(() => {
  scratch = fs.mkdtempSync(join(tmpdir(), 'quorate-get-'))
  out = join(scratch, 'out')
  outside = join(scratch, 'outside')
  fs.mkdirSync(outside)
})
afterEach(() => {
  mock.restoreAll()
  syncBuiltinESMExports()
  remove(Buffer.from(scratch))
})

/** Replaces a function of `node:fs` until the test ends, to imitate another file system. */
function imitate(name: keyof typeof fs, replacement: (...args: never[]) => unknown): void {
  mock.method(createRequire(import.meta.url)('node:fs'), name, replacement)
  syncBuiltinESMExports()
}

const refusing = (code: string) => (): never => {
  throw Object.assign(new Error(code), { code })
}

async function get(root: Dag, ...flags: string[]): Promise<Run> {
  await using peer = await serve({ root })
  return await run(peer, ['get', String(root.cid), '-o', out, ...flags])
}

const text = (...names: string[]): string => fs.readFileSync(join(out, ...names), 'utf8')
const names = (path: string): string[] => fs.readdirSync(path, { recursive: true, encoding: 'utf8' }).sort()
const modeOf = (name: string): number => fs.lstatSync(join(out, name)).mode & 0o7777
const succeeded = ({ code, out, err }: Run): void => assert.equal(code, 0, out + err)

function failed({ code, out, err }: Run, reason: RegExp, expected = 1): void {
  assert.equal(code, expected, out + err)
  assert.match(out + err, reason)
}

const nested = (count: number, first: Dag, wrap: (inner: Dag) => Dag): Dag =>
  Array.from({ length: count }).reduce<Dag>(wrap, first)

describe('get', () => {
  const mtime = [1_600_000_000, 123_000_000] as const
  const tree = folder(
    [
      ['empty', file('')],
      ['inlined', folder([['a', raw('far')]], { hash: 'identity' })],
      ['link', symlink('../outside', { mtime, mode: 0 })],
      ['locked', folder([['run', file('#!', [], { mode: 0o6755, mtime })]], { mode: 0o2555, mtime })],
      [
        'mixed',
        file('a', [raw('b', { hash: 'sha512' }), file('c', [raw('d', { hash: 'identity' })]), raw(''), raw('b')])
      ],
      [
        'sharded',
        shard([
          ['0Aone', raw('1')],
          ['1F', shard([['00two', raw('2')]])]
        ])
      ]
    ],
    { mode: 0o550, mtime }
  )

  it('restores every kind of entry with its mode and time, and succeeds a second time', async () => {
    const outsideMode = fs.statSync(outside).mode
    for (const flags of [[], [], ['--force']]) {
      succeeded(await get(tree, ...flags))
      assert.deepEqual(fs.readdirSync(out).sort(), ['empty', 'inlined', 'link', 'locked', 'mixed', 'sharded'])
      const files = ['empty', 'inlined/a', 'mixed', 'sharded/one', 'sharded/two']
      assert.deepEqual(
        files.map((name) => text(name)),
        ['', 'far', 'abcdb', '1', '2']
      )
      assert.equal(fs.readlinkSync(join(out, 'link')), '../outside')
      assert.deepEqual(['.', 'locked', 'locked/run'].map(modeOf), [0o550, 0o555, 0o755])
      for (const name of ['.', 'link', 'locked', 'locked/run'])
        assert.equal(fs.lstatSync(join(out, name), { bigint: true }).mtimeMs, 1_600_000_000_123n, name)
      assert.equal(fs.statSync(outside).mode, outsideMode)
    }
  })

  describe('of enough files for a second thread to write them', () => {
    const many: Entries = Array.from({ length: 300 }, (_, at) => [`f${at}`, file(`${at}`.repeat(at), [], { mtime })])

    it('restores them, and gives a read-only folder its time and mode afterwards', async () => {
      succeeded(await get(folder([['locked', folder(many, { mode: 0o555, mtime })]])))
      for (let at = 0; at < many.length; at++) assert.equal(text('locked', `f${at}`), `${at}`.repeat(at))
      for (const name of ['locked', 'locked/f299'])
        assert.equal(fs.statSync(join(out, name)).mtime.getTime(), 1_600_000_000_123)
      assert.equal(modeOf('locked'), 0o555)
    })

    it('writes none through a symbolic link of the same name', async () => {
      const link = symlink(join(outside, 'hit'))
      failed(await get(folder([...many, ['x', link], ['x', raw('1')]])), /"x" is missing.* twice/, 4)
      remove(Buffer.from(out))
      failed(await get(folder([...many, ['x', raw('1')], ['x', link], ['y', raw('2')]])), /"x" is missing.* twice/, 4)
      assert.deepEqual([names(outside), text('y')], [[], '2'])
    })
  })

  it('keeps the bytes of a name that is not UTF-8', { skip: process.platform !== 'linux' }, async () => {
    const name = Buffer.from([0x61, 0xff, 0xfe])
    succeeded(await get(folder([[name, raw('x')]])))
    assert.deepEqual(fs.readdirSync(out, 'buffer'), [name])
  })

  it('names a file after its path or label, and puts it into an existing folder', async () => {
    await using peer = await serve({ root: raw('hello') })
    succeeded(await run(peer, ['get', 'blog', '-o', outside]))
    assert.equal(fs.readFileSync(join(outside, 'blog'), 'utf8'), 'hello')
    failed(await run(peer, ['get', 'blgo', '-o', outside]), /"blgo" is neither a CID nor a label/)
    assert.deepEqual(names(outside), ['blog'])
  })

  const evil = raw('evil')
  const twice = (first: Dag, second: Dag): Entries => [
    ['a', first],
    ['a', second]
  ]
  const hostile: Readonly<Record<string, readonly [Entries, RegExp]>> = {
    ...Object.fromEntries(
      ['..', '.', '', '../outside/x', 'a/b', '/', 'a\0b'].map((name) => [
        `the name ${JSON.stringify(name)}`,
        [[[name, folder([['x', evil]])]], /unsafe name/]
      ])
    ),
    'the name .. in a shard': [[['s', shard([['00..', folder([['x', evil]])]])]], /unsafe name/],
    'a link without a target': [[['a', symlink('')]], /no valid target/],
    'the name of the work folder': [[['.quorate-partial', folder([['x', evil]])]], /work folder/],
    'a wrong size': [[['a', file('', [{ ...evil, size: 3 }])]], /not the part of a file/],
    'a folder inside a file': [[['a', file('', [folder([])])]], /not the part of a file/],
    'a file as a shard': [[['s', shard([['00', evil]])]], /not the part of a folder/],
    'a CBOR document': [[['a', raw('\xa0', {}, 0x71)]], /neither a file nor a folder/],
    'countless empty blocks': [
      [['a', nested(4, raw('', { hash: 'identity' }), (inner) => file('', Array(1000).fill(inner)))]],
      /empty blocks in a row/
    ]
  }
  for (const [what, [entries, reason]] of Object.entries(hostile))
    it(`refuses ${what}, and leaves nothing behind`, async () => {
      failed(await get(folder([['0', raw('fine')], ...entries]), '--force'), reason)
      assert.deepEqual(names(scratch), ['outside'])
    })

  const impossible: typeof hostile = {
    'a name twice': [twice(raw('1'), raw('2')), /occurs twice/],
    'a link and then a folder': [twice(symlink('../../../outside'), folder([['x', evil]])), /occurs twice/],
    'a link and then a file': [twice(symlink('../../../outside/x'), evil), /occurs twice/],
    'a long name': [[['n'.repeat(300), evil]], /too long/],
    'deep folders': [[['a', nested(300, evil, (inner) => folder([['n'.repeat(20), inner]]))]], /too long/]
  }
  for (const [what, [entries, reason]] of Object.entries(impossible))
    it(`saves the rest of a folder with ${what}, and nothing outside`, async () => {
      failed(await get(folder([['0', raw('fine')], ...entries, ['z', raw('last')]]), '--force'), reason, 4)
      assert.deepEqual([names(outside), text('0'), text('z')], [[], 'fine', 'last'])
    })

  it('reports a time that the file system cannot store', async () => {
    const root = folder([['late', file('x', [], { mtime: [2 ** 50, 0] })]])
    failed(await get(root), /"late" has a wrong modification time/, 4)
    assert.equal(text('late'), 'x')
  })

  it('refuses a file that is larger than the disk before it writes it', async () => {
    const huge = nested(5, raw('x'), (inner) => file('', Array(1000).fill(inner)))
    failed(await get(huge), /the disk has only/)
    assert.equal(fs.existsSync(out), false)
  })

  it('replaces other content only with --force, and changes nothing before it refuses', async () => {
    const root = folder([
      ['a', raw('new')],
      ['b', raw('new')]
    ])
    fs.mkdirSync(out)
    fs.writeFileSync(join(out, 'mine'), 'mine')
    for (const old of ['old', 'longer']) {
      fs.writeFileSync(join(out, 'b'), old)
      failed(await get(root), /b" exists and has other content. Add --force/)
      assert.deepEqual([names(out), text('b')], [['b', 'mine'], old])
    }
    succeeded(await get(root, '--force'))
    assert.deepEqual([names(out), text('b')], [['a', 'b', 'mine'], 'new'])
    failed(await get(folder([['a', folder([])]])), /Add --force/)
    fs.mkdirSync(join(out, 'kept'))
    failed(await get(folder([['kept', evil]]), '--force'), /is a folder/)
  })

  it('keeps the permissions and the owner of what it replaces, unless the content has a mode', async () => {
    const id = process.getuid?.() === 0 ? 1234 : undefined
    fs.mkdirSync(join(out, 'sub'), { recursive: true, mode: 0o700 })
    for (const name of ['own', 'sub/kept', 'single']) {
      fs.writeFileSync(join(out, name), 'old', { mode: 0o600 })
      if (id !== undefined) fs.chownSync(join(out, name), id, id)
    }
    const root = folder([
      ['own', file('new', [], { mode: 0o640 })],
      ['sub', folder([['kept', raw('new')]])]
    ])
    succeeded(await get(root, '--force'))
    await using peer = await serve({ root: raw('new') })
    succeeded(await run(peer, ['get', 'blog', '--force', '-o', join(out, 'single')]))
    assert.deepEqual(['.', 'sub', 'own', 'sub/kept', 'single'].map(modeOf), [0o700, 0o700, 0o640, 0o600, 0o600])
    for (const name of ['own', 'sub/kept', 'single']) {
      assert.equal(text(name), 'new')
      if (id !== undefined) assert.partialDeepStrictEqual(fs.statSync(join(out, name)), { uid: id, gid: id })
    }
  })

  it('closes a private folder before the first file arrives in it', async () => {
    const { renameSync } = fs
    const modes: number[] = []
    imitate('renameSync', (from: Buffer, to: Buffer) => {
      modes.push(modeOf('.'))
      renameSync(from, to)
    })
    succeeded(await get(folder([['a', raw('secret')]], { mode: 0o700 })))
    assert.deepEqual(modes, [0o700])
  })

  it('works where modes cannot be set, and leaves a private file private there', async () => {
    fs.mkdirSync(out)
    fs.writeFileSync(join(out, 'a'), 'longer', { mode: 0o600 })
    imitate('chmodSync', refusing('EPERM'))
    const root = folder([
      ['a', raw('new')],
      ['b', file('new', [], { mode: 0o755 })]
    ])
    succeeded(await get(root, '--force'))
    assert.deepEqual([text('a'), modeOf('a'), text('b')], ['new', 0o600, 'new'])
    imitate('symlinkSync', refusing('ENOSYS'))
    failed(await get(folder([['c', symlink('a')]])), /"c" is missing, because it is a symbolic link/, 4)
  })

  it('never follows a symbolic link in the target', async () => {
    const root = folder([
      ['file', evil],
      ['folder', folder([['x', evil]])]
    ])
    fs.symlinkSync(outside, out)
    failed(await get(root), /is a symbolic link/)
    failed(await get(evil), /is a symbolic link/)
    succeeded(await get(folder([]), '--force'))
    fs.symlinkSync(outside, join(out, '.quorate-partial'))
    failed(await get(root, '--force'), /is in the way/)
    fs.unlinkSync(join(out, '.quorate-partial'))
    fs.symlinkSync(join(outside, 'x'), join(out, 'file'))
    fs.symlinkSync(outside, join(out, 'folder'))
    failed(await get(root), /is a symbolic link/)
    succeeded(await get(root, '--force'))
    assert.deepEqual([names(outside), text('file'), text('folder/x')], [[], 'evil', 'evil'])
  })

  it('verifies the path below the CID, also through a sharded folder', async () => {
    const [wanted, other] = [raw('wanted'), raw('other')]
    const inner = shard([
      ['00a', wanted],
      ['01b', other]
    ])
    const root = shard([['1F', inner]])
    for (const blocks of [
      [root, inner, other],
      [root, wanted],
      [folder([['a', other]]), other],
      [root, inner, { ...wanted, block: other.block }],
      [root, inner, wanted]
    ]) {
      await using peer = await serve({ root, below: { path: '/a', blocks } })
      const { code } = await run(peer, ['get', `ipfs://${root.cid}/a`, '-o', out])
      const isHonest = blocks.length === 3 && blocks[2] === wanted
      assert.deepEqual([code, fs.existsSync(out) && text()], isHonest ? [0, 'wanted'] : [1, false])
    }
  })
})

describe('an interrupted get', () => {
  const pieces = Array.from({ length: 12 }, (_, at) => Buffer.alloc(70_000, 97 + at))
  const leaves = pieces.map((piece, at) => (at % 2 === 0 ? raw(piece) : file(piece)))
  const large = file('', [file('', leaves.slice(0, 6)), file('', leaves.slice(6))])
  const root = folder([
    ['a', folder([['small', file('small', [], { mode: 0o400 })]], { mode: 0o500 })],
    ['b', symlink('a')],
    ['large', large],
    ['z', raw('last')]
  ])
  const partial = (...names: string[]): string => join(out, '.quorate-partial', ...names)
  const breakAt = (last: Dag) => (dag: Dag) => (dag === last ? 'break' : dag.block)

  /** Runs `get` until the peer would send `stop`, where the user cancels it. Returns the blocks that were sent. */
  async function attempt(content: Dag, stop?: Dag): Promise<Dag[]> {
    const sent: Dag[] = []
    const controller = new AbortController()
    let breaks = 0
    await using peer = await serve({
      root: content,
      send: (dag) => {
        // The second request for the block shows that the command has dealt with all earlier ones.
        if (dag === stop && breaks++ > 0) controller.abort()
        if (dag !== stop) sent.push(dag)
        return dag === stop ? 'break' : dag.block
      }
    })
    const { code, err } = await run(peer, ['get', 'blog', '-o', out], { signal: controller.signal })
    assert.equal(code, stop === undefined ? 0 : 125, err)
    return sent
  }

  function assertComplete(): void {
    assert.deepEqual(fs.readdirSync(out).sort(), ['a', 'b', 'large', 'z'])
    assert.deepEqual([text('a/small'), text('z'), modeOf('a'), modeOf('a/small')], ['small', 'last', 0o500, 0o400])
    assert.ok(fs.readFileSync(join(out, 'large')).equals(Buffer.concat(pieces)))
  }

  it('continues by itself after each broken or shortened answer', async () => {
    let count = 0
    await using peer = await serve({
      root,
      send: ({ block }) => [block, block, 'break', block, 'end'][count++ % 5] as Buffer
    })
    succeeded(await run(peer, ['get', String(root.cid), '-o', out]))
    assertComplete()
  })

  it('continues in the middle of a file, and shows no unfinished file meanwhile', async () => {
    await attempt(root, leaves[3])
    assert.deepEqual(fs.readdirSync(out), ['.quorate-partial'])
    assert.equal((await attempt(root, leaves[9]))[0], leaves[3])
    assert.deepEqual(await attempt(root), [...leaves.slice(9), root.children[3]])
    assertComplete()
  })

  const inodes: Readonly<Record<string, (call: bigint) => bigint>> = { change: (call) => call, repeat: () => 1n }
  for (const [what, inodeOf] of Object.entries(inodes))
    it(`keeps every file if inode numbers ${what}`, async () => {
      await attempt(root, leaves[9])
      fs.writeFileSync(join(out, 'z'), 'last')
      const { lstatSync } = fs
      let calls = 0n
      imitate('lstatSync', (path: Buffer, options: fs.StatSyncOptions) => {
        const stat = lstatSync(path, options)
        return stat && Object.assign(stat, { ino: inodeOf(calls++) })
      })
      assert.equal((await attempt(root))[0], leaves[9])
      assertComplete()
      failed(await get(folder([['.quorate-partial', folder([])]])), /work folder/)
    })

  it('reuses the files of two attempts if the second one was killed while it verified the first', async () => {
    await attempt(root, leaves[9])
    fs.renameSync(partial('content'), partial('earlier'))
    fs.mkdirSync(partial('content'))
    fs.renameSync(partial('earlier/large'), partial('content/large'))
    assert.equal((await attempt(root))[0], leaves[9])
    assertComplete()
  })

  it('continues a single file', async () => {
    await attempt(large, leaves[9])
    assert.equal(fs.existsSync(out), false)
    assert.deepEqual(await attempt(large), leaves.slice(9))
    assert.ok(fs.readFileSync(out).equals(Buffer.concat(pieces)))
    assert.deepEqual(names(scratch), ['out', 'outside'])
  })

  const damages: Readonly<Record<string, () => void>> = {
    'a changed byte': () => {
      const bytes = fs.readFileSync(partial('content/large'))
      fs.writeFileSync(partial('content/large'), bytes.fill(0, 150_000, 150_001))
    },
    'a shortened file': () => fs.truncateSync(partial('content/large'), 100_000),
    'a longer file': () => fs.appendFileSync(partial('content/large'), Buffer.alloc(2_000_000)),
    'a shortened journal': () => fs.truncateSync(partial('journal'), 130),
    'a journal of garbage': () => fs.writeFileSync(partial('journal'), Buffer.alloc(500, 0xff)),
    'an added file': () => fs.writeFileSync(partial('content/added'), 'added'),
    'a link in place of a folder': () => {
      remove(Buffer.from(partial('content/a')))
      fs.symlinkSync(outside, partial('content/a'))
    }
  }
  for (const [what, damage] of Object.entries(damages))
    it(`does not trust what the earlier attempt has left: ${what}`, async () => {
      await attempt(root, leaves[9])
      damage()
      await attempt(root)
      assertComplete()
      assert.deepEqual(names(outside), [])
    })

  it('gets only the new version if the name has changed meanwhile', async () => {
    await attempt(root, leaves[9])
    await attempt(
      folder([
        ['a', raw('now a file')],
        ['large', raw('short')]
      ])
    )
    assert.deepEqual([names(out), text('a'), text('large')], [['a', 'large'], 'now a file', 'short'])
  })

  it('still notices a name that occurs twice', async () => {
    const second = folder([['x', raw('evil')]])
    const twice = folder([
      ['a', symlink(outside)],
      ['a', second]
    ])
    await attempt(twice, second)
    failed(await get(twice), /occurs twice/, 4)
    assert.deepEqual(names(outside), [])
  })

  it('does not join a download that is still running', async () => {
    await attempt(root, leaves[9])
    fs.writeFileSync(partial('lock'), String(process.ppid))
    failed(await get(root), /is downloading to the same place/)
  })

  it('fails if the peer lies or always breaks off, and keeps what was verified', async () => {
    const serving: Serving = { root, send: (dag) => (dag === leaves[8] ? pieces[0]! : dag.block) }
    await using peer = await serve(serving)
    failed(await run(peer, ['get', String(root.cid), '-o', out]), /do not match the CID/)
    serving.send = breakAt(leaves[9]!)
    failed(await run(peer, ['get', String(root.cid), '-o', out]), /the download is unfinished/)
    assert.deepEqual(fs.readdirSync(out), ['.quorate-partial'])
    assert.equal((await attempt(root))[0], leaves[9])
  })
})

describe('cat', () => {
  const root = file('one ', [raw('two '), file('three')])

  it('writes only verified bytes, and its errors to standard error', async () => {
    const serving: Serving = { root }
    await using peer = await serve(serving)
    assert.deepEqual(await run(peer, ['cat', 'blog']), { code: 0, out: 'one two three', err: '' })
    assert.deepEqual(await run(peer, ['cat', 'blog'], { breakPipeAfter: 1 }), { code: 0, out: 'one ', err: '' })
    serving.send = (dag) => (dag === root.children[1] ? file('wrong').block : dag.block)
    const lied = await run(peer, ['cat', 'blog'])
    assert.deepEqual([lied.code, lied.out], [1, 'one two '])
    const missing = await run(peer, ['cat', otherCid])
    assert.deepEqual([missing.code, missing.out], [2, ''])
  })

  it('refuses a folder', async () => {
    await using peer = await serve({ root: folder([]) })
    failed(await run(peer, ['cat', 'blog']), /it is a folder/)
  })
})

describe('ls', () => {
  const entry = (name: string, more = {}) => ({ name, cid: otherCid, type: 'file', size: 5, ...more })
  const page = (entries: object[], next?: string) =>
    json(JSON.stringify({ path: `/ipfs/${otherCid}`, entry: entry('', { type: 'directory' }), entries, next }))

  it('prints all pages of one version, and escapes names', async () => {
    const pages = [page([entry('a\x1b[2J\n')], 'c1'), page([entry('d', { type: 'directory' })])]
    await using peer = await FakePeer.start({ 'GET /ls': pages })
    const { out } = await run(peer, ['ls', '/ipns/example.org'])
    assert.equal(out, `${otherCid}             5  a\\x1b[2J\\x0a\n${otherCid}             -  d/\n`)
    assert.match(peer.requests[1]!, new RegExp(`${otherCid}&after=c1`))
    assert.deepEqual(JSON.parse((await run(peer, ['--enc=json', 'ls', otherCid])).out).name, 'd')
  })
})

it('decodes a damaged block, or refuses it as bad content', async () => {
  const { cid, block } = file('data', [raw('a'), raw('b')], { mode: 0o644, mtime: [5, 6] })
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.nat(block.length - 1), fc.nat(255)), { maxLength: 3 }), (changes) => {
      const damaged = Buffer.from(block)
      for (const [at, byte] of changes) damaged[at] = byte
      try {
        const { type, links, partSizes } = decodeNode(cid, damaged)
        return type !== 'file' || (links?.linkCount ?? 0) === partSizes.length
      } catch (error) {
        return error instanceof BadContentError
      }
    }),
    { seed: 1, numRuns: 1000 }
  )
})
