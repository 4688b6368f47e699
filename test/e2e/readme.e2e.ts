/**
 * Runs every command of the README, as it is written there: `npm start`, and three machines with the programs that npm installs from the last commit. One more machine
 * uses the tarball of `npm run pack`.
 *
 * The machines are folders on this one. Only what depends on the machine is replaced in a command: addresses and ports. `git clone` has run before any test.
 */

import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { mkdir, mkdtemp, readdir, readFile, rm, stat } from 'node:fs/promises'
import { hostname, tmpdir } from 'node:os'
import { delimiter, dirname, join, resolve } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { assertAccepted } from '../tools/accepted-size.ts'
import { type Finished, freePort, READY, run, until } from './support/daemon.ts'

const root = fileURLToPath(new URL('../..', import.meta.url))
const readme = readFileSync(join(root, 'README.md'), 'utf8')
const INVITATION = /quorate-join_\S+/
const INSTALL_TIMEOUT_MS = 300_000

/** Lines of `sh` blocks, and those of `console` blocks that begin with a dollar sign; without comments. */
const commands = [...readme.matchAll(/^```(sh|console)\n([\s\S]*?)^```/gm)].flatMap(([, kind, text = '']) =>
  text
    .split('\n')
    .filter((line) => line !== '' && (kind === 'sh' || line.startsWith('$ ')))
    .map((line) => line.replace(/^\$ /, '').replace(/ +# .*/, ''))
)
const left = new Set(commands)

/** The command of the README that begins like this. Each is taken once. */
function command(beginning: string): string {
  const found = [...left].find((line) => line.startsWith(beginning))
  assert.ok(found !== undefined, `the README has no further command that begins with "${beginning}"`)
  left.delete(found)
  return found
}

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
  let machines: Machine[] = []
  let installed: string
  let withTarball: Machine
  let cid: string

  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-e2e-readme-'))
    installed = join(folder, 'prefix', 'lib', 'node_modules', 'quorate')
    const machine = async (name: string, prefix: string): Promise<Machine> => {
      const path = [join(folder, prefix, 'bin'), dirname(process.execPath), process.env.PATH].join(delimiter)
      await mkdir(join(folder, name))
      return new Machine(join(folder, name), await freePort(), await freePort(), path)
    }
    machines = await Promise.all(
      ['machine1', 'machine2', 'machine3', 'with-kubo'].map((name) => machine(name, 'prefix'))
    )
    withTarball = await machine('with-tarball', 'tarball-prefix')
  })
  after(async () => {
    await Promise.all([...machines, withTarball].map((machine) => machine.stop()))
    await rm(folder, { recursive: true, force: true })
  })

  it('start three peers in a checkout', async () => {
    command('git clone')
    const env = { ...process.env, QUORATE_DEMO_PATH: join(folder, 'demo') }
    const child = spawn('sh', ['-c', `exec ${command('npm start')}`], { cwd: root, env, detached: true })
    let output = ''
    child.stdout.on('data', (part) => {
      output += part
    })
    child.stderr.on('data', (part) => {
      output += part
    })
    const ended = once(child, 'exit')
    try {
      await until('the demo suggests commands', () => {
        assert.equal(child.exitCode, null, output)
        return /npx ctl .*peers ls/.test(output)
      })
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
  async function install(line: string, prefix: string): Promise<void> {
    const { code, stderr } = await run(['sh'], ['-c', `cd '${folder}' && ${line} --prefix '${join(folder, prefix)}'`], {
      env: {
        PATH: `${dirname(process.execPath)}${delimiter}${process.env.PATH}`,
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
    await install(command('npm install -g').replace('<git URL of this repository>', `'${url}'`), 'prefix')
  })

  it('have a small tarball as an alternative, whose programs add and read a file', async () => {
    const packed = await run(['sh'], ['-c', `cd '${root}' && npm run pack -- --pack-destination '${folder}'`], {
      timeoutMs: INSTALL_TIMEOUT_MS
    })
    assert.equal(packed.code, 0, packed.stderr)
    const tarball = (await readdir(folder)).find((name) => name.endsWith('.tgz')) ?? ''
    assertAccepted('tarballBytes', (await stat(join(folder, tarball))).size)
    await install(`npm install -g ./${tarball}`, 'tarball-prefix')

    await withTarball.run('quorate-service init')
    await withTarball.start('quorate-service daemon')
    await withTarball.run('echo from the tarball > file')
    const added = (await withTarball.run('quorate-ctl add -Q file')).stdout.trim()
    assert.equal((await withTarball.run(`curl http://127.0.0.1:9094/ipfs/${added}`)).stdout, 'from the tarball\n')
    await withTarball.stop()
  })

  it('say which version of Node they need if this one is older', async () => {
    const older = `Object.defineProperty(process, 'versions', { value: { ...process.versions, node: '20.1.0' } })`
    for (const name of ['quorate-service', 'quorate-ctl']) {
      const program = join(installed, 'dist', `${name}.js`)
      const { code, stderr } = await run(
        [process.execPath],
        [`--import=data:text/javascript,${encodeURIComponent(older)}`, program, 'version']
      )
      assert.equal(code, 1)
      assert.match(stderr, /^Quorate needs Node\.js 24 or later\. This is v/)
    }
  })

  it('start a cluster of three machines', async () => {
    const [first, ...others] = machines.slice(0, 3) as [Machine, ...Machine[]]
    await first.run(command('quorate-service init'))
    await first.start(command('quorate-service daemon'))
    const members = (await first.run('quorate-ctl members')).stdout
    assert.ok(members.includes(`\n${hostname()} `), `the first machine does not have its host name: ${members}`)
    const invite = command('quorate-ctl peers invite')
    const joining = command('quorate-service join')
    for (const machine of others) {
      const { stdout } = await first.run(invite)
      await machine.start(joining.replace(INVITATION, INVITATION.exec(stdout)?.[0] ?? ''))
    }
    const { stdout } = await first.run(command('quorate-ctl peers ls'))
    assert.equal(stdout.match(/Sees 2 other peers/g)?.length, 3, stdout)
  })

  it('add a file on one machine, and read it on another', async () => {
    const [first, , third] = machines as [Machine, Machine, Machine]
    await first.run(`sh -c "${command('echo')}"`)
    const { stdout } = await first.run(command('quorate-ctl add'))
    cid = /added (\w+)/.exec(stdout)?.[1] ?? ''
    assert.ok(readme.includes(stdout), `the README shows another output than ${stdout}`)
    const status = command('quorate-ctl status')
    assert.ok(status.includes(cid))
    await until('all three have it', async () => {
      return (await first.run(status)).stdout.match(/: PINNED/g)?.length === 3
    })
    assert.equal((await third.run(command('curl'))).stdout, 'Hello, three machines.\n')
  })

  it('use a Kubo daemon', async () => {
    const machine = machines[3]!
    await machine.run(command('quorate-service init --ipfs'))
    assert.match(await readFile(join(machine.home, '.quorate', 'service.json'), 'utf8'), /tcp\/5001/)
    await machine.start('quorate-service daemon')
  })

  it('are all run here', () => {
    assert.deepEqual([...left], [])
  })

  it('install programs that tell their version and keep compiled code', async () => {
    const [first] = machines as [Machine]
    const { version } = JSON.parse(await readFile(join(installed, 'package.json'), 'utf8')) as { version: string }
    assert.equal((await first.run('quorate-service version')).stdout, `${version}\n`)
    assert.match((await first.run('quorate-ctl --version')).stdout, new RegExp(version))
    assert.ok(existsSync(join(first.home, '.cache', 'quorate')), 'the compile cache is in use')
  })
})
