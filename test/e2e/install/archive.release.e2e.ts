/** Builds the files of a release, and runs a peer from the archive of this machine. */

import assert from 'node:assert/strict'
import { mkdtemp, readdir, readFile, readlink, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { readContent } from '../support/content.ts'
import { cleanUp, Daemon, run } from '../support/daemon.ts'
import { Section } from '../support/manual.ts'

const root = fileURLToPath(new URL('../../..', import.meta.url))

it('the archive runs a peer with its own Node.js and native modules, and the package has the same programs', async (context) => {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-e2e-release-'))
  const peers: Daemon[] = []
  context.after(async () => {
    await cleanUp(peers)
    await rm(folder, { recursive: true, force: true })
  })
  const shell = async (line: string): Promise<string> => {
    const { code, stdout, stderr } = await run(['sh'], ['-c', `cd '${folder}' && ${line}`], { timeoutMs: 600_000 })
    assert.equal(code, 0, `${line}: ${stderr}`)
    return stdout
  }
  await shell(`npm --prefix '${root}' run release -- '${folder}'`)
  assert.equal((await shell('sha256sum --check SHA256SUMS')).match(/: OK$/gm)?.length, 5)

  await shell(
    `mkdir 'un packed' && tar -xzf quorate-*-linux-${process.arch}.tar.gz -C 'un packed' --strip-components=1`
  )
  const own = join(folder, 'un packed')
  const programs = { service: [join(own, 'bin/quorate-service')], ctl: [join(own, 'bin/quorate-ctl')] }
  const peer = await Daemon.init({ name: 'archive', programs })
  peers.push(peer)
  await peer.start().ready()
  assert.equal(await readlink(`/proc/${peer.pid}/exe`), join(own, 'lib/node/bin/node'))
  const file = join(own, 'lib/THIRD-PARTY-LICENSES')
  const cid = (await peer.ctl('add', '-Q', file)).stdout.trim()
  assert.match(await readFile(`/proc/${peer.pid}/maps`, 'utf8'), /un packed.*crc32.*\.node/)
  await peer.stop('SIGKILL')
  await peer.start().ready()
  assert.deepEqual(await readContent(peer, cid), await readFile(file))

  const files = (await readdir(own, { recursive: true })).join('\n')
  for (const license of [/^lib\/node\/LICENSE$/m, /leveldb-[\d.]+\/LICENSE$/m, /snappy\/COPYING$/m])
    assert.match(files, license)
  await shell(`dpkg-deb --extract ${basename(new Section('README.md').take('sudo apt install'))} root`)
  await shell(`diff -r root/usr/lib/quorate/lib 'un packed/lib' && root/usr/bin/quorate-ctl --version`)
  await shell(`diff -r root/usr/share/man 'un packed/share/man' && test -f root/usr/share/doc/quorate/html/index.html`)
  await shell("zgrep 'state export' root/usr/share/man/man1/quorate-service.1.gz")
})
