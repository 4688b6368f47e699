/**
 * Runs `npm start` as the README has it, and the manual's installation with npm from the last commit and its start with Kubo. One more machine uses the
 * tarball of `npm run pack`. `layouts/lan.quick.e2e.ts` runs the commands for three machines. `install/archive.release.e2e.ts` builds the Debian package and
 * checks its file name. Installing the package needs systemd, so no test does that.
 *
 * The machines are folders on this one. Only what depends on the machine is replaced in a command: addresses and ports.
 */

import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, readdir, readFile, rm, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join, resolve } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { assertAccepted } from '../../tools/accepted-size.ts'
import { findChromium, openBrowser } from '../support/browser.ts'
import { type Finished, freePort, READY, run, until } from '../support/daemon.ts'
import { Section } from '../support/manual.ts'
import { checkManualOnDisk, checkServedManual } from '../support/manual-site.ts'
import { tier } from '../support/tier.ts'

const root = fileURLToPath(new URL('../../..', import.meta.url))
const INSTALL_TIMEOUT_MS = 300_000

/** Besides the npm of this machine. */
const NPM_VERSIONS = tier === 'release' ? ['10.9.11', '11.21.3', '12.2.3'] : []

const chromium = findChromium()
const readme = new Section('README.md')

class Machine {
  readonly home: string
  readonly env: NodeJS.ProcessEnv
  readonly apiPort: number
  log = ''
  #daemon: ChildProcess | undefined

  constructor(home: string, apiPort: number, swarmPort: number, path: string) {
    this.home = home
    this.apiPort = apiPort
    this.env = {
      PATH: path,
      HOME: home,
      CLUSTER_MDNSINTERVAL: '0s',
      CLUSTER_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${swarmPort}`,
      CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${apiPort}`,
      CLUSTER_EMBEDDED_NETWORK: 'private',
      CLUSTER_EMBEDDED_LISTENMULTIADDRESS: '/ip4/127.0.0.1/tcp/0'
    }
  }

  #words(line: string): string[] {
    const here = line
      .replace('127.0.0.1:9094', `127.0.0.1:${this.apiPort}`)
      .replace(/^quorate-ctl/, `quorate-ctl --host /ip4/127.0.0.1/tcp/${this.apiPort}`)
    return ['-c', `cd "$HOME" && exec ${here}`]
  }

  async run(line: string, input = ''): Promise<Finished> {
    const finished = await run(['sh'], this.#words(line), { env: this.env, input })
    assert.equal(finished.code, 0, `${line}: ${finished.stderr}`)
    return finished
  }

  /** Starts a daemon, and waits until it is ready. */
  async start(line: string): Promise<void> {
    this.log = ''
    const child = spawn('sh', this.#words(line), { env: this.env, stdio: ['ignore', 'pipe', 'pipe'] })
    this.#daemon = child
    const keep = (part: Buffer): void => {
      this.log += part
    }
    child.stdout.on('data', keep)
    child.stderr.on('data', keep)
    await until(`${line} is ready`, () => {
      assert.equal(child.exitCode, null, this.log)
      return this.log.includes(READY)
    })
  }

  async stop(): Promise<void> {
    const child = this.#daemon
    if (child === undefined || child.exitCode !== null) return
    const ended = once(child, 'exit')
    child.kill('SIGTERM')
    await ended
  }
}

describe('the commands of the README', () => {
  let folder: string
  let fromGit: Machine
  let installed: string
  let installFromGit: string
  let tarball: string
  let withTarball: Machine

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-e2e-readme-'))
    installed = join(folder, 'prefix', 'lib', 'node_modules', 'quorate')
    const machine = async (name: string, prefix: string): Promise<Machine> => {
      const path = [join(folder, prefix, 'bin'), dirname(process.execPath), process.env.PATH].join(delimiter)
      await mkdir(join(folder, name))
      return new Machine(join(folder, name), await freePort(), await freePort(), path)
    }
    fromGit = await machine('from-git', 'prefix')
    withTarball = await machine('with-tarball', 'tarball-prefix')
  })
  after(async () => {
    await Promise.all([fromGit, withTarball].map((machine) => machine.stop()))
    await rm(folder, { recursive: true, force: true })
  })

  it('start three peers in a checkout', async () => {
    const env = { ...process.env, QUORATE_DEMO_PATH: join(folder, 'demo') }
    const child = spawn('sh', ['-c', `exec ${readme.take('npm start')}`], { cwd: root, env, detached: true })
    let output = ''
    child.stdout.on('data', (part) => {
      output += part
    })
    child.stderr.on('data', (part) => {
      output += part
    })
    const ended = once(child, 'exit')
    try {
      // The demo starts eight programs from their sources, one after another. It limits each step itself, and exits if one fails.
      const hasEnded = (): boolean => child.exitCode !== null || output.includes('Ctrl-C stops the peers')
      await until('the demo is up or has failed', hasEnded, INSTALL_TIMEOUT_MS)
      assert.match(output, /npx ctl .*peers ls/)
      assert.equal(output.match(/> peer\d +: PINNED/g)?.length, 3, output)
      assert.equal((await fetch(/Web page: (\S+)/.exec(output)?.[1] ?? '')).status, 200)
      assert.doesNotMatch(output, /EBADENGINE|npm warn/)
    } finally {
      // Ctrl-C reaches the whole process group.
      if (child.exitCode === null) process.kill(-child.pid!, 'SIGINT')
      await ended
    }
  })

  /** Runs `npm install -g` outside the checkout, and checks what it installs. */
  async function install(line: string, prefix: string, npmFolder = ''): Promise<void> {
    const { code, stderr } = await run(['sh'], ['-c', `cd '${folder}' && ${line} --prefix '${join(folder, prefix)}'`], {
      env: {
        PATH: [npmFolder, dirname(process.execPath), process.env.PATH].filter(Boolean).join(delimiter),
        NODE_OPTIONS: '',
        npm_config_prefer_offline: 'true'
      },
      timeoutMs: INSTALL_TIMEOUT_MS
    })
    assert.equal(code, 0, stderr)
    assert.doesNotMatch(stderr, /EBADENGINE/)

    assert.deepEqual((await readdir(join(folder, prefix, 'bin'))).sort(), ['quorate-ctl', 'quorate-service'])
    const own = join(folder, prefix, 'lib', 'node_modules', 'quorate')
    const files = await readdir(own, { recursive: true })
    for (const name of ['README.md', 'LICENSE-MIT', 'LICENSE-APACHE', 'THIRD-PARTY-LICENSES', 'dist/ui/index.html']) {
      assert.ok(files.includes(name), `${name} is missing`)
    }
    assert.match(await readFile(join(own, 'THIRD-PARTY-LICENSES'), 'utf8'), /^fastify \d[\s\S]*MIT License/m)
    const packages = files.filter((file) => /node_modules\/(@[^/]+\/)?[^/@]+\/package\.json$/.test(file))
    assert.ok(packages.length < 20, `it installs ${packages.length} packages besides itself: ${packages}`)
  }

  it('install both programs from the git repository', async () => {
    const head = (await run(['git'], ['-C', root, 'rev-parse', 'HEAD'])).stdout.trim()
    const url = `git+${pathToFileURL(resolve(root))}#${head}`
    const line = new Section('docs/install/programs.md', 'With npm').take('npm install -g')
    installFromGit = line.replace('<git URL of this repository>', `'${url}'`)
    await install(installFromGit, 'prefix')
  })

  it('have a small tarball as an alternative, whose programs add and read a file', async () => {
    const packed = await run(['sh'], ['-c', `cd '${root}' && npm run pack -- --pack-destination '${folder}'`], {
      timeoutMs: INSTALL_TIMEOUT_MS
    })
    assert.equal(packed.code, 0, packed.stderr)
    tarball = (await readdir(folder)).find((name) => name.endsWith('.tgz')) ?? ''
    assertAccepted('tarballBytes', (await stat(join(folder, tarball))).size)
    await install(`npm install -g ./${tarball}`, 'tarball-prefix')

    await withTarball.run('quorate-service init')
    await withTarball.start('quorate-service daemon')
    await withTarball.run('echo from the tarball > file')
    const added = (await withTarball.run('quorate-ctl add -Q file')).stdout.trim()
    assert.equal((await withTarball.run(`curl http://127.0.0.1:9094/ipfs/${added}`)).stdout, 'from the tarball\n')
    await withTarball.stop()
  })

  it('install a manual that a browser can read and search', {
    skip: !chromium && 'Chromium is not installed'
  }, async () => {
    await using browser = await openBrowser(chromium!)
    const site = pathToFileURL(join(folder, 'tarball-prefix/lib/node_modules/quorate/dist/manual/'))
    const linkOfDoctor = async (): Promise<string | undefined> =>
      /to set up a schedule, see (\S+)/.exec((await withTarball.run('quorate-ctl doctor | cat')).stdout)?.[1]
    const api = `http://127.0.0.1:${withTarball.apiPort}`
    await withTarball.start('quorate-service daemon')
    await checkServedManual(browser, api)
    assert.equal(await linkOfDoctor(), `${api}/ui/manual/operate/scheduled-backups.html`)
    await withTarball.stop()

    await withTarball.start('env CLUSTER_RESTAPI_UI=false quorate-service daemon')
    assert.equal(await linkOfDoctor(), `${site}operate/scheduled-backups.html`)
    await withTarball.stop()
    await checkManualOnDisk(browser, site)
  })

  for (const version of NPM_VERSIONS) {
    it(`install from git and from the tarball with npm ${version}`, async () => {
      const own = join(folder, `npm-${version}`)
      await run(['npm'], ['install', '-g', `npm@${version}`, '--prefix', own], { timeoutMs: INSTALL_TIMEOUT_MS })
      assert.equal((await run([join(own, 'bin/npm')], ['--version'])).stdout, `${version}\n`)
      for (const [at, line] of [installFromGit, `npm install -g ./${tarball}`].entries()) {
        await install(line, `${version}-${at}`, join(own, 'bin'))
        const service = join(folder, `${version}-${at}/bin/quorate-service`)
        await withTarball.start(`'${service}' daemon`)
        await withTarball.stop()
      }
    })
  }

  it('say which version of Node they need if this one is older', async () => {
    const older = `Object.defineProperty(process, 'versions', { value: { ...process.versions, node: '24.1.0' } })`
    for (const name of ['quorate-service', 'quorate-ctl']) {
      const program = join(installed, 'dist', `${name}.js`)
      const { code, stderr } = await run(
        [process.execPath],
        [`--import=data:text/javascript,${encodeURIComponent(older)}`, program, 'version']
      )
      assert.equal(code, 1)
      assert.match(stderr, /^Quorate needs Node\.js 26 or later\. This is v/)
    }
  })

  it('use a Kubo daemon', async () => {
    await fromGit.run(new Section('config/kubo/README.md').take('quorate-service init --ipfs'))
    assert.match(await readFile(join(fromGit.home, '.quorate', 'service.json'), 'utf8'), /tcp\/5001/)
    await fromGit.start('quorate-service daemon')
  })

  it('are all run, here or on three machines, except `npm test` and those of the Debian package', () => {
    const fromOneFile = new Section('docs/install/programs.md', 'From one file')
    for (const line of ['npm run release', 'sudo apt', 'sudo systemctl', 'sudo usermod'])
      assert.equal(readme.take(line), fromOneFile.take(line))
    readme.take('npm test')
    const { left } = new Section('README.md', 'Three machines in five minutes')
    assert.deepEqual(readme.left, left)
  })

  it('install programs that tell their version and keep compiled code', async () => {
    const { version } = JSON.parse(await readFile(join(installed, 'package.json'), 'utf8')) as { version: string }
    assert.equal((await fromGit.run('quorate-service version')).stdout, `${version}\n`)
    assert.match((await fromGit.run('quorate-ctl --version')).stdout, new RegExp(version))
    assert.ok(existsSync(join(fromGit.home, '.cache', 'quorate')), 'the compile cache is in use')
  })
})
