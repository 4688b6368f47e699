/** The libraries as they are published: packed, installed into an empty folder, and used from there as built JavaScript. `readme.scaled.e2e.ts` does the same with the programs. */

import assert from 'node:assert/strict'
import { glob, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { cleanUp, Daemon, type Finished, run } from '../support/daemon.ts'

const root = fileURLToPath(new URL('../../..', import.meta.url))
const packages = ['wire', 'raft', 'client', 'gossip', 'ctl', 'service']
/** The registry may have to be asked for all that the packages depend on. */
const INSTALL_TIMEOUT_MS = 300_000
/** A static import or export. It captures the name of the package, unless the module is a file or belongs to Node. */
const IMPORTED_PACKAGE = /^(?:import|export)\b(?:[^'";=(]* from)? ['"]((?:@[\w-]+\/)?\w[\w.-]*)['"/]/gm

/** Programs find the Node that this runs with, and nothing makes them see the sources. */
const env: NodeJS.ProcessEnv = {
  PATH: `${dirname(process.execPath)}${delimiter}${process.env.PATH ?? ''}`,
  NODE_OPTIONS: ''
}

function npm(args: readonly string[], cwd: string): Promise<Finished> {
  return run(['npm', '--prefix', cwd], args, { env, timeoutMs: INSTALL_TIMEOUT_MS })
}

/** Uses each library as a stranger would. Top-level errors of types fail the compiler, those of values the run. */
const PROGRAM = `
import { createClient, type GlobalPinInfo, PinNotFoundError, type QuorateClient } from '@quorate/client'
import { type Pin, routes } from '@quorate/client/api'
import { openRaft, openSegmentLog, type Raft } from '@quorate/raft'
import { createRpc, type RpcEndpoint } from '@quorate/wire'

const client: QuorateClient = createClient({ baseUrl: process.env.API ?? '' })
const cid: string = process.env.CID ?? ''
const info: GlobalPinInfo = await client.status(cid)
const copies: string[] = Object.values(info.peerMap).map(({ status }) => status)
const pins: Pin[] = []
for await (const pin of client.allocations()) pins.push(pin)
const libraries: readonly unknown[] = [PinNotFoundError, routes, openRaft, openSegmentLog, createRpc]
export type Unused = Raft<string> | RpcEndpoint
console.log(JSON.stringify({ copies, pins: pins.map((pin) => pin.cid), count: libraries.length }))
`

describe('the libraries, packed and installed into an empty folder', () => {
  let folder: string
  let daemon: Daemon | undefined
  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-e2e-package-'))
    const workspaces = packages.flatMap((name) => ['--workspace', `packages/${name}`])
    const packed = await npm(['pack', '--pack-destination', folder, ...workspaces], root)
    assert.equal(packed.code, 0, `${packed.stdout}${packed.stderr}`)
    const tarballs = (await readdir(folder)).filter((name) => name.endsWith('.tgz')).map((name) => join(folder, name))
    assert.equal(tarballs.length, packages.length)
    const installed = await npm(['install', '--prefer-offline', '--no-audit', '--no-fund', ...tarballs], folder)
    assert.equal(installed.code, 0, installed.stderr)
  })
  after(async () => {
    if (daemon !== undefined) await cleanUp([daemon])
    await rm(folder, { recursive: true, force: true })
  })

  it('hold built JavaScript and types, and no sources or tests', async () => {
    for (const name of packages) {
      const files = await readdir(join(folder, 'node_modules', '@quorate', name), { recursive: true })
      const own = files.filter((file) => !file.startsWith('node_modules'))
      assert.ok(own.includes(join('dist', 'index.js')) && own.includes(join('dist', 'index.d.ts')), name)
      for (const file of ['README.md', 'LICENSE-MIT', 'LICENSE-APACHE'])
        assert.ok(own.includes(file), `${name} has no ${file}`)
      assert.deepEqual(
        // The simulator plants its bugs in the sources of the Raft core.
        own.filter((file) => /(^|\/)test\/|(?<!\.d)\.ts$/.test(file) && !file.startsWith('src/core/')),
        [],
        name
      )
    }
  })

  it('import only what they declare, in code and in types, so that each can be installed without the others', async () => {
    const undeclared = new Set<string>()
    for (const name of packages) {
      const installed = join(folder, 'node_modules', '@quorate', name)
      const manifest = JSON.parse(await readFile(join(installed, 'package.json'), 'utf8'))
      const declared = { [manifest.name]: '', ...manifest.dependencies, ...manifest.optionalDependencies }
      for await (const file of glob('{,node_modules/@quorate/*/}dist/**/*.{js,d.ts}', { cwd: installed })) {
        // Most libraries never load this entry. `bundled-packages.test.ts` checks that the others declare its parser.
        if (file.endsWith('@quorate/base/dist/xml.js')) continue
        for (const [, imported] of (await readFile(join(installed, file), 'utf8')).matchAll(IMPORTED_PACKAGE))
          if (!(imported! in declared)) undeclared.add(`${name}/${file}: ${imported}`)
      }
    }
    assert.deepEqual([...undeclared], [])
  })

  it('contain the private packages, with one copy of base for service and ipfs', async () => {
    const inService = join(folder, 'node_modules/@quorate/service/node_modules/@quorate')
    assert.deepEqual(await readdir(inService), [
      'backup',
      'base',
      'config',
      'discovery',
      'gateway',
      'http',
      'ipfs',
      'kubo-api',
      'ports',
      'rules'
    ])
    assert.deepEqual(await readdir(join(inService, 'ipfs')), ['README.md', 'dist', 'package.json'])
  })

  it('have types that a program compiles against, and that tell the truth', async () => {
    await writeFile(join(folder, 'program.ts'), PROGRAM)
    const options = {
      compilerOptions: {
        target: 'es2024',
        module: 'nodenext',
        strict: true,
        skipLibCheck: true,
        verbatimModuleSyntax: true,
        types: ['node'],
        typeRoots: [join(root, 'node_modules', '@types')]
      },
      files: ['program.ts']
    }
    const project = join(folder, 'tsconfig.json')
    await writeFile(project, JSON.stringify(options))
    const manifest = join(folder, 'package.json')
    await writeFile(manifest, JSON.stringify({ ...JSON.parse(await readFile(manifest, 'utf8')), type: 'module' }))
    const tsc = [process.execPath, join(root, 'node_modules', 'typescript', 'bin', 'tsc6')]
    const compiled = await run(tsc, ['-p', project], { env })
    assert.equal(compiled.code, 0, compiled.stdout)
    // The installed daemon, so that its embedded IPFS node stores the file.
    const installed = (name: string) => [
      'env',
      'NODE_OPTIONS=',
      process.execPath,
      join(folder, 'node_modules', '.bin', name)
    ]
    const programs = { service: installed('quorate-service'), ctl: installed('quorate-ctl') }
    daemon = await Daemon.init({ name: 'peer1', programs })
    await daemon.start().ready()
    const file = join(folder, 'file')
    await writeFile(file, 'Hello Worlds!\n')
    const cid = (await daemon.ctl('add', '-Q', '--wait', file)).stdout.trim()
    assert.equal(cid, 'QmVr26fY1tKyspEJBniVhqxQeEjhF78XerGiqWAwraVLQH')
    const { code, stdout, stderr } = await run([process.execPath], [join(folder, 'program.js')], {
      env: { ...env, API: daemon.api, CID: cid }
    })
    assert.equal(code, 0, stderr)
    assert.deepEqual(JSON.parse(stdout), { copies: ['pinned'], pins: [cid], count: 5 })
  })

  it('have the commands of the peer and of its client, and the web page', async () => {
    const { version } = JSON.parse(await readFile(join(root, 'package.json'), 'utf8')) as { version: string }
    for (const name of ['quorate-service', 'quorate-ctl']) {
      const { stdout, stderr } = await run([join(folder, 'node_modules', '.bin', name)], ['--version'], { env })
      assert.equal(stdout, `${name} version ${version}\n`, stderr)
    }
    assert.ok(
      (await readdir(join(folder, 'node_modules/@quorate/service/dist/api/dashboard/ui'))).includes('index.html')
    )
  })
})
