import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { describe, it, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { RunDaemonOptions } from '../../../config/src/daemon-options.ts'
import { main } from '../../src/cli/main.ts'
import { writeClientFile } from '../../src/node/data-folder/client-file.ts'

const id = '12D3KooWQYV9dGMFoRzNStwpXztXaBUjtPqi6aU76ZgUriHhKust'

interface Outcome {
  readonly code: number
  readonly out: string
  readonly err: string
  readonly daemon: RunDaemonOptions | undefined
}

async function run(
  args: string[],
  {
    env = {},
    input = '',
    stdin = Readable.from([input])
  }: { env?: Record<string, string>; input?: string; stdin?: Readable } = {}
): Promise<Outcome> {
  let out = ''
  let err = ''
  let daemon: RunDaemonOptions | undefined
  const io = {
    env,
    stdin,
    out: (text: string) => {
      out += text
    },
    err: (text: string) => {
      err += text
    }
  }
  const code = await main(args, io, async () => async (options) => {
    daemon = options
    return 42
  })
  return { code, out, err, daemon }
}

async function temporaryFolder(context: TestContext): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-cli-'))
  context.after(() => rm(folder, { recursive: true, force: true }))
  return join(folder, 'peer')
}

describe('init --new-identity', () => {
  it('changes nothing unless it can be obeyed and is confirmed, and then keeps the old identity', async (context) => {
    const folder = await temporaryFolder(context)
    const init = (args: string[], env = {}) => run(['--config', folder, 'init', ...args], { env })
    const read = (name: string) => readFile(join(folder, name), 'utf8')
    await init(['--ipfs', '127.0.0.1:5001'])
    const [identity, config] = [await read('identity.json'), await read('service.json')]
    for (const [args, env, message] of [
      [['--new-identity'], {}, /nothing was changed/],
      [['--new-identity', '-f', '--randomports'], {}, /cannot use --randomports with --new-identity/],
      [['--new-identity', '-f', '--set', 'cluster.peername=a'], {}, /cannot use --set with/],
      [['--new-identity', '-f', '--new-ipfs-key'], {}, /cannot use --new-ipfs-key with/],
      [['--new-identity', '-f'], { CLUSTER_ID: id }, /CLUSTER_ID overrides identity.json/],
      [['--new-ipfs-key'], {}, /this peer uses Kubo/]
    ] as const) {
      const { code, err } = await init([...args], env)
      assert.match(err, message)
      assert.deepEqual([code, await read('identity.json')], [1, identity])
    }
    assert.match((await init(['--new-identity', '-f'])).err, /The key of Kubo was not changed/)
    assert.notEqual(await read('identity.json'), identity)
    assert.deepEqual([await read('identity.json.old'), await read('service.json')], [identity, config])
  })
})

describe('the command line', () => {
  it('without a command prints help and fails', async () => {
    const { code, out } = await run([])
    assert.equal(code, 1)
    assert.match(out, /quorate-service daemon/)
  })

  it('prints help and succeeds when asked for it', async () => {
    const { code, out } = await run(['daemon', '--help'])
    assert.equal(code, 0)
    assert.match(out, /--bootstrap/)
  })

  it('tells its version in two ways', async () => {
    const { version } = JSON.parse(await readFile(new URL('../../package.json', import.meta.url), 'utf8'))
    assert.deepEqual(await run(['version']), { code: 0, out: `${version}\n`, err: '', daemon: undefined })
    assert.equal((await run(['--version'])).out, `quorate-service version ${version}\n`)
  })

  it('refuses commands, options and values that it does not know, on stderr', async () => {
    const cases: [string[], RegExp][] = [
      [['frob'], /frob/],
      [['daemon', '--frob'], /frob/],
      [['daemon', '--loglevel', 'loud'], /cannot read the log level "loud"/],
      [['daemon', '--bootstrap', ''], /cannot use --bootstrap: it has no address/],
      [['daemon', '--bootstrap', `/ip4/1.2.3.4/tcp/1/p2p/${id}`, '--bootstrap-single'], /which joins.*which starts/],
      [['daemon', '--bootstrap', '/ip4/1.2.3.4/tcp/9096'], /must be a multiaddress that ends in \/p2p/],
      [
        ['daemon', '--bootstrap-single', '--bootstrap-expect', '3'],
        /waits for other servers, with .*starts a cluster alone/
      ],
      [
        ['daemon', '--bootstrap-expect', '3', '-j', `/ip4/1.2.3.4/tcp/1/p2p/${id}`],
        /joins a cluster, with .*forms one/
      ],
      [['daemon', '--join', ''], /cannot use --join: it has no value/],
      [['daemon', '-c', '/c', '--data-dir', '/d'], /both name the folder/],
      [['daemon', '--bind', '10.0.0.1', '--bind', '10.0.0.2'], /takes one address/],
      [['init', '--consensus', 'crdt'], /raft only/],
      [['init', 'ftp://example.org/'], /http or https/]
    ]
    for (const [args, message] of cases) {
      const { code, out, err, daemon } = await run(args)
      assert.deepEqual([code, out, daemon], [1, '', undefined], args.join(' '))
      assert.match(err, message)
    }
  })
})

describe('daemon', () => {
  it('hands over its options and returns the exit code of the daemon', async () => {
    const addresses = [`/ip4/1.2.3.4/tcp/1/p2p/${id}`, `/dns4/b.example.org/tcp/2/p2p/${id}`]
    const { code, daemon } = await run([
      '--config',
      '/c',
      'daemon',
      '-j',
      addresses.join(','),
      '--leave',
      '--stats',
      '--no-trust',
      '--upgrade',
      '-l',
      'warn,raft:debug'
    ])
    assert.equal(code, 42)
    assert.deepEqual(daemon, {
      folder: '/c',
      configFiles: [],
      flags: [],
      createFolder: false,
      reloadOnHangup: false,
      bind: undefined,
      advertise: undefined,
      clientAddress: undefined,
      needsOneAddress: false,
      bootstrap: addresses,
      bootstrapSingle: false,
      server: false,
      client: false,
      leave: true,
      stats: true,
      loglevel: 'warn,raft:debug',
      names: {},
      warnings: []
    })
  })

  it('collects addresses of several --bootstrap', async () => {
    const addresses = [`/ip4/1.2.3.4/tcp/1/p2p/${id}`, `/ip4/1.2.3.4/tcp/2/p2p/${id}`]
    const { daemon } = await run(['daemon', ...addresses.flatMap((address) => ['--bootstrap', address])])
    assert.deepEqual(daemon?.bootstrap, addresses)
  })

  it('finds its folder: --config, QUORATE_PATH, IPFS_CLUSTER_PATH, home', async () => {
    const env = { HOME: '/home/me' }
    const both = { ...env, QUORATE_PATH: '/q', IPFS_CLUSTER_PATH: '/i' }
    assert.equal((await run(['daemon', '-c', '/c'], { env: both })).daemon?.folder, '/c')
    assert.equal((await run(['daemon'], { env: both })).daemon?.folder, '/q')
    assert.equal((await run(['daemon'], { env: { ...both, QUORATE_PATH: '' } })).daemon?.folder, '/i')
    assert.equal((await run(['daemon'], { env })).daemon?.folder, '/home/me/.quorate')
  })

  it('takes the log level from --debug, --loglevel or the environment', async () => {
    const env = { IPFS_CLUSTER_LOG_LEVEL: 'error' }
    assert.equal((await run(['daemon', '--debug', '-l', 'warn'], { env })).daemon?.loglevel, 'debug')
    assert.equal((await run(['daemon', '-l', 'warn'], { env })).daemon?.loglevel, 'warn')
    assert.equal((await run(['daemon'], { env })).daemon?.loglevel, 'error')
    assert.equal((await run(['daemon'])).daemon?.loglevel, 'info')
  })
})

describe('agent', () => {
  it('takes the command lines of consul agent', async (context) => {
    const files = await temporaryFolder(context)
    await mkdir(files)
    const { code, err, daemon } = await run([
      'agent',
      '-server',
      '-bootstrap-expect=1',
      '-data-dir=/tmp/consul',
      '-node=agent-one',
      '-bind=172.20.20.10',
      `-config-dir=${files}`
    ])
    assert.equal(code, 42, err)
    assert.deepEqual(daemon, {
      folder: '/tmp/consul',
      configFiles: [files],
      flags: [
        { name: '-node', variable: 'CLUSTER_PEERNAME', value: 'agent-one' },
        { name: '-bootstrap-expect', variable: 'CLUSTER_RAFT_BOOTSTRAPEXPECT', value: '1' }
      ],
      createFolder: true,
      reloadOnHangup: true,
      bind: '172.20.20.10',
      advertise: undefined,
      clientAddress: undefined,
      needsOneAddress: true,
      bootstrap: [],
      bootstrapSingle: false,
      server: true,
      client: false,
      leave: false,
      stats: false,
      loglevel: 'info',
      names: { 'bootstrap-expect': '-bootstrap-expect', bind: '-bind', 'data-dir': '-data-dir' },
      warnings: []
    })
  })

  it('is a client unless it is told to be a server', async () => {
    assert.equal((await run(['agent', '-join=a'])).daemon?.client, true)
    assert.equal((await run(['agent', '-bootstrap-expect=3'])).daemon?.client, false)
    assert.equal((await run(['daemon'])).daemon?.client, false)
    assert.match((await run(['daemon', '--client', '--server'])).err, /a node has one role/)
  })

  it('tells the role of a client from the address for clients', async () => {
    for (const words of [['-client=0.0.0.0'], ['-client', '::1']]) {
      const { daemon } = await run(['agent', '-server', ...words])
      assert.equal(daemon?.clientAddress, words.at(-1)?.replace('-client=', ''))
      assert.equal(daemon?.client, false)
    }
    assert.equal((await run(['agent', '-client'])).daemon?.client, true)
  })

  it('takes the ports of DNS and of the API of consul', async () => {
    const { daemon } = await run(['agent', '-dns-port=53', '-http-port', '-1'])
    assert.deepEqual(daemon?.flags, [
      { name: '-http-port', variable: 'CLUSTER_CONSUL_HTTPLISTENMULTIADDRESS', value: '' },
      { name: '-dns-port', variable: 'CLUSTER_DNS_LISTENMULTIADDRESS', value: '/ip4/127.0.0.1/udp/53' }
    ])
    assert.match((await run(['agent', '-dns-port=dns'])).err, /cannot use -dns-port "dns": it must be a port/)
  })

  it('knows -bootstrap as consul does, and repeated addresses', async () => {
    const { daemon } = await run([
      ...['agent', '-server', '-bootstrap', '-join', 'a', '-join=b:9', '-log-level', 'debug', '-auto-join']
    ])
    assert.equal(daemon?.bootstrapSingle, true)
    assert.deepEqual(daemon?.flags, [
      { name: '-join', variable: 'CLUSTER_STARTJOIN', value: 'a,b:9' },
      { name: '-auto-join', variable: 'CLUSTER_AUTOJOIN', value: 'true' }
    ])
    assert.equal(daemon?.loglevel, 'debug')
  })
})

describe('init', () => {
  it('asks for the secret, and says what it wrote on stderr alone', async (context) => {
    const folder = await temporaryFolder(context)
    const secret = 'AB'.repeat(32)
    const { code, out, err } = await run(['-c', folder, 'init', '-s'], { input: `${secret}\n` })
    assert.equal(code, 0, err)
    assert.equal(out, 'Enter the cluster secret (32 bytes in hexadecimal): ')
    assert.match(err, /configuration written to/)
    assert.ok(!err.includes(secret))
    const document = JSON.parse(await readFile(join(folder, 'service.json'), 'utf8'))
    assert.equal(document.cluster.secret, secret.toLowerCase())
  })

  it('does not show the secret on a terminal', async (context) => {
    const folder = await temporaryFolder(context)
    const secret = 'ef'.repeat(32)
    const modes: boolean[] = []
    // In raw mode the terminal shows nothing by itself.
    const stdin = Object.assign(Readable.from([`${secret}\r`]), {
      isTTY: true,
      setRawMode: (isRaw: boolean) => void modes.push(isRaw)
    })
    const { code, out } = await run(['-c', folder, 'init', '-s'], { stdin })
    assert.deepEqual([code, modes], [0, [true, false]])
    assert.match(out, /Enter the cluster secret/)
    assert.ok(!/ef/.test(out), out)
    assert.equal(JSON.parse(await readFile(join(folder, 'service.json'), 'utf8')).cluster.secret, secret)
  })

  it('does not ask for a secret that the environment gives', async (context) => {
    const folder = await temporaryFolder(context)
    const secret = 'cd'.repeat(32)
    const { out } = await run(['-c', folder, 'init', '--custom-secret'], { env: { CLUSTER_SECRET: secret } })
    assert.equal(out, '')
    assert.equal(JSON.parse(await readFile(join(folder, 'service.json'), 'utf8')).cluster.secret, secret)
  })

  it('overwrites after a yes or with --force, and leaves all as it is after a no', async (context) => {
    const folder = await temporaryFolder(context)
    assert.equal((await run(['-c', folder, 'init'])).code, 0)
    const file = join(folder, 'service.json')
    for (const input of ['n\n', '\n', '', 'what\nwhy\nno\n']) {
      await writeFile(file, 'mine')
      const { code, out, err } = await run(['-c', folder, 'init'], { input })
      assert.deepEqual([code, err], [1, 'nothing was changed\n'])
      assert.match(out, /Continue\? \[y\/n\]: $/)
      assert.equal(await readFile(file, 'utf8'), 'mine', JSON.stringify(input))
    }
    assert.equal((await run(['-c', folder, 'init'], { input: 'huh\nY\n' })).code, 0)
    assert.notEqual(await readFile(file, 'utf8'), 'mine')
    await writeFile(file, 'mine')
    assert.deepEqual((await run(['-c', folder, 'init', '--force'])).out, '')
    assert.notEqual(await readFile(file, 'utf8'), 'mine')
  })

  it('takes peers, ports and the IPFS node', async (context) => {
    const folder = await temporaryFolder(context)
    const address = `/ip4/10.0.0.1/tcp/9096/p2p/${id}`
    const args = ['--peers', address, '--randomports', '--ipfs', '/ip4/127.0.0.1/tcp/5002', '--datastore', 'leveldb']
    const { code, err } = await run(['-c', folder, 'init', '--consensus', 'raft', ...args])
    assert.equal(code, 0, err)
    const document = JSON.parse(await readFile(join(folder, 'service.json'), 'utf8'))
    assert.deepEqual(document.consensus.raft.init_peerset, [id])
    assert.equal(document.ipfs_connector.ipfshttp.node_multiaddress, '/ip4/127.0.0.1/tcp/5002')
    assert.equal(document.api.ipfsproxy.node_multiaddress, '/ip4/127.0.0.1/tcp/5002')
    assert.notEqual(document.cluster.listen_multiaddress, '/ip4/0.0.0.0/tcp/9096')
  })

  it('warns of a misspelt variable, and so do the commands that read its folder', async (context) => {
    const folder = await temporaryFolder(context)
    for (const command of [['init'], ['state', 'export'], ['recover', '--dry-run']]) {
      const { err } = await run(['-c', folder, ...command], { env: { CLUSTER_RAFT_DATAFOLDR: 'x' } })
      assert.match(err, /warning: .* is ignored; did you mean CLUSTER_RAFT_DATAFOLDER\?/)
    }
  })

  it('fails with all that is wrong in the environment', async (context) => {
    const folder = await temporaryFolder(context)
    const env = { CLUSTER_DIALPEERTIMEOUT: 'soon', CLUSTER_RAFT_BACKUPSROTATE: 'many' }
    const { code, err } = await run(['-c', folder, 'init'], { env })
    assert.equal(code, 1)
    assert.match(err, /CLUSTER_DIALPEERTIMEOUT[\s\S]*CLUSTER_RAFT_BACKUPSROTATE/)
  })
})

describe('state import', () => {
  it('changes nothing if there are no pins, or if its options would make pins that contradict themselves', async (context) => {
    const folder = await temporaryFolder(context)
    await run(['-c', folder, 'init'])
    const importText = (text: string, ...words: string[]): Promise<Outcome> =>
      run(['-c', folder, 'state', 'import', '--force', ...words], { stdin: Readable.from([Buffer.from(text)]) })
    const pin = { cid: 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn', type: 'pin', replication_factor_min: -1 }
    const input = JSON.stringify({ ...pin, replication_factor_max: -1 })
    for (const [words, text, message] of [
      [[], '', /There are no pins in standard input/],
      [['--rmin', '2'], input, /must be -1 when one of them is: min is 2, max is -1/],
      [['--rmin', '3', '--rmax', '2'], input, /larger than max: 3 > 2/],
      [['--rmin', 'two'], input, /cannot use --replication-min two: it must be a whole number, or -1 for all peers/],
      [['--allocs', 'machine1'], input, /invalid peer ID "machine1"/]
    ] as const) {
      const { code, err } = await importText(text, ...words)
      assert.equal(code, 1)
      assert.match(err, message)
      assert.ok(!(await readdir(folder)).includes('import'))
    }
    const unsure = await run(['-c', folder, 'state', 'import'], { stdin: Readable.from([Buffer.from(input)]) })
    assert.equal(unsure.code, 1)
    assert.match(unsure.err, /needs --force/)
    const { code, err } = await importText(input, '--rmin=2', '--rmax=3')
    assert.equal(code, 0, err)
    assert.ok((await readdir(folder)).includes('import'))
  })

  it('ends when the pins that clients add are newer, although their time has only seconds', async (context) => {
    const folder = await temporaryFolder(context)
    await run(['-c', folder, 'init'])
    const input = JSON.stringify({ cid: 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn', type: 'pin' })
    const stdin = Readable.from([Buffer.from(input)])
    const { code, err } = await run(['-c', folder, 'state', 'import', '--force'], { stdin })
    const storedMs = Math.floor(Date.now() / 1000) * 1000
    assert.equal(code, 0, err)
    assert.ok(storedMs > Number(await readFile(join(folder, 'import/started-at'), 'utf8')))
  })

  it('leaves a folder without a configuration as it is, as cleanup does', async (context) => {
    const folder = await temporaryFolder(context)
    await mkdir(folder)
    for (const words of [['import'], ['cleanup']]) {
      const { code, err } = await run(['-c', folder, 'state', ...words, '--force'])
      assert.equal(code, 1)
      assert.match(err, /there is no configuration in/)
    }
    assert.deepEqual(await readdir(folder), [])
  })

  it('is refused in the folder of a client, which would never apply it', async (context) => {
    const folder = await temporaryFolder(context)
    await run(['-c', folder, 'init'])
    await writeClientFile(folder, { clusterId: 'c', removed: false, servers: [] })
    const { code, err } = await run(['-c', folder, 'state', 'import', '--force'])
    assert.equal(code, 1)
    assert.match(err, /this peer is a client/)
    assert.ok(!(await readdir(folder)).includes('import'))
  })
})

describe('recover', () => {
  it('has to be told of whom, and needs a folder with a configuration', async (context) => {
    const folder = await temporaryFolder(context)
    const { code, err } = await run(['-c', folder, 'recover'])
    assert.equal(code, 1)
    assert.match(err, /recover needs --peers, or --dry-run/)
    assert.equal((await run(['-c', folder, 'recover', '--dry-run'])).code, 1)
    await run(['-c', folder, 'init'])
    const nothing = await run(['-c', folder, 'recover', '--dry-run'])
    assert.equal(nothing.code, 1)
    assert.match(nothing.err, /There is no consensus data in/)
  })

  it('does not work in the folder of a daemon that runs', async (context) => {
    const folder = await temporaryFolder(context)
    await run(['-c', folder, 'init'])
    const { lockFolder } = await import('../../src/node/data-folder/folder-lock.ts')
    const lock = lockFolder(folder)
    try {
      const { code, err } = await run(['-c', folder, 'recover', '--dry-run'])
      assert.equal(code, 1)
      assert.match(err, /cannot lock/)
    } finally {
      lock.release()
    }
  })
})

it('the program itself runs', async () => {
  const bin = fileURLToPath(new URL('../../src/bin.ts', import.meta.url))
  const { stdout } = await promisify(execFile)(process.execPath, ['--conditions=quorate-source', bin, 'version'])
  assert.match(stdout, /^\d+\.\d+\.\d+\n$/)
})
