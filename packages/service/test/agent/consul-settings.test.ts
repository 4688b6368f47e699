import assert from 'node:assert/strict'
import { mkdir, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { changedKeys } from '../../../config/src/compare.ts'
import type { RunDaemonOptions } from '../../../config/src/daemon-options.ts'
import { type ConfigFlag, loadConfig } from '../../../config/src/load.ts'
import { temporaryFolder } from '../../../config/test/temporary-folder.ts'
import { readConsulSettings } from '../../src/agent/process/consul-settings.ts'
import { readConfig } from '../../src/agent/process/read-config.ts'
import { prepareAgentFolder } from '../../src/node/data-folder/agent-folder.ts'
import { writeClientFile } from '../../src/node/data-folder/client-file.ts'
import { writeChecked } from '../../src/node/data-folder/group-file.ts'
import { saveLastStart } from '../../src/node/data-folder/last-start.ts'

const secret = 'ab'.repeat(32)

/** A data folder, and a folder with these files. */
async function setUp(context: TestContext, files: Record<string, string | Buffer>) {
  const [folder, dir] = [await temporaryFolder(context), await temporaryFolder(context)]
  await prepareAgentFolder(folder, { CLUSTER_SECRET: secret, CLUSTER_PEERNAME: 'old' })
  const write = (name: string, text: string | Buffer) => writeFile(join(dir, name), text)
  for (const [name, text] of Object.entries(files)) await write(name, text)
  const start = (flags: readonly ConfigFlag[] = [], clientAddress?: string) => {
    const options = { folder, configFiles: [dir], flags, clientAddress, bind: '127.0.0.1' }
    return readConfig(options as unknown as RunDaemonOptions, context.signal)
  }
  return {
    folder,
    dir,
    write,
    start,
    load: () => loadConfig(folder, {}, { files: [dir] }),
    settings: (given = {}, env = {}) => readConsulSettings([dir], { given, env: { QUORATE_PATH: folder, ...env } }),
    becomeServer: () => writeChecked(folder, 'membership.json', { clusterId: 'c', state: 'member' })
  }
}

const server = `server = true
bootstrap_expect = 3
datacenter = "east"
node_name = "one"
bind_addr = "{{ GetInterfaceIP \\"eth0\\" }}"
ports { http = 8501 }
ports { dns = -1 }
node_meta { rack = "r:1" }
ui_config { enabled = true }
`

describe("Consul's keys", () => {
  it('mean the same in HCL and JSON, in any encoding', async (context) => {
    const json = {
      Server: true,
      bootstrap_expect: '3',
      datacenter: 'east',
      node_name: 'one',
      bind_addr: '{{ GetInterfaceIP "eth0" }}',
      ports: [{ http: 8501, dns: -1 }],
      node_meta: { rack: 'r:1' },
      ui: true,
      encrypt: '',
      domain: null
    }
    const windows = Buffer.from(`\ufeff${server.replaceAll('\n', '\r\n')}`, 'utf16le')
    for (const files of [{ 'a.hcl': server }, { 'a.hcl': windows }, { 'a.json': JSON.stringify(json) }]) {
      assert.deepEqual((await (await setUp(context, files)).settings()).options, {
        server: true,
        'bootstrap-expect': '3',
        datacenter: 'east',
        node: 'one',
        bind: '{{ GetInterfaceIP "eth0" }}',
        'http-port': '8501',
        'dns-port': '-1',
        'node-meta': ['rack:r:1'],
        ui: true
      })
    }
  })

  it('yield to later files, the environment and the command line', async (context) => {
    const later = '{\n"ports": {\n"http": 1}, "node_meta": {"b": "2"}}'
    const { settings, dir } = await setUp(context, { 'a.hcl': server, 'b.json': later })
    const { options, origins } = await settings({ client: true, node: 'two' }, { CLUSTER_DATACENTER: 'west' })
    assert.deepEqual(Object.keys(options).sort(), ['bind', 'dns-port', 'http-port', 'node-meta', 'ui'])
    assert.deepEqual([options['http-port'], options['node-meta']], ['1', ['rack:r:1', 'b:2']])
    assert.equal(origins['http-port'], `ports.http in ${dir}/b.json, line 3`)
    assert.equal(origins.bind, `bind_addr in ${dir}/a.hcl, line 5`)
  })

  it("mix with Quorate's sections and with services, and add up the nodes to join", async (context) => {
    const { load } = await setUp(context, {
      'a.hcl': `retry_join = ["a"]\nretry_interval = "5s"\ncluster { replication_factor_min = 2, replication_factor_max = 3 }
        service { name = "web"\n check { ttl = "5s" }\n check { ttl = "6s" } }\nservice { name = "db" }`,
      'b.json': '{"retry_join": ["b"]}',
      'c.hcl': '# nothing yet'
    })
    const { cluster, services, warnings } = await load()
    assert.deepEqual([cluster.retryJoin, cluster.retryIntervalMs, cluster.replicationFactorMin], [['a', 'b'], 5000, 2])
    assert.deepEqual(
      services.map(({ service, checks }) => `${service.name} ${checks.length}`),
      ['web 2', 'db 0']
    )
    assert.deepEqual(warnings, [])
  })

  it('are named with their file, line and value if they are invalid', async (context) => {
    const { start, write } = await setUp(context, {})
    for (const [text, message] of [
      ['\nserver = "yes"', /server in \S+a\.hcl, line 2: "yes" is not allowed; it must be true or false/],
      ['ports {\nhttp = 70000 }', /ports\.http in \S+, line 2: 70000 is not allowed/],
      ['acl = true', /acl in \S+, line 1: true is not allowed; it must be a block/],
      ['encrypt = ["hush"]', /encrypt in \S+, line 1: the value \(not shown\)/],
      ['retry_interval = "soon"', /retry_interval in \S+, line 1: "soon" is not allowed/],
      ['cluster {\nretry_max = "x" }', /cluster\.retry_max: "x" is not allowed.*a\.hcl, line 2/],
      ['service { name = "a" }\nservice { port = 1 }', /a\.hcl: .*name is missing.*line 2/],
      ['addresses { http = "here" }', /addresses\.http in \S+, line 1.*here/],
      ['ports {', /a\.hcl: it is not HCL at line 1/]
    ] as const) {
      await write('a.hcl', text)
      await assert.rejects(start(), message)
    }
    await write('a.hcl', '')
    const flag = { name: 'datacenter in a.hcl', variable: 'CLUSTER_DATACENTER', value: 'a b' }
    await assert.rejects(start([flag]), /"a b".*from datacenter in a\.hcl/)
  })

  it('keep the HTTP APIs on addresses.http when client_addr opens the rest', async (context) => {
    const { start } = await setUp(context, { 'a.hcl': 'addresses { http = "127.0.0.2 unix:///run/a.sock" }' })
    const { api } = await start([], '0.0.0.0')
    assert.deepEqual(api.consul?.httpListenMultiaddress, ['/ip4/127.0.0.2/tcp/8500', '/unix/run/a.sock'])
    assert.deepEqual(api.restapi?.httpListenMultiaddress, ['/ip4/127.0.0.2/tcp/9094'])
    assert.deepEqual(api.dns?.listenMultiaddress, ['/ip4/0.0.0.0/udp/8600'])
  })

  it('are compared at a reload', async (context) => {
    const { start, write } = await setUp(context, { 'a.hcl': 'node_name = "a"\nui = true' })
    const before = await start()
    await write('a.hcl', 'node_name = "b"\nretry_join = ["c"]')
    assert.deepEqual(changedKeys(before, await start()), ['cluster.retry_join', 'node_name', 'ui'])
  })
})

describe('a key that Quorate lacks', () => {
  it('stops the start if it would weaken security or change the role', async (context) => {
    const { settings, write } = await setUp(context, {})
    for (const [text, replacement] of [
      ['acl { enabled = true }', /acl\.enabled in .*basic_auth_credentials/],
      ['ACL = [{ Enabled = "true" }]', /basic_auth_credentials/],
      ['acl_master_token = "hush"', /not shown/],
      ['verify_outgoing = true', /cluster\.secret/],
      ['tls { internal_rpc { verify_server_hostname = true } }', /cluster\.secret/],
      ['tls { defaults { ca_file = "ca.pem" } }', /cluster\.secret/],
      ['auto_encrypt { tls = true }', /cluster\.secret/],
      ['ports { https = 8501 }', /ssl_cert_file/],
      ['http_config { allow_write_http_from = ["10.0.0.0/8"] }', /anonymous_role/],
      ['read_replica = true', /server = false/],
      ['segments = [{ name = "a" }]', /datacenter/]
    ] as const) {
      await write('a.hcl', text)
      await assert.rejects(settings(), replacement, text)
    }
  })

  it('is refused without its value if it looks like a key that protects the node', async (context) => {
    for (const [text, meant] of [
      ['encrpyt = "hidden"', 'encrypt'],
      ['bind_adr = "hidden"', 'bind_addr'],
      ['acls { enabled = true }', 'acl.enabled'],
      ['clustr { secret = "hidden" }', 'secret'],
      ['network = "private"', 'network']
    ] as const) {
      const { settings } = await setUp(context, { 'a.hcl': text })
      await assert.rejects(settings(), ({ message }: Error) => {
        assert.match(message, new RegExp(`spelling and the place of ${meant}`))
        return !message.includes('hidden')
      })
    }
  })

  it('causes one warning if it is harmless, turned off or misspelled', async (context) => {
    const { settings, load } = await setUp(context, {
      'a.hcl': 'acl { enabled = true, default_policy = "deny" }\ntelemetry { a = 1, b = 2 }\nsever = true',
      'b.hcl': 'acl { enabled = false }\ntelemetry { c = 1 }\nverify_incoming = false\nports { https = -1 }'
    })
    assert.deepEqual(await settings(), { options: {}, origins: {}, warnings: [] })
    const { warnings } = await load()
    assert.deepEqual(
      warnings.map((warning) => warning.split(/[ .]/)[0]),
      ['acl', 'telemetry', 'sever', 'verify_incoming', 'ports']
    )
    assert.match(warnings.join(), /did you mean server\?/)
  })
})

describe('a folder of files', () => {
  it('has a warning for each entry that is skipped, except for hidden ones', async (context) => {
    const hidden = '{"cluster": {"retry_max": 7}, "server": true}'
    const files = { 'a.hcl.bak': '{', '.a.hcl': '{', '._a.json': '\0', '.own.json': hidden }
    const { load, settings, dir } = await setUp(context, files)
    await mkdir(join(dir, 'more.json'))
    const { warnings, cluster } = await load()
    assert.deepEqual(warnings, [
      `${dir}/a.hcl.bak is skipped: its name must end in .hcl or .json`,
      `${dir}/more.json is skipped: folders inside a folder are not read`
    ])
    assert.deepEqual([cluster.retryMax, (await settings()).options], [7, {}])
  })

  it('is explained in words if it cannot be used, and so is the data folder', async (context) => {
    const { load, dir } = await setUp(context, { 'a.hcl': '' })
    const file = join(dir, 'a.hcl')
    await assert.rejects(readConsulSettings([join(file, 'b')]), /a\.hcl\/b: a part of this path is a file/)
    await assert.rejects(prepareAgentFolder(file, {}, '-data-dir'), /-data-dir \S+: it is a file, not a folder$/)
    await symlink('gone', join(dir, 'b.hcl'))
    await assert.rejects(load(), /b\.hcl: it does not exist$/)
  })
})

describe('the folder of a member', () => {
  const others = 'server = false\ndatacenter = "east"\nnode_name = "new"\nencrypt = "a2V5"\nports { serf_lan = 8301 }'

  it('wins against keys that an earlier release has ignored', async (context) => {
    const { settings, becomeServer, folder } = await setUp(context, { 'a.hcl': `${others}\ndata_dir = "/no/node"` })
    assert.equal(
      Object.keys((await settings()).options).join(),
      'client,datacenter,node,encrypt,serf-lan-port,data-dir'
    )
    await becomeServer()
    const { options, warnings } = await settings()
    assert.deepEqual(options, { server: true })
    const pairs = [`/no/node.*${folder}`, 'client.*server', '"east".*"dc1"', '"new".*"old"', '"8301".*"9096"', 'secret']
    assert.match(warnings.join('\n'), new RegExp(pairs.join('.*\n.*')))
  })

  it('keeps a client a client, unless the command line asks for a server', async (context) => {
    const { settings, folder } = await setUp(context, { 'a.hcl': 'server = true\nbootstrap = true' })
    await writeClientFile(folder, { clusterId: 'c', removed: false, servers: [] })
    const { options, warnings } = await settings()
    assert.deepEqual(options, {})
    assert.match(warnings.join(), /asks for a server.*is a client/)
    assert.deepEqual((await settings({ server: true })).warnings, [])
  })

  it('remembers what options have set, and returns to the file after a start with another option', async (context) => {
    const { settings, start, write, becomeServer } = await setUp(context, { 'a.hcl': 'datacenter = "east"' })
    await becomeServer()
    const startIn = async (value: string) =>
      saveLastStart(await start([{ name: '-datacenter', variable: 'CLUSTER_DATACENTER', value }]), [])
    await startIn('west')
    assert.deepEqual((await settings()).options, { datacenter: 'west' })
    await startIn('east')
    await startIn('typo')
    assert.deepEqual((await settings()).options, { datacenter: 'east' })
    await write('a.hcl', 'encrypt = "a2V5"')
    await saveLastStart(await start(), [{ name: 'encrypt', variable: 'CLUSTER_SECRET', value: secret }])
    assert.deepEqual((await settings()).options, { encrypt: 'a2V5' })
  })

  it('keeps starting with a refused key that it had before the upgrade, but not with a new one', async (context) => {
    const { settings, start, write, becomeServer } = await setUp(context, { 'a.json': '{"acl": {"enabled": true}}' })
    await becomeServer()
    await saveLastStart(await start(), [])
    assert.match((await settings()).warnings.join(), /acl\.enabled .* has no effect/)
    await write('b.hcl', 'verify_incoming = true')
    await assert.rejects(settings(), /verify_incoming/)
    await assert.rejects(start(), /verify_incoming/)
  })
})

it('cluster.secret in a file goes before encrypt, also on a new node', async (context) => {
  const { settings } = await setUp(context, { 'a.hcl': `encrypt = "a2V5"\ncluster { secret = "${secret}" }` })
  const { options, warnings } = await settings()
  assert.deepEqual(options, {})
  assert.match(warnings.join(), /encrypt in .* is ignored, because cluster\.secret is set in .*line 2/)
})
