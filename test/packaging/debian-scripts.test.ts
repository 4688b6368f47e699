/** The scripts of the Debian package, with their paths moved into a temporary folder, and stand-ins for the daemon and the tools that need root. */

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { temporaryFolder } from '../../packages/config/test/temporary-folder.ts'

const read = (path: string): string => readFileSync(new URL(`../../config/${path}`, import.meta.url), 'utf8')

async function machine(t: TestContext) {
  const root = await temporaryFolder(t)
  const home = join(root, 'var/lib/quorate')
  const script = (path: string, text: string): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(
      join(root, path),
      text.replace(/\/var\/lib\/|\/run\//g, (start) => root + start),
      { mode: 0o755 }
    )
  }
  script('postinst', read('debian/postinst'))
  script('usr/lib/quorate/first-start', read('debian/first-start'))
  script('usr/bin/quorate-service', read('debian/quorate-service'))
  for (const [path, line] of Object.entries({
    'usr/lib/quorate/bin/quorate-service': 'case $1 in init | join) mkdir /var/lib/quorate/.quorate ;; esac',
    'usr/bin/getent': `[ $1 = passwd ] && [ -e '${root}/user' ]`,
    'usr/bin/addgroup': `for last; do :; done; echo $last > '${root}/group'`,
    'usr/bin/adduser': `: > '${root}/user'`,
    'usr/bin/install': 'for last; do :; done; if [ "$1" = -d ]; then mkdir -p "$last"; else : > "$last"; fi'
  }))
    script(path, `#!/bin/sh\n${line}\n`)
  const run = (path: string, ...words: string[]) =>
    spawnSync(join(root, path), words, { encoding: 'utf8', env: { PATH: `${root}/usr/bin:/usr/bin:/bin` } })
  const [, firstStart = ''] = /^ExecStartPre=(.*)/m.exec(read('debian/first-start.conf')) ?? []
  return {
    home,
    run,
    install(...older: string[]) {
      assert.equal(run('postinst', 'configure', ...older).status, 0)
      assert.equal(readFileSync(join(root, 'group'), 'utf8'), 'quorate-admin\n')
    },
    /** @returns the exit code before the daemon would start, and whether there is a data folder */
    start: () => [run(firstStart).status, existsSync(join(home, '.quorate'))],
    unmount: () => renameSync(join(home, '.quorate'), join(root, 'disk')),
    mount: () => renameSync(join(root, 'disk'), join(home, '.quorate'))
  }
}

describe('the Debian package', { skip: process.platform !== 'linux' }, () => {
  it('begins a cluster at the first start, and never again while the disk is missing', async (t) => {
    const { run, install, start, unmount, mount } = await machine(t)
    install()
    run('usr/bin/quorate-service', '--version')
    assert.deepEqual(start(), [0, true])
    unmount()
    assert.match(run('usr/lib/quorate/first-start').stderr, /is missing.*Mount its disk/)
    for (const older of [['0.12.2'], []]) {
      install(...older)
      assert.deepEqual(start(), [1, false])
    }
    mount()
    assert.deepEqual(start(), [0, true])
  })

  it('begins none for a member that has joined by hand, and loses its disk before the first start of the unit', async (t) => {
    const { run, install, start, unmount } = await machine(t)
    install()
    run('usr/bin/quorate-service', 'join', 'invitation')
    unmount()
    assert.deepEqual(start(), [1, false])
  })

  it('tries the first start again if init has failed', async (t) => {
    const { home, install, start } = await machine(t)
    install()
    rmSync(home, { recursive: true })
    assert.deepEqual(start(), [1, false])
    mkdirSync(home)
    assert.deepEqual(start(), [0, true])
  })

  it('has a unit that waits for the mount of the data folder', () => {
    assert.match(read('debian/first-start.conf'), /^\[Unit\]\nRequiresMountsFor=\/var\/lib\/quorate\/\.quorate$/m)
    assert.match(read('systemd/quorate@.service'), /^RequiresMountsFor=\/home\/%i\/\.quorate$/m)
  })
})
