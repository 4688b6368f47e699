/** `get --force` into a folder that contains mounts. Each test runs a shell script in a mount namespace of its own. */

import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { promisify } from 'node:util'
import { file, folder, raw, serve, symlink } from './dag.ts'

const canMount = spawnSync('unshare', ['-Urm', 'mount', '-t', 'tmpfs', 'none', tmpdir()]).status === 0
const BIN = join(import.meta.dirname, '../src/bin.ts')

const root = folder([
  ['a', raw('new')],
  ['bound file', raw('new')],
  [
    'disk',
    folder([
      ['b', raw('new')],
      ['fresh', folder([['c', file('new', [], { mode: 0o400, mtime: [5, 0] })]], { mode: 0o750 })],
      ['inner', folder([['d', raw('new')]])],
      ['link', symlink('b')]
    ])
  ]
])

/** `disk` is another file system, `disk/inner` is a bind mount of the first one, and `bound file` is a mounted file. */
const SETUP = `
  umask 022
  get() { "$NODE" --conditions=quorate-source "$@" "$BIN" --host "$HOST" get blog -o out --force -q; echo "exit $?"; }
  show() { for f in out/a out/bound* out/disk/b out/disk/inner/d; do echo "$(cat "$f") $(stat -c %a "$f")"; done | uniq; }
  mkdir -p out/disk elsewhere
  mount -t tmpfs -o size=64k,mode=700 none out/disk
  mkdir out/disk/inner
  mount --bind elsewhere out/disk/inner
  for f in out/a 'out/bound file' source out/disk/b out/disk/inner/d; do echo older > "$f"; chmod 600 "$f"; done
  mount --bind source 'out/bound file'`

/** Kills the process when it is about to replace `disk/b`. */
const KILLER = `
  const fs = require('node:fs')
  const { renameSync } = fs
  fs.renameSync = (from, to) => String(to).endsWith('/out/disk/b') ? process.kill(process.pid, 9) : renameSync(from, to)`

async function inNamespace(script: string): Promise<{ lines: string[]; stderr: string }> {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'quorate-get-'))
  writeFileSync(join(scratch.path, 'killer.cjs'), KILLER)
  await using peer = await serve({ root })
  const { stdout, stderr } = await promisify(execFile)('unshare', ['-Urm', 'sh', '-c', `${SETUP}\n${script}`], {
    cwd: scratch.path,
    env: { ...process.env, NODE: process.execPath, BIN, HOST: peer.host }
  })
  return { lines: stdout.trimEnd().split('\n'), stderr }
}

describe('get --force into a folder with mounts', { skip: !canMount && 'needs user namespaces' }, () => {
  it('changes nothing while a mount is full, and replaces every file once there is room', async () => {
    const { lines, stderr } = await inNamespace(`
      cat /dev/zero > out/disk/filler
      get; show; ls -A out/disk | xargs
      rm out/disk/filler
      get; show; find . -name '.quorate*'
      stat -c %a out/disk out/disk/fresh; stat -c '%a %Y %s' out/disk/fresh/c; readlink out/disk/link`)
    assert.match(stderr, /cannot write ".*\/out\/disk\/[^"]+": the disk is full/)
    assert.deepEqual(lines.slice(0, 3), ['exit 1', 'older 600', 'b filler inner'])
    assert.deepEqual(lines.slice(3), ['exit 0', 'new 600', '700', '750', '400 5 3', 'b'])
  })

  it('finishes after it was killed in the middle of the move, and leaves nothing behind', async () => {
    const { lines } = await inNamespace(`
      get --require ./killer.cjs; show; stat -c %a out/disk/.quorate*
      get; show; find . -name '.quorate*'`)
    assert.deepEqual(lines, ['exit 137', 'older 600', 'new 600', '700', 'exit 0', 'new 600'])
  })
})
