import assert from 'node:assert/strict'
import { it } from 'node:test'
import { assertRun, cid, FakePeer, json, otherCid, run, stream } from './harness.ts'

const version = json(JSON.stringify({ root: cid, revision: 7 }))
const name = 'a\u001b[2J\nb'

it('sends the options of each change, and prints the new root', async () => {
  const changes = {
    'mkdir -p --cid-version 1 /a': 'mkdir?path=%2Fa&parents=true&cid-version=1',
    'cp --force --if-cid none //ipfs/a /b/': 'cp?from=%2F%2Fipfs%2Fa&to=%2Fb%2F&overwrite=file&if-cid=none',
    'mv -n /a /b': 'mv?from=%2Fa&to=%2Fb&no-clobber=true',
    'rm -r /a': 'rm?path=%2Fa&recursive=true',
    'chmod 0 /a': 'chmod?path=%2Fa&mode=0',
    'touch --mtime 0 /a': 'touch?path=%2Fa&mtime=0',
    'write /a /dev/null': 'write?path=%2Fa&truncate=true&touch=true',
    'write --touch=false /a /dev/null': 'write?path=%2Fa&truncate=true',
    'write --raw-leaves /a /dev/null': 'write?path=%2Fa&truncate=true&raw-leaves=true',
    'write -o 0 /a /dev/null': 'write?path=%2Fa&offset=0&touch=true',
    'write --truncate=false /a /dev/null': 'write?path=%2Fa&touch=true',
    'write -et -o 1KiB --raw-leaves=false /a /dev/null':
      'write?path=%2Fa&offset=1024&create=true&truncate=true&touch=true&raw-leaves=false'
  }
  for (const [line, target] of Object.entries(changes)) {
    await using peer = await FakePeer.start({ [`POST /files/${target.split('?')[0]}`]: version })
    assertRun(await run(peer, ['files', ...line.split(' ')]), { out: `${cid}\n` })
    assert.deepEqual(peer.requests, [`POST /files/${target}`])
  }
})

it('refuses wrong input before it sends anything', async () => {
  await using peer = await FakePeer.start({})
  const faults = {
    'rm /a b': /must begin with a slash, but "b"/,
    [`mkdir /${'ü'.repeat(2048)}`]: /longer than 4096 bytes/,
    'write --touch --raw-leaves /a /dev/null': /--touch cannot be combined/,
    'chmod 999 /a': /"999" is not an octal number/,
    'rm --if-cid= /a': /--if-cid/,
    'write --offset=-1 /a /dev/null': /--offset must be a number of bytes/,
    'find /photos beach': /without a slash, not "\/photos"/,
    'find --limit 0 a': /"0" is not a number from 1/,
    'copies 0': /at least 1/,
    'stat --hash --size /': /only one of/
  }
  for (const [line, message] of Object.entries(faults)) {
    const { code, err } = await run(peer, ['files', ...line.split(' ')])
    assert.equal(code, 1, line)
    assert.match(err, message)
  }
  assert.deepEqual(peer.requests, [])
})

it('names the route that a peer lacks', async () => {
  await using peer = await FakePeer.start({})
  for (const line of ['files ls', 'files read /a', 'files mkdir /a', 'files removed', 'cat /a', 'get /a', 'ls /']) {
    const { code, out, err } = await run(peer, line.split(' '))
    assert.deepEqual([code, /no route (?:GET|POST) \/files/.test(out + err)], [2, true], line)
  }
})

it('sorts a listing, and prints names as text', async () => {
  const entries = ['z', name].map((name) => ({ name, cid: otherCid, type: 'file', size: 3 }))
  const listing = json(JSON.stringify({ path: `/ipfs/${cid}`, entry: { cid, type: 'directory' }, entries }))
  const removed = stream([JSON.stringify({ path: `/${name}`, cid, removed_at: '2026-01-31T14:00:07.25Z' })])
  await using peer = await FakePeer.start({
    'GET /files/ls': listing,
    'GET /ls': listing,
    'GET /files/removed': removed
  })
  assertRun(await run(peer, ['files', 'ls']), { out: 'a\\x1b[2J\\x0ab\nz\n' })
  assert.match(
    (await run(peer, ['files', 'removed'])).out,
    /^\/a\\x1b\[2J\\x0ab \| .* Removed: 2026-01-31T14:00:07.25Z /
  )
})

it('prints the matches of a search, and fails if the search is incomplete', async () => {
  const match = { match: { path: `/${name}`, name, cid, type: 'directory', size: 3 }, searched: 1 }
  const skipping = (errorCode: string) => ({ skipped: { path: '/x', error: 'why', error_code: errorCode } })
  const cases = [
    [[], {}, 0, /^$/],
    [[], skipping('content-denied'), 0, /skipped \/x: why/],
    [[], skipping('ipfs-timeout'), 1, /incomplete/],
    [[], { cut_off: 'time' }, 1, /cut off/],
    [[], { cut_off: 'limit' }, 1, /raise --limit/],
    [['--limit', '1'], { cut_off: 'limit' }, 0, /more names match/]
  ] as const
  for (const [options, last, exitCode, message] of cases) {
    await using peer = await FakePeer.start({
      'GET /files/find': stream([match, last].map((it) => JSON.stringify(it)))
    })
    const { code, out, err } = await run(peer, ['files', 'find', ...options, 'a'])
    assert.deepEqual([code, out], [exitCode, '/a\\x1b[2J\\x0ab/\n'])
    assert.match(err, message)
  }
})

it('shows present and removed bytes apart, and promises no time for the default history', async () => {
  const tree = { root: cid, revision: 7, bytes: 5000, keep_ms: 30 * 86_400_000 }
  const row = { path: '/a', cid, until: '2026-01-31T14:00:00Z' }
  const owner = { name: 'ann', created: '2026-01-31T14:00:00Z', bytes: 5000, removed_bytes: 3000, soft_bytes: 2000 }
  const cases = [
    ['files status', 'files', { ...tree, removed_bytes: 2000 }, /\(3.0 kB present, 2.0 kB removed\).*30d\n/s],
    ['files status', 'files', { ...tree, gives_way: true }, /kB, with the removed.*30d by default, or less/s],
    ['files removed', 'files/removed', row, /14:00:00Z\n/],
    ['files removed', 'files/removed', { ...row, gives_way: true }, /14:00:00Z at most\n/],
    ['owner ls', 'owner', owner, /present: 4.0 kB \| removed files: 1.0 kB \| removed files that give way: 2.0 kB\n/]
  ] as const
  for (const [line, route, body, shown] of cases) {
    await using peer = await FakePeer.start({ [`GET /${route}`]: json(JSON.stringify(body)) })
    const { out, err } = await run(peer, line.split(' '))
    assert.match(out + err, shown)
  }
})
