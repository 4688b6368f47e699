/**
 * `npm run release [FOLDER]`: builds the npm tarball, an archive and a Debian package for each architecture, and their checksums. It needs Linux, `tar`
 * and `dpkg-deb`. Native modules have the versions of the lock file, and Node.js has the version that the tests use. The script warns if a newer Node.js exists.
 */

import { execFileSync } from 'node:child_process'
import { hash } from 'node:crypto'
import {
  chmodSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync
} from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { gzipSync } from 'node:zlib'
import { manPage } from '@quorate/manual'
import { checkNode } from './newer-node.ts'

/** By Node's name, with Debian's. */
const ARCHITECTURES = { x64: 'amd64', arm64: 'arm64' } as const
const REGISTRY_TIMEOUT_MS = 20_000
const PROGRAMS = ['quorate-service', 'quorate-ctl']
const COMPLETIONS = {
  bash: 'bash-completion/completions/quorate-ctl',
  zsh: 'zsh/vendor-completions/_quorate-ctl',
  fish: 'fish/vendor_completions.d/quorate-ctl.fish'
}

interface Locked {
  readonly version: string
  readonly integrity: string
  readonly dependencies?: Readonly<Record<string, string>>
}

const root = fileURLToPath(new URL('../..', import.meta.url))
const jsonOf = <T>(path: string): T => JSON.parse(readFileSync(join(root, path), 'utf8')) as T
const { version } = jsonOf<{ version: string }>('packages/quorate/package.json')
const { packages } = jsonOf<{ packages: Record<string, Locked> }>('package-lock.json')
const locked = (name: string): Locked => packages[`node_modules/${name}`]!

const run = (program: string, ...args: string[]): string =>
  execFileSync(program, args, { cwd: root, encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] })

function write(path: string, text: string | Uint8Array, mode = 0o644): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text, { mode })
}

/** @returns the path of the tarball */
const pack = (folder: string, ...what: string[]): string =>
  join(
    folder,
    run('npm', 'pack', '--loglevel=error', '--pack-destination', folder, ...what)
      .trim()
      .split('\n')
      .at(-1)!
  )

/** @param files - all if there are none */
function unpack(tarball: string, folder: string, ...files: string[]): void {
  mkdirSync(folder, { recursive: true })
  run(
    'tar',
    '-xzf',
    tarball,
    '-C',
    folder,
    '--no-same-owner',
    '--strip-components=1',
    ...files.map((file) => `package/${file}`)
  )
}

/** Copies a package of the checkout and those that it needs, without sources in C++ and the code for other systems. */
function copyModule(name: string, modules: string, architecture: string): void {
  const filter = (path: string): boolean =>
    basename(dirname(path)) === 'prebuilds'
      ? path.endsWith(`/linux-${architecture}`)
      : !/\.(?:cc?|h|map|musl\.node)$|\/testdata$/.test(path)
  cpSync(join(root, 'node_modules', name), join(modules, name), { recursive: true, filter })
  for (const needed of Object.keys(locked(name).dependencies ?? {}))
    if (packages[`node_modules/${name}/node_modules/${needed}`] === undefined) copyModule(needed, modules, architecture)
}

/** Makes the folder of the archive: `bin`, `lib` and `share`. @param npmOptions - for the downloads */
function assemble(folder: string, tarball: string, architecture: string, npmOptions: readonly string[]): void {
  const [lib, scratch] = [join(folder, 'lib'), dirname(folder)]
  unpack(tarball, lib)
  for (const name of ['classic-level', '@node-rs/crc32']) copyModule(name, join(lib, 'node_modules'), architecture)
  const crc = `@node-rs/crc32-linux-${architecture}-gnu`
  const fetched = pack(scratch, `${crc}@${locked(crc).version}`, ...npmOptions)
  if (`sha512-${hash('sha512', readFileSync(fetched), 'base64')}` !== locked(crc).integrity)
    throw new Error(`${crc} does not have the checksum of package-lock.json`)
  unpack(fetched, join(lib, 'node_modules', crc))
  unpack(
    pack(scratch, `node-linux-${architecture}@${locked('node').version}`, ...npmOptions),
    join(lib, 'node'),
    'bin/node',
    'LICENSE'
  )
  chmodSync(join(lib, 'node/bin/node'), 0o755)
  for (const program of PROGRAMS) {
    const script = ['#!/bin/sh', 'lib=$(readlink -f "$0")', `lib=\${lib%/bin/*}/lib`]
    write(
      join(folder, 'bin', program),
      [...script, `exec "$lib/node/bin/node" "$lib/dist/${program}.js" "$@"\n`].join('\n'),
      0o755
    )
    write(join(folder, `share/man/man1/${program}.1.gz`), gzipSync(manPage(program, version), { level: 9 }))
  }
  for (const [shell, path] of Object.entries(COMPLETIONS))
    write(join(folder, 'share', path), run(process.execPath, join(lib, 'dist/quorate-ctl.js'), 'completion', shell))
  cpSync(join(root, 'config/systemd/quorate@.service'), join(folder, 'share/systemd/quorate@.service'))
}

/** The programs are in `/usr/lib/quorate`. */
function buildDebian(assembled: string, architecture: string, out: string): void {
  const folder = `${assembled}-debian`
  const copy = (from: string, to: string): void => cpSync(from, join(folder, to), { recursive: true })
  for (const part of ['bin', 'lib']) copy(join(assembled, part), `usr/lib/quorate/${part}`)
  for (const path of Object.values(COMPLETIONS)) copy(join(assembled, 'share', path), `usr/share/${path}`)
  copy(join(assembled, 'share/man'), 'usr/share/man')
  copy(join(assembled, 'share/systemd'), 'usr/lib/systemd/system')
  copy(
    join(root, 'config/debian/first-start.conf'),
    'usr/lib/systemd/system/quorate@quorate.service.d/first-start.conf'
  )
  for (const script of ['postinst', 'prerm', 'postrm']) copy(join(root, 'config/debian', script), `DEBIAN/${script}`)
  copy(join(root, 'config/debian/first-start'), 'usr/lib/quorate/first-start')
  copy(join(root, 'config/debian/quorate-service'), 'usr/bin/quorate-service')
  symlinkSync('../lib/quorate/bin/quorate-ctl', join(folder, 'usr/bin/quorate-ctl'))
  copy(join(root, 'config/debian/lintian-overrides'), 'usr/share/lintian/overrides/quorate')
  write(
    join(folder, 'usr/share/doc/quorate/copyright'),
    'Quorate is licensed under Apache-2.0 or MIT. These licenses, and those of Node.js and the libraries, are in /usr/lib/quorate/lib.\n' +
      'The Apache license is also in /usr/share/common-licenses/Apache-2.0.\n'
  )
  const { DEBEMAIL: email = 'quorate@packages.invalid', DEBFULLNAME: name = 'Quorate' } = process.env
  const maintainer = email.includes('<') ? email : `${name} <${email}>`
  const date = new Date().toUTCString().replace('GMT', '+0000')
  const entry = `quorate (${version}) unstable; urgency=medium\n\n  * Release ${version}. NEWS.gz lists the changes.\n\n -- ${maintainer}  ${date}\n`
  write(join(folder, 'usr/share/doc/quorate/changelog.gz'), gzipSync(entry, { level: 9 }))
  write(join(folder, 'usr/share/doc/quorate/NEWS.gz'), gzipSync(readFileSync(join(root, 'CHANGELOG.md')), { level: 9 }))
  symlinkSync('../../../lib/quorate/lib/dist/manual', join(folder, 'usr/share/doc/quorate/html'))
  const control = {
    Package: 'quorate',
    Version: version,
    Architecture: architecture,
    Maintainer: maintainer,
    'Installed-Size': Number.parseInt(run('du', '-sk', folder), 10),
    Depends: 'libc6 (>= 2.28), libatomic1, libstdc++6, adduser, init-system-helpers',
    Section: 'net',
    Priority: 'optional',
    Description:
      'keeps IPFS content on a group of machines\n Quorate stores each pin on several machines, and replaces lost copies.\n This package contains the daemon, its command line client and Node.js.'
  }
  write(
    join(folder, 'DEBIAN/control'),
    Object.entries(control)
      .map(([key, value]) => `${key}: ${value}\n`)
      .join('')
  )
  run('dpkg-deb', '--root-owner-group', '-Zgzip', '-z6', '--build', folder, out)
}

const [given] = process.argv.slice(2)
// npm runs scripts in the root of the checkout.
const out =
  given === undefined ? join(root, 'packages/quorate/release', version) : resolve(process.env.INIT_CWD ?? '', given)
process.umask(0o022)
mkdirSync(out, { recursive: true })
if (readdirSync(out).length > 0) {
  console.error(`${out} is not empty. Remove it, or name another folder`)
  process.exit(1)
}
const nodePackages = Object.keys(ARCHITECTURES).map((architecture) => `node-linux-${architecture}`)
const nodeCheck = await checkNode(locked('node').version, nodePackages, AbortSignal.timeout(REGISTRY_TIMEOUT_MS))
// Otherwise npm would wait minutes for a registry that does not answer, even for a package that is in its cache.
const npmOptions = nodeCheck.isComplete ? [] : ['--prefer-offline']
const scratch = mkdtempSync(join(tmpdir(), 'quorate-release-'))
try {
  const tarball = pack(out, '--workspace', 'packages/quorate')
  for (const [architecture, inDebian] of Object.entries(ARCHITECTURES)) {
    const name = `quorate-${version}-linux-${architecture}`
    assemble(join(scratch, name), tarball, architecture, npmOptions)
    run('tar', '-czf', join(out, `${name}.tar.gz`), '--owner=0', '--group=0', '--sort=name', '-C', scratch, name)
    buildDebian(join(scratch, name), inDebian, out)
  }
} finally {
  rmSync(scratch, { recursive: true, force: true })
  for (const warning of nodeCheck.warnings) console.error(`Warning: ${warning}`)
}
const sums = readdirSync(out).map((name) => `${hash('sha256', readFileSync(join(out, name)))}  ${name}\n`)
write(join(out, 'SHA256SUMS'), sums.join(''))
console.log(`${sums.join('')}These files are in ${out}`)
