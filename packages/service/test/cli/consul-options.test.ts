import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { describe, it } from 'node:test'
import type { RunDaemonOptions } from '../../../config/src/daemon-options.ts'
import { main } from '../../src/cli/main.ts'

async function run(args: readonly string[]): Promise<{ text: string; options: RunDaemonOptions | undefined }> {
  let text = ''
  let options: RunDaemonOptions | undefined
  const write = (more: string): void => {
    text += more
  }
  const io = { env: { HOME: '/nonexistent' }, stdin: Readable.from([]), out: write, err: write }
  await main(args, io, async () => async (given) => {
    options = given
    return 0
  })
  return { text, options }
}

async function accepted(...args: string[]): Promise<RunDaemonOptions> {
  const { text, options } = await run(args)
  assert.ok(options, text)
  return options
}

async function refused(args: readonly string[], message: RegExp): Promise<string> {
  const { text, options } = await run(args)
  assert.equal(options, undefined, args.join(' '))
  assert.match(text, message)
  return text
}

const variables = ({ flags }: RunDaemonOptions): Record<string, string> =>
  Object.fromEntries(flags.map(({ variable, value }) => [variable, value]))

describe('the options of consul agent', () => {
  it('-dev runs one server on loopback, apart from all other networks', async () => {
    const options = await accepted('agent', '-dev', '-data-dir=/d')
    assert.deepEqual(
      [options.dev, options.bind, options.bootstrapSingle, options.client],
      [true, '127.0.0.1', true, false]
    )
    assert.deepEqual(variables(options), {
      CLUSTER_EMBEDDED_NETWORK: 'private',
      CLUSTER_MDNSINTERVAL: '0s',
      CLUSTER_AUTOJOIN: 'false'
    })
    assert.deepEqual(options.warnings, ['-data-dir is ignored: -dev keeps no data'])
  })

  it('-dev is refused with -bootstrap-expect', async () => {
    await refused(['agent', '-dev', '-bootstrap-expect=3'], /cannot use -dev, .* with -bootstrap-expect,/)
    await refused(['agent', '-dev', '-auto-join'], /cannot use -dev, .* with -auto-join,/)
  })

  it('derives the same secret from -encrypt on every node, and never shows the key', async () => {
    const secret = async (key: string) => variables(await accepted('agent', `-encrypt=${key}`)).CLUSTER_SECRET
    // HKDF-SHA256 of 32 zero bytes. Another result would split a cluster during an upgrade.
    assert.equal(await secret(`${'A'.repeat(43)}=`), '89ba08c08fe21d040c9e65a153e3bc0a52d60527b60bed6891c4ebf9169017a1')
    assert.notEqual(await secret(`${'A'.repeat(22)}==`), await secret(`${'B'.repeat(21)}A==`))
    assert.doesNotMatch(await refused(['agent', '-encrypt=hunter2'], /cannot use -encrypt: .*base64/), /hunter2/)
  })

  it('reads the values of switches as Go does', async () => {
    for (const value of ['true', '1', 'T', 'True'])
      assert.equal((await accepted('agent', `-server=${value}`)).server, true)
    for (const value of ['false', '0', 'F']) assert.equal((await accepted('agent', `-server=${value}`)).client, true)
    assert.equal((await accepted('agent', '-server', '-bootstrap=false')).bootstrapSingle, false)
    await refused(['agent', '-server=yes'], /cannot use -server=yes: it must be true or false/)
    await refused(['agent', '-server=false', '-bootstrap'], /-server, which is false, with -bootstrap: only a server/)
  })

  it('takes the other options with one dash, also under daemon', async () => {
    const words =
      '-ui -rejoin -node-meta rack:a,b -node-meta=url:http://x -domain=corp -alt-domain=lan -pid-file=/p -log-level=ERR -serf-lan-port=8301 -serf-wan-port -1 -dc=east -node agent'
    for (const command of ['agent', 'daemon']) {
      const options = await accepted(command, ...words.split(' '))
      assert.deepEqual(variables(options), {
        CLUSTER_PEERNAME: 'agent',
        CLUSTER_DATACENTER: 'east',
        CLUSTER_NODEMETA: '{"rack":"a,b","url":"http://x"}',
        CLUSTER_DNS_DOMAINS: 'corp,lan',
        CLUSTER_RESTAPI_UI: 'true'
      })
      const { rejoin, pidFile, loglevel, clusterPort, wideAreaPort } = options
      assert.deepEqual([rejoin, pidFile, loglevel, clusterPort, wideAreaPort], [true, '/p', 'ERR', 8301, -1])
    }
    assert.equal((await accepted('daemon', '-xd')).leave, true)
    assert.equal(variables(await accepted('agent', '-auto-join', 'blue')).CLUSTER_AUTOJOINNAME, 'blue')
  })

  it('warns once about a harmless option that Quorate lacks, and refuses the others', async () => {
    const { warnings = [], server } = await accepted(
      'agent',
      '-recursor',
      'a',
      '-recursor=b',
      '-syslog',
      '-server',
      '-https-port',
      '-1'
    )
    assert.deepEqual(
      warnings.map((warning) => warning.split(':')[0]),
      ['-recursor is ignored', '-syslog is ignored']
    )
    assert.equal(server, true)
    await refused(['agent', '-https-port=8501'], /cannot use -https-port: .*ssl_cert_file/)
    await refused(['agent', '-server', '-non-voting-server'], /cannot use -non-voting-server: .*leave out -server/)
    await refused(['agent', '-frob'], /Unknown argument: frob/)
  })

  it('--auto-join takes a name, and stays a switch', async () => {
    const valuesOf = async (word: string) => Object.values(variables(await accepted('agent', word)))
    for (const word of ['-server', '--auto-join=false', '--auto-join-name=false'])
      assert.deepEqual(await valuesOf(word), [])
    for (const word of ['--auto-join', '--auto-join=true', '--auto-join-name=true'])
      assert.deepEqual(await valuesOf(word), ['true'])
    assert.deepEqual(await valuesOf('--auto-join=blue'), ['true', 'blue'])
  })

  it('-atlas-join explains that --auto-join replaces it', async () => {
    for (const word of ['-atlas-join', '-atlas=a/b', '-atlas-token=hunter2'])
      assert.doesNotMatch(await refused(['agent', word], /--auto-join replaces it/), /hunter2/)
  })

  it('bare --bootstrap of daemon names --bootstrap-single', async () => {
    for (const words of [['--bootstrap'], ['--bootstrap', '--leave'], ['-bootstrap'], ['-j'], ['--bootstrap=']])
      await refused(['daemon', ...words], /use --bootstrap-single/)
  })

  it('shows in its help how many failures each number of servers tolerates', async () => {
    assert.match(
      (await run(['agent', '-help'])).text,
      /quorum +1 +2 +2 +3 +3 +4 +4\n +failures tolerated +0 +0 +1 +1 +2 +2 +3/
    )
  })

  it('reads templates and ports in addresses, and names the option as it was typed', async () => {
    const loopback = '{{ GetAllInterfaces | include "network" "127.0.0.0/8" | attr "address" }}'
    const options = await accepted(
      'agent',
      '-client',
      `${loopback} [::1]`,
      `-bind=${loopback}`,
      '-advertise-wan=a.example:7'
    )
    assert.deepEqual([options.clientAddress, options.bind], ['127.0.0.1 ::1', '127.0.0.1'])
    assert.deepEqual(variables(options), {
      CLUSTER_WAN_ADVERTISE: 'a.example',
      CLUSTER_WAN_ANNOUNCEMULTIADDRESS: '/dns/a.example/tcp/7'
    })
    await refused(['agent', '-client=nowhere'], /cannot use -client "nowhere": it must be an IP address/)
    await refused(['agent', '-client=127.0.0.1:80'], /cannot use -client .*-http-port/)
    await refused(['agent', '-advertise-wan=0.0.0.0'], /cannot use -advertise-wan "0.0.0.0": no node/)
    await refused(['agent', '-bootstrap', '-bootstrap-expect=3'], /use -bootstrap-expect, .* with -bootstrap, /)
  })

  it('takes keys of files below the command line, and names key and file', async (context) => {
    const folder = await mkdtemp(join(tmpdir(), 'quorate-options-'))
    context.after(() => rm(folder, { recursive: true }))
    const file = join(folder, 'consul.hcl')
    await writeFile(
      file,
      `server = true\ndata_dir = "${folder}/data"\nnode_name = "a"\nnode_meta {\n x = "1"\n y = "2"\n}\n`
    )
    const options = await accepted('agent', `-config-dir=${folder}`, '-node=b', '-node-meta=y:3')
    assert.deepEqual([options.server, options.folder], [true, `${folder}/data`])
    assert.deepEqual(variables(options), { CLUSTER_PEERNAME: 'b', CLUSTER_NODEMETA: '{"x":"1","y":"3"}' })
    assert.equal((await accepted('agent', `-config-dir=${folder}`, '-server=false')).client, true)
    await writeFile(file, 'client_addr = "nowhere"\n')
    await refused(['agent', `-config-file=${file}`], /cannot use client_addr in .*consul\.hcl.*"nowhere"/)
  })
})
