import assert from 'node:assert/strict'
import { symlink, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { changedKeys } from '../src/compare.ts'
import { defaultDocument } from '../src/document.ts'
import { ConfigError } from '../src/errors.ts'
import type { JsonObject } from '../src/field.ts'
import { loadConfig, readDocument, requireConfig } from '../src/load.ts'
import { objectAt, type ServiceConfig, warningsOf } from '../src/schema.ts'
import { raftTiming } from '../src/sections/consensus.ts'
import { ipfsClusterDocument, ipfsClusterSecret } from './ipfs-cluster-folder.ts'
import { temporaryFolder } from './temporary-folder.ts'

const peerId = '12D3KooWQYV9dGMFoRzNStwpXztXaBUjtPqi6aU76ZgUriHhKust'

function read(document: JsonObject, env: Record<string, string> = {}): ServiceConfig {
  return readDocument(document, '/q', env, 'service.json')
}

/** Returns the document of a new peer with one changed section. */
function changed(path: readonly string[], values: JsonObject): JsonObject {
  const document = defaultDocument({ kind: 'embedded' })
  Object.assign(objectAt(document, ['cluster'])!, { secret: ipfsClusterSecret })
  Object.assign(objectAt(document, path)!, values)
  return document
}

function problemsOf(document: JsonObject, env: Record<string, string> = {}): readonly string[] {
  try {
    read(document, env)
  } catch (error) {
    assert.ok(error instanceof ConfigError, String(error))
    return error.problems.map((problem) => problem.path)
  }
  return []
}

it('names a changed key as the file spells it, also if its field declares the key', () => {
  const [before, after] = ['100MB', '200MB'].map((size) => read(changed(['cluster'], { read_memory: size })))
  assert.deepEqual(changedKeys(before!, after!), ['cluster.read_memory'])
})

it('refuses send_bandwidth on a peer with Kubo', () => {
  const document = ipfsClusterDocument()
  const variable = 'CLUSTER_EMBEDDED_SENDBANDWIDTH'
  assert.deepEqual(problemsOf(document, { [variable]: '1MB' }), [variable])
  objectAt(document, ['ipfs_connector', 'ipfshttp'])!.send_bandwidth = '1MB'
  assert.deepEqual(problemsOf(document), ['ipfs_connector.ipfshttp.send_bandwidth'])
})

describe('a service.json of IPFS Cluster in raft mode', () => {
  it('works unchanged', () => {
    const config = read(ipfsClusterDocument())
    assert.equal(config.cluster.peername, 'old-peer')
    assert.deepEqual(config.cluster.secret, Uint8Array.from(Buffer.from(ipfsClusterSecret, 'hex')))
    assert.equal(config.cluster.replicationFactorMax, 3)
    assert.equal(config.cluster.mdnsIntervalMs, 0)
    assert.equal(config.cluster.peerstoreFile, '/q/peerstore')
    assert.equal(config.consensus.raft.dataFolder, '/var/lib/old/raft')
    assert.deepEqual(config.api.restapi?.httpListenMultiaddress, ['/ip4/127.0.0.1/tcp/9094'])
    assert.equal(config.ipfsConnector.kind, 'ipfshttp')
    assert.equal(config.ipfsConnector.unpinTimeoutMs, 3 * 3600_000)
    assert.deepEqual(config.informer.tags?.tags, { group: 'default' })
  })

  it('may be a file that Windows saved', async (context) => {
    const folder = await temporaryFolder(context)
    const text = `\ufeff${JSON.stringify(ipfsClusterDocument(), undefined, 2).replaceAll('\n', '\r\n')}`
    for (const encoding of ['utf8', 'utf16le'] as const) {
      await writeFile(join(folder, 'service.json'), text, encoding)
      assert.equal((await loadConfig(folder, {})).cluster.peername, 'old-peer')
    }
  })

  it('causes no warning about a key', () => {
    const warnings = read(ipfsClusterDocument()).warnings
    assert.deepEqual(
      warnings.filter((warning) => warning.includes('is not')),
      []
    )
    assert.ok(
      warnings.every((warning) => /disable_repinning is true/.test(warning)),
      warnings.join('\n')
    )
  })

  it('loses its QUIC address, which Quorate does not support', () => {
    assert.deepEqual(read(ipfsClusterDocument()).cluster.listenMultiaddress, ['/ip4/0.0.0.0/tcp/9096'])
  })

  it('results in valid timing of the consensus core', () => {
    const timing = raftTiming(read(ipfsClusterDocument()).consensus.raft)
    assert.deepEqual(timing, {
      electionTimeoutMs: 1000,
      heartbeatMs: 166,
      trailingEntries: 10240,
      priority: 0
    })
    assert.ok(timing.heartbeatMs < timing.electionTimeoutMs / 3)
  })

  it('may have a priority', () => {
    const { priority } = raftTiming(read(changed(['consensus', 'raft'], { priority: -2 })).consensus.raft)
    assert.equal(priority, -2)
  })
})

describe('defaults', () => {
  it('replace every absent key', () => {
    const full = read(changed([], {}))
    const sparse = read({
      cluster: { secret: ipfsClusterSecret },
      consensus: { raft: {} },
      api: { restapi: {}, pinsvcapi: {}, ipfsproxy: {}, gateway: {}, consul: {}, dns: {} },
      ipfs_connector: { embedded: {} },
      allocator: { balanced: {} },
      informer: { disk: {}, tags: {}, pinqueue: {} }
    })
    assert.deepEqual(sparse, full)
  })

  it('are true where the documented default is true, unlike in IPFS Cluster', () => {
    const { consensus, api } = read({
      ...changed([], {}),
      cluster: {},
      consensus: { raft: {} },
      api: { restapi: {} }
    })
    assert.equal(consensus.raft.commitRetries, 1)
    assert.equal(api.restapi?.corsAllowCredentials, true)
  })

  it('replace empty durations, and zeros that mean the default', () => {
    const { cluster } = read(changed(['cluster'], { dial_peer_timeout: '', replication_factor_min: 0 }))
    assert.equal(cluster.dialPeerTimeoutMs, 3000)
    assert.equal(cluster.replicationFactorMin, -1)
  })

  it('limit durations to what the timers of Node can take', () => {
    const { cluster } = read(changed(['cluster'], { state_sync_interval: '720h', dial_peer_timeout: '1000000h' }))
    assert.deepEqual([cluster.stateSyncIntervalMs, cluster.dialPeerTimeoutMs], [2_073_600_000, 2_073_600_000])
    assert.equal(read(changed(['cluster'], { dial_peer_timeout: '2.0005s' })).cluster.dialPeerTimeoutMs, 2001)
  })

  it('open the port for other datacenters only if the configuration mentions them, or for an agent', () => {
    const places = (cluster: JsonObject, env = {}, options = {}): readonly string[] =>
      readDocument(changed(['cluster'], cluster), '/q', env, 'service.json', options).cluster.wan.listenMultiaddress
    const open = ['/ip4/0.0.0.0/tcp/9196']
    assert.deepEqual(places({}), [])
    assert.deepEqual(places({ datacenter: '', wan: {}, mirrors: [] }), [])
    assert.deepEqual(places({ datacenter: 'dc1' }), open)
    assert.equal(read(changed(['cluster'], { datacenter: 'DC1' })).cluster.datacenter, 'dc1')
    assert.deepEqual(places({ wan: { may_pin: [] } }), open)
    assert.deepEqual(places({ mirrors: ['dc2'] }), open)
    assert.deepEqual(places({}, { CLUSTER_WAN_RETRYJOIN: '10.2.0.1' }), open)
    assert.deepEqual(places({}, {}, { inWideArea: true }), open)
    assert.deepEqual(places({ wan: { listen_multiaddress: [] } }, {}, { inWideArea: true }), [])
  })

  it('make a rule for all pins of a datacenter from its name', () => {
    const mirrors = ['dc2', { from: 'dc3', name: 'photos/' }]
    assert.deepEqual(read(changed(['cluster'], { mirrors })).cluster.mirrors, [
      { from: 'dc2', name: '', metadata: {} },
      { from: 'dc3', name: 'photos/', metadata: {} }
    ])
    assert.throws(() => read(changed(['cluster'], { mirrors: [{ to: 'dc2' }] })), /mirrors: .* must be a list of dat/)
    assert.throws(() => read(changed(['cluster'], { mirrors: ['dc1'] })), /contains dc1, which is this datacenter/)
  })

  it('do not turn on absent sections', () => {
    const document = changed([], {})
    delete objectAt(document, ['api'])!.restapi
    delete objectAt(document, ['informer'])!.tags
    delete document.allocator
    const config = read(document)
    assert.equal(config.api.restapi, undefined)
    assert.equal(config.informer.tags, undefined)
    assert.deepEqual(config.allocator.balanced.allocateBy, ['freespace'])
  })
})

describe('an invalid configuration', () => {
  it('is refused with the key, the value and the allowed values', () => {
    assert.throws(
      () => read(changed(['cluster'], { dial_peer_timeout: '3 apples' })),
      /service\.json:\n {2}cluster\.dial_peer_timeout: "3 apples" is not allowed; it must be a duration such as .*more than 0s/
    )
  })

  it('is refused with all its problems at once, including unknown keys', () => {
    const document = changed(['cluster'], { dial_peer_timeout: 3, peernam: 'x', listen_multiaddress: [] })
    Object.assign(objectAt(document, ['consensus', 'raft'])!, { backups_rotate: -1 })
    assert.deepEqual(problemsOf(document), [
      'cluster.listen_multiaddress',
      'cluster.dial_peer_timeout',
      'consensus.raft.backups_rotate'
    ])
    assert.throws(() => read(document), /cluster\.peernam is not a key .* did you mean peername\?/)
  })

  it('refuses a safeguard that is misspelt or in the wrong section, instead of running without it', () => {
    assert.deepEqual(problemsOf(changed(['cluster'], { keep_remove: '72h', network: 'private', colour: 'red' })), [
      'cluster.keep_remove',
      'cluster.network'
    ])
    assert.deepEqual(problemsOf({ ...changed(['cluster'], {}), backups: {} }), ['backups'])
    assert.throws(
      () =>
        readDocument(changed(['cluster'], {}), '/folder', { CLUSTER_RESTAPI_ANONYMOUS_ROLE: 'none' }, 'service.json'),
      /CLUSTER_RESTAPI_ANONYMOUS_ROLE.*CLUSTER_RESTAPI_ANONYMOUSROLE/
    )
  })

  it('never shows a secret', () => {
    for (const document of [
      changed(['cluster'], { secret: 'hunter2' }),
      changed(['api', 'restapi'], { basic_auth_credentials: { admin: ['hunter2'] } })
    ]) {
      assert.throws(
        () => read(document),
        (error: Error) => error.message.includes('not shown') && !error.message.includes('hunter2')
      )
    }
  })

  it('explains what to do with a crdt section', () => {
    const document = ipfsClusterDocument()
    document.consensus = { crdt: {} }
    assert.deepEqual(problemsOf(document), ['consensus.crdt'])
    assert.throws(() => read(document), /run `quorate-service migrate`/)
  })

  it('may lack the consensus, the IPFS node or the informers, or have two IPFS nodes', () => {
    assert.deepEqual(problemsOf({ ...changed([], {}), consensus: {} }), ['consensus.raft'])
    assert.deepEqual(problemsOf({ ...changed([], {}), ipfs_connector: {} }), ['ipfs_connector'])
    assert.deepEqual(problemsOf(changed(['ipfs_connector'], { ipfshttp: {} })), ['ipfs_connector'])
    assert.deepEqual(problemsOf({ ...changed([], {}), informer: {} }), ['informer'])
    assert.deepEqual(problemsOf({ ...changed([], {}), cluster: [] }), ['cluster'])
  })

  it('may have an invalid first member, which IPFS Cluster would silently ignore', () => {
    const document = changed(['consensus', 'raft'], { init_peerset: [peerId, '12D3KooWtypo'] })
    assert.throws(() => read(document), /consensus\.raft\.init_peerset: .*"12D3KooWtypo" is not one/)
    const address = changed(['consensus', 'raft'], { init_peerset: [`/ip4/10.0.0.1/tcp/9096/p2p/${peerId}`] })
    assert.throws(() => read(address), new RegExp(`is not one, write only the ID at its end, ${peerId}`))
  })

  it('may have an invalid trusted peer', () => {
    assert.deepEqual(problemsOf(changed(['cluster'], { trusted_peers: ['12D3KooWtypo'] })), ['cluster.trusted_peers'])
    for (const trusted of [['*'], [], [peerId]])
      assert.deepEqual(read(changed(['cluster'], { trusted_peers: trusted })).cluster.trustedPeers, trusted)
  })

  it('may have a peer name of format 1, which is cut after a whole character', () => {
    const { peername } = read(changed(['cluster'], { peername: `a${'ü'.repeat(255)}` })).cluster
    assert.equal(peername, `a${'ü'.repeat(59)}`)
  })

  it('may have contradictory keys', () => {
    const cases: [readonly string[], JsonObject, string][] = [
      [['cluster'], { replication_factor_min: 3, replication_factor_max: 2 }, 'cluster.replication_factor_min'],
      [['cluster'], { replication_factor_min: 2 }, 'cluster.replication_factor_min'],
      [['cluster'], { peername: 'ü'.repeat(257) }, 'cluster.peername'],
      [['cluster'], { previous_secret: ipfsClusterSecret }, 'cluster.previous_secret'],
      [['cluster'], { secret: '', previous_secret: ipfsClusterSecret }, 'cluster.previous_secret'],
      [['consensus', 'raft'], { election_timeout: '100ms' }, 'consensus.raft.election_timeout'],
      [['api', 'restapi'], { ssl_cert_file: 'cert.pem' }, 'api.restapi.ssl_key_file'],
      [
        ['ipfs_connector', 'embedded'],
        { listen_multiaddress: ['/ip4/0.0.0.0/tcp/4001', '/ip4/0.0.0.0/udp/4001/quic-v1'] },
        'ipfs_connector.embedded.listen_multiaddress'
      ],
      [
        ['observations', 'metrics'],
        { prometheus_endpoint: '/ip4/127.0.0.1' },
        'observations.metrics.prometheus_endpoint'
      ]
    ]
    for (const [path, values, problem] of cases) assert.deepEqual(problemsOf(changed(path, values)), [problem])
  })

  it('is not quoted in a syntax error, which names the place', async (context) => {
    const folder = await temporaryFolder(context)
    for (const [text, fault] of [
      ['{"cluster": {\n"secret": "hunter2", }', 'it is not JSON at line 2, column 22: a } is missing'],
      [
        '{"cluster": {\n"secret": "hunter2", "peername": None }',
        'it is not JSON at line 2, column 34: this is no text in double quotes, number, true, false or null'
      ],
      ['{"cluster": {\n"secret": "hunter2"', 'it is not JSON at line 2, column 19: a } is missing'],
      ['\n', 'it is empty']
    ] as const) {
      const file = join(folder, 'service.json')
      await writeFile(file, text)
      await assert.rejects(loadConfig(folder, {}), { message: `cannot read ${file}: ${fault}` })
    }
  })
})

describe('warnings', () => {
  it('name unknown keys at every depth, and nothing else', () => {
    const document = changed(['cluster'], { connection_manager: { hi_water: 1 }, dial_peer_timeot: '1s' })
    Object.assign(document, { consensu: {}, datastore: { leveldb: {} }, state: { anything: 1 } })
    Object.assign(objectAt(document, ['api'])!, { resapi: {} })
    const named = read(document).warnings.map((warning) => warning.split(' ')[0])
    assert.deepEqual(named.sort(), [
      'api.resapi',
      'cluster.connection_manager.hi_water',
      'cluster.dial_peer_timeot',
      'consensu'
    ])
  })

  it('name a key that occurs twice, and the line that counts', async (context) => {
    const folder = await temporaryFolder(context)
    const file = join(folder, 'service.json')
    const text = JSON.stringify(ipfsClusterDocument(), undefined, 2)
    await writeFile(file, text.replace('"cluster": {', '"cluster": {\n"peername": "{\\"new\\": 1",'))
    const { cluster, warnings } = await loadConfig(folder, {})
    assert.equal(cluster.peername, 'old-peer')
    const twice = warnings.filter((warning) => warning.includes('twice'))
    assert.equal(twice.length, 1)
    assert.match(
      twice[0]!,
      /service\.json has the key "peername" twice in one object, and the value in line \d+ counts/
    )
  })

  it('say that a cluster without a secret is open', () => {
    assert.match(read(changed(['cluster'], { secret: '' })).warnings.join(), /cluster\.secret is empty/)
  })
})

describe('the environment', () => {
  it('overrides keys, including nested ones, with the variable names of IPFS Cluster', () => {
    const { cluster, ipfsConnector } = read(changed([], {}), {
      CLUSTER_PEERNAME: 'env-peer',
      CLUSTER_DIALPEERTIMEOUT: '9s',
      CLUSTER_CONNECTIONMANAGER_HIGHWATER: '0x10',
      CLUSTER_LEAVEONSHUTDOWN: 'T',
      CLUSTER_LISTENMULTIADDRESS: '/ip4/127.0.0.1/tcp/1,/ip4/127.0.0.1/tcp/2',
      CLUSTER_EMBEDDED_NETWORK: 'private',
      CLUSTER_EMBEDDED_LISTENMULTIADDRESS: '/ip4/127.0.0.1/tcp/0',
      CLUSTER_EMBEDDED_STORAGEMAX: '512MiB'
    })
    assert.equal(cluster.peername, 'env-peer')
    assert.equal(cluster.dialPeerTimeoutMs, 9000)
    assert.equal(cluster.connectionManager.highWater, 16)
    assert.equal(cluster.leaveOnShutdown, true)
    assert.deepEqual(cluster.listenMultiaddress, ['/ip4/127.0.0.1/tcp/1', '/ip4/127.0.0.1/tcp/2'])
    assert.ok(ipfsConnector.kind === 'embedded')
    assert.equal(ipfsConnector.network, 'private')
    assert.equal(ipfsConnector.storageMaxBytes, 512 * 1024 * 1024)
  })

  it('has lists with commas and maps with colons, and an empty variable counts as set', () => {
    const { consensus, informer, api } = read(changed(['consensus', 'raft'], { init_peerset: [peerId] }), {
      CLUSTER_RAFT_INITPEERSET: '',
      CLUSTER_TAGS_TAGS: 'region:eu,rack:7',
      CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: 'alice:a:b,bob:c'
    })
    assert.deepEqual(consensus.raft.initPeerset, [])
    assert.deepEqual(informer.tags?.tags, { region: 'eu', rack: '7' })
    assert.deepEqual(api.restapi?.basicAuthCredentials, { alice: 'a:b', bob: 'c' })
  })

  it('may have a line break at the end of a value, as from a file of Windows', () => {
    const { cluster } = read(changed([], {}), { CLUSTER_SECRET: `${ipfsClusterSecret}\r`, CLUSTER_PEERNAME: 'a\r\n' })
    assert.equal(cluster.peername, 'a')
    assert.deepEqual(cluster.secret, Uint8Array.from(Buffer.from(ipfsClusterSecret, 'hex')))
  })

  it('is named in problems', () => {
    assert.deepEqual(problemsOf(changed([], {}), { CLUSTER_LEAVEONSHUTDOWN: 'yes', CLUSTER_TAGS_TAGS: 'nocolon' }), [
      'cluster.leave_on_shutdown (from CLUSTER_LEAVEONSHUTDOWN)',
      'informer.tags.tags (from CLUSTER_TAGS_TAGS)'
    ])
  })

  it('adds no missing section, and each variable without an effect is reported', () => {
    const document = changed([], {})
    delete objectAt(document, ['api'])!.ipfsproxy
    const env = {
      CLUSTER_CRDT_CLUSTERNAME: 'x',
      CLUSTER_ENABLERELAYHOP: 'true',
      CLUSTER_ID: peerId,
      CLUSTER_IPFSHTTP_NODE_MULTIADDRESS: 'x',
      CLUSTER_IPFSPROXY_READTIMEOUT: '1s',
      CLUSTER_PEBBLE_FOLDER: 'x',
      CLUSTER_PEERNAME: 'x',
      CLUSTER_WHATEVER: 'x',
      cluster_peername: 'x'
    }
    const flags = [{ name: '--node', variable: 'CLUSTER_PEERNAME', value: 'y' }]
    const config = readDocument(document, '/folder', env, 'service.json', { flags })
    assert.equal(config.api.ipfsproxy, undefined)
    assert.deepEqual(
      warningsOf(config).map((warning) => warning.replace('the environment variable ', '')),
      [
        'CLUSTER_CRDT_CLUSTERNAME is ignored: Quorate has no crdt mode',
        'CLUSTER_IPFSHTTP_NODE_MULTIADDRESS is not one that Quorate knows, and is ignored; did you mean CLUSTER_IPFSHTTP_NODEMULTIADDRESS?',
        'CLUSTER_IPFSPROXY_READTIMEOUT is ignored: the section api.ipfsproxy is not in use',
        'CLUSTER_PEBBLE_FOLDER is ignored: Quorate has no datastore.pebble',
        'CLUSTER_WHATEVER is not one that Quorate knows, and is ignored',
        'cluster_peername is not one that Quorate knows, and is ignored; did you mean CLUSTER_PEERNAME?',
        'CLUSTER_PEERNAME is ignored: --node overrides it',
        'CLUSTER_ENABLERELAYHOP is ignored: cluster.enable_relay_hop has no effect in Quorate'
      ]
    )
  })
})

describe('a source', () => {
  /** Starts a server on loopback that always gives this answer, until the test ends. */
  async function serve(context: TestContext, body: string, status = 200): Promise<string> {
    const server = createServer((_, response) => response.writeHead(status).end(body))
    await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
    context.after(() => new Promise((done) => server.close(done)))
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}/service.json`
  }

  async function folderWith(context: TestContext, document: JsonObject): Promise<string> {
    const folder = await temporaryFolder(context)
    await writeFile(join(folder, 'service.json'), JSON.stringify(document))
    return folder
  }

  it('is fetched, and then the environment is applied', async (context) => {
    const source = await serve(context, JSON.stringify(ipfsClusterDocument()))
    const folder = await folderWith(context, { source })
    const config = await loadConfig(folder, { CLUSTER_PEERNAME: 'mine' })
    assert.equal(config.source, source)
    assert.equal(config.cluster.peername, 'mine')
    assert.equal(config.cluster.peerstoreFile, join(folder, 'peerstore'))
  })

  it('is refused if it refers to another source', async (context) => {
    const source = await serve(context, JSON.stringify({ source: 'http://127.0.0.1:1/' }))
    await assert.rejects(loadConfig(await folderWith(context, { source }), {}), /must not name another/)
  })

  it('stops the start if it does not answer correctly', async (context) => {
    const missing = await serve(context, 'gone', 404)
    await assert.rejects(loadConfig(await folderWith(context, { source: missing }), {}), /the answer was 404/)
    const endless = await serve(context, ' '.repeat(2 << 20))
    await assert.rejects(loadConfig(await folderWith(context, { source: endless }), {}), /longer than/)
    await assert.rejects(loadConfig(await folderWith(context, { source: 'file:///etc/passwd' }), {}), /http or https/)
  })
})

it('the errors for a missing and for an unreadable configuration differ', async (context) => {
  const folder = await temporaryFolder(context)
  await assert.rejects(loadConfig(folder, {}), { name: 'ConfigFolderError', code: 'NO_CONFIG' })
  await assert.rejects(requireConfig(folder), { code: 'NO_CONFIG' })
  await writeFile(join(folder, 'service.json'), '[]')
  await assert.rejects(loadConfig(folder, {}), { name: 'ConfigFolderError', code: 'CONFIG_UNREADABLE' })
  await symlink('loop', join(folder, 'loop'))
  await assert.rejects(requireConfig(join(folder, 'loop')), /service.json: its symbolic links form a loop/)
})

describe('further configuration files', () => {
  it('are merged in the order of their names, before the environment and the command line', async (context) => {
    const folder = await temporaryFolder(context)
    const further = await temporaryFolder(context)
    await writeFile(join(folder, 'service.json'), JSON.stringify(changed(['cluster'], { peername: 'zero' })))
    const write = (name: string, cluster: object) => writeFile(join(further, name), JSON.stringify({ cluster }))
    await write('20-last.json', { datacenter: 'dc2', retry_join: ['c'] })
    await write('10-first.json', { peername: 'one', datacenter: 'dc1', retry_join: ['a', 'b'], retry_max: 1 })
    await writeFile(join(further, 'notes.txt'), 'not read')
    const flags = [{ name: '--retry-max', variable: 'CLUSTER_RETRYMAX', value: '3' }]
    const { cluster } = await loadConfig(folder, { CLUSTER_RETRYMAX: '2' }, { files: [further], flags })
    assert.deepEqual([cluster.peername, cluster.datacenter, cluster.retryMax], ['one', 'dc2', 3])
    assert.deepEqual(cluster.retryJoin, ['c'])
    assert.deepEqual(cluster.secret, Uint8Array.from(Buffer.from(ipfsClusterSecret, 'hex')))
  })

  it('may name a single node to join without brackets', async (context) => {
    const folder = await temporaryFolder(context)
    await writeFile(join(folder, 'service.json'), JSON.stringify(changed(['cluster'], { retry_join: '10.0.0.1' })))
    assert.deepEqual((await loadConfig(folder, {})).cluster.retryJoin, ['10.0.0.1'])
  })

  it('may name the nodes to join at the top level, as the files of Consul do', async (context) => {
    const folder = await temporaryFolder(context)
    await writeFile(join(folder, 'service.json'), JSON.stringify(changed(['cluster'], { start_join: ['earlier'] })))
    const file = join(folder, 'more.json')
    const joins = { start_join: ['a'], retry_join: ['b'], start_join_wan: ['c'], retry_join_wan: ['d'] }
    await writeFile(file, JSON.stringify(joins))
    const { cluster, warnings } = await loadConfig(folder, {}, { files: [file] })
    assert.deepEqual(
      [cluster.startJoin, cluster.retryJoin, cluster.wan.startJoin, cluster.wan.retryJoin],
      Object.values(joins)
    )
    assert.doesNotMatch(warnings.join(), /_join/)

    await writeFile(file, JSON.stringify({ retry_join: ['b'], cluster: { retry_join: ['own'] } }))
    const both = await loadConfig(folder, {}, { files: [file] })
    assert.deepEqual(both.cluster.retryJoin, ['own'])
    assert.match(both.warnings.join(), /retry_join/)
  })

  it('are named if one of them is missing or invalid', async (context) => {
    const folder = await temporaryFolder(context)
    await writeFile(join(folder, 'service.json'), JSON.stringify(changed(['cluster'], {})))
    await assert.rejects(loadConfig(folder, {}, { files: ['/no/such'] }), /cannot read the configuration in \/no\/such/)
    const file = join(folder, 'more.json')
    await writeFile(file, '{"cluster": {"retry_join": ["a b"]}}')
    await assert.rejects(
      loadConfig(folder, {}, { files: [file] }),
      /more\.json:\n.*retry_join: \["a b"\] is not allowed/
    )
  })

  it('are not mentioned if an option of the command line is invalid', () => {
    const flags = [{ name: '--bootstrap-expect', variable: 'CLUSTER_RAFT_BOOTSTRAPEXPECT', value: 'many' }]
    const document = changed(['cluster'], {})
    assert.throws(
      () => readDocument(document, '/q', {}, 'f', { flags }),
      /bootstrap_expect \(from --bootstrap-expect\): "many"/
    )
  })
})
