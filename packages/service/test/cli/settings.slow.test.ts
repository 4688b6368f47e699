/** `quorate-service config`, and the options that set keys of `service.json` without environment variables. */

import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { chmod, chown, lstat, mkdtemp, readFile, rename, rm, stat, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { describe, it, type TestContext } from 'node:test'
import { keysBelow, loadAndObserve, loadConfig, type RunDaemonOptions, readSettings, valueIn } from '@quorate/config'
import * as fc from 'fast-check'
import { overriddenKeys } from '../../src/agent/process/overridden-keys.ts'
import { main } from '../../src/cli/main.ts'
import { prepareAgentFolder } from '../../src/node/data-folder/agent-folder.ts'
import { saveLastStart } from '../../src/node/data-folder/last-start.ts'

const SECRET = 'ab12'.repeat(16)
const NETWORK = 'ipfs_connector.embedded.network'
const RATE = 'api.restapi.rate_limit'

/** Returns a folder, in which `init` has run unless `init` is false, and functions that run commands in it. */
async function peerIn(t: TestContext, init: string[] | false = []) {
  const root = await mkdtemp(join(tmpdir(), 'quorate-settings-'))
  t.after(() => rm(root, { recursive: true, force: true }))
  const folder = join(root, 'peer')
  async function run(args: string[], input = '', env: Record<string, string> = {}) {
    const seen: { out: string; err: string; daemon?: RunDaemonOptions } = { out: '', err: '' }
    const add = (stream: 'out' | 'err') => (text: string) => {
      seen[stream] += text
    }
    const io = { env, stdin: Readable.from([input]), out: add('out'), err: add('err') }
    const code = await main(['--config', folder, ...args], io, async () => async (options) => {
      seen.daemon = options
      return 0
    })
    return { code, ...seen }
  }
  async function ok(...args: string[]) {
    const result = await run(args)
    assert.equal(result.code, 0, result.err)
    return result
  }
  if (init !== false) await ok('init', ...init)
  const get = async (key: string) => (await ok('config', 'get', key, '--show-secrets')).out.trimEnd()
  return { root, folder, file: join(folder, 'service.json'), run, ok, get }
}

describe('the options that set keys', () => {
  it('make a private and closed peer with the given secret, whatever the variables say', async (t) => {
    const { run, folder, get } = await peerIn(t, false)
    const args = ['init', '--private=1', '--close-apis', '--secret-file', '-', '--set', `${RATE}=20`]
    const { code, err } = await run(args, `\ufeff${SECRET} \r\n`, { CLUSTER_EMBEDDED_NETWORK: 'public' })
    assert.equal(code, 0, err)
    assert.match(err, /CLUSTER_EMBEDDED_NETWORK is ignored: --private overrides it/)
    const { api } = await loadConfig(folder, {})
    const roles = [api.restapi, api.ipfsproxy, api.pinsvcapi, api.consul, api.gateway].map((one) => one?.anonymousRole)
    assert.deepEqual(roles, ['none', 'none', 'none', 'none', 'default'])
    assert.deepEqual([await get(NETWORK), await get(RATE), await get('cluster.secret')], ['private', '20', SECRET])
  })

  it('are refused if they cannot be obeyed, before anything is written or an invitation is used', async (t) => {
    const { run, file } = await peerIn(t, false)
    for (const [line, expected] of [
      ['init --private --ipfs /ip4/127.0.0.1/tcp/5001', /uses Kubo/],
      ['init --private=yes', /true or false/],
      ['init --private http://127.0.0.1:1/service.json', /with a source/],
      [`init --private --set ${NETWORK}=public`, /different values/],
      [`init --set ${NETWORK}=`, /is empty/],
      ['init --secret-file -', /is empty/],
      [`init --secret-file ${SECRET}`, /cannot read the file/],
      [`init --set ${SECRET}`, /KEY=VALUE/],
      [`agent -dev --set ${NETWORK}=public`, /with -dev/],
      ['agent -set api.restapi.ssl_cert_file=a.pem', /ssl_key_file/],
      ['join quorate-join_x --set api.restapi.ssl_cert_file=a.pem', /ssl_key_file/],
      [`join quorate-join_x --set cluster.secret=${SECRET}`, /the invitation gives it/]
    ] as const) {
      const { code, err } = await run(line.split(' '))
      assert.match(err, expected, line)
      assert.deepEqual([code, existsSync(file), err.includes(SECRET)], [1, false, false], line)
    }
  })

  it('are saved by the first start of an agent, and override the file at later starts', async (t) => {
    const { ok, folder, get } = await peerIn(t, false)
    await ok('agent', '-datacenter=dc2', '-set=cluster.mirrors=dc1')
    await prepareAgentFolder(folder, {}, undefined, (await ok('agent', '-private')).daemon?.settings)
    assert.equal(await get(NETWORK), 'private')
    const { settings = [] } = (await ok('daemon', '--close-apis')).daemon!
    const config = await loadAndObserve(folder, {}, { settings })
    assert.equal(config.api.restapi?.anonymousRole, 'none')
    assert.match(config.notices!.join(), /--close-apis sets api\.restapi\.anonymous_role for this run only/)
  })
})

describe('config', () => {
  it('reads each kind of value, and returns to the default', async (t) => {
    const { ok, get } = await peerIn(t)
    for (const [key, text, expected = text] of [
      ['cluster.peername', 'agent'],
      ['cluster.peername', '007'],
      ['cluster.peername', 'a=b c'],
      ['cluster.replication_factor_min', '-1'],
      ['cluster.leave_on_shutdown', '1', 'true'],
      ['cluster.retry_interval', '1m30s'],
      ['cluster.keep_removed', '7d', '168h0m0s'],
      ['cluster.retry_join', '[::1]:9096,a.example', '["[::1]:9096","a.example"]'],
      ['cluster.retry_join', '', '[]'],
      ['api.gateway.allowed_hosts', '["a.org","b.org"]'],
      ['api.restapi.headers.X-A', 'b', '["b"]'],
      ['api.restapi.basic_auth_credentials.alice', '{a,b:c'],
      ['ipfs_connector.embedded.storage_max', '2TB'],
      ['ipfs_connector.embedded.disks', '[{"folder":"/mnt/a"}]'],
      ['informer.tags.tags.rack', '7']
    ] as [string, string, string?][]) {
      await ok('config', 'set', key, text)
      assert.equal(await get(key), expected)
    }
    assert.equal(await get('informer.tags.tags'), '{"group":"default","rack":"7"}')
    await ok('config', 'set', 'api', '{"restapi": {"rate_limit": 5}}', 'cluster.peername=b')
    assert.deepEqual([await get(RATE), await get('cluster.peername')], ['5', 'b'])
    await ok('config', 'unset', RATE, 'informer.tags.tags.rack')
    assert.deepEqual([await get(RATE), await get('informer.tags.tags')], ['0', '{"group":"default"}'])
  })

  it('accepts the default of each key in the form that `get` prints, and refuses other texts cleanly', async () => {
    const keys = keysBelow('').filter(({ field }) => field.options.inert !== true)
    for (const key of keys) {
      const value = valueIn({}, key)
      if (value === '') continue
      const text = typeof value === 'string' ? value : JSON.stringify(value)
      assert.deepEqual(readSettings('--set', key.name, text)[0]?.value, value, key.name)
    }
    const names = fc.oneof(fc.constantFrom('api', 'cluster', ...keys.map(({ name }) => name)), fc.string())
    const property = fc.property(names, fc.oneof(fc.string(), fc.json()), (name, text) => {
      try {
        readSettings('--set', name, text)
      } catch (error) {
        assert.equal((error as Error).name, 'ConfigError')
      }
    })
    await fc.assert(property, { seed: 70, numRuns: 300 })
  })

  it('refuses a mistake with advice, and leaves the file as it is', async (t) => {
    const { run, file } = await peerIn(t)
    const before = await readFile(file, 'utf8')
    for (const [line, expected] of [
      ['set api.restapi.rate_limt 1', /did you mean api\.restapi\.rate_limit\?/],
      ['set cluster.network private', /did you mean ipfs_connector\.embedded\.network\?/],
      ['get CLUSTER_EMBEDDED_NETWORK', /did you mean ipfs_connector\.embedded\.network\?/],
      ['unset restapi.rate_limit', /did you mean api\.restapi\.rate_limit\?/],
      [`set ${RATE} 1 ${NETWORK} privat`, /"privat" is not allowed/],
      [`set ${RATE}`, /value is missing/],
      ['set api.restapi none', /it is a section/],
      ['set api.gateway.allowed_hosts [a.org]', /not valid JSON/],
      ['set api.restapi.ssl_cert_file a.pem', /in one command/],
      ['set ipfs_connector.ipfshttp.pin_timeout 1m', /uses the embedded/],
      ['unset cluster.secret', /--force/],
      ['unset cluster', /section is missing/]
    ] as const) {
      const { code, err } = await run(['config', ...line.split(' ')])
      assert.match(err, expected, line)
      assert.deepEqual([code, await readFile(file, 'utf8')], [1, before], line)
    }
  })

  it('prints secrets only on request', async (t) => {
    const { run, get } = await peerIn(t)
    const lookup = `provider=aws tag_key=a tag_value=b access_key_id=c secret_access_key=${SECRET}`
    for (const [code, ...args] of [
      [0, 'set', '--secret-file', '-', 'cluster.retry_join', lookup, `api.restapi.basic_auth_credentials=a:${SECRET}`],
      [0, 'get'],
      [1, 'get', 'cluster.secret'],
      [1, 'get', 'cluster.retry_join'],
      [1, 'set', 'cluster.secret', `${SECRET}0`],
      [1, 'set', SECRET]
    ] as const) {
      const result = await run(['config', ...args], SECRET)
      assert.deepEqual([result.code, (result.out + result.err).includes(SECRET)], [code, false], result.err)
    }
    assert.equal(await get('cluster.secret'), SECRET)
  })

  it('keeps a link, the owner, the mode, comments, line ends and unknown keys', async (t) => {
    const { ok, root, file } = await peerIn(t)
    const target = join(root, 'linked.json')
    await rename(file, target)
    await symlink(target, file)
    const text = (await readFile(file, 'utf8'))
      .replace('{', '{ // mine\n  "note": 12345678901234567890,')
      .replaceAll('\n', '\r\n')
    await writeFile(target, `\ufeff${text}`, 'utf16le')
    await chmod(target, 0o640)
    if (process.getuid?.() === 0) await chown(target, 1234, 1235)
    const { uid, gid, mode } = await stat(target)
    await ok('config', 'set', NETWORK, 'private')
    assert.equal(await readFile(target, 'utf8'), text.replace('"network": "public"', '"network": "private"'))
    assert.partialDeepStrictEqual(await stat(target), { uid, gid, mode })
    assert.ok((await lstat(file)).isSymbolicLink())
  })

  it('repairs an invalid file key by key', async (t) => {
    const { ok, file, folder } = await peerIn(t)
    const text = await readFile(file, 'utf8')
    await writeFile(file, text.replace('"public"', '"x"').replace('"restapi": {', '"restapi": {"rate_limit": "x",'))
    assert.match((await ok('config', 'set', '--private')).err, /warning: .*\n.*rate_limit/)
    await ok('config', 'unset', RATE)
    await loadConfig(folder, {})
  })

  it('loses no change when it runs several times at once', async (t) => {
    const { ok, get } = await peerIn(t)
    await Promise.all([...'abcdef'].map((tag) => ok('config', 'set', `informer.tags.tags.${tag}`, '1')))
    assert.deepEqual(Object.keys(JSON.parse(await get('informer.tags.tags'))).sort(), [...'abcdef', 'group'])
  })

  it('closes no API that is turned off, and says when it turns one on', async (t) => {
    const { ok, folder } = await peerIn(t)
    assert.equal((await ok('config', 'unset', 'api.consul')).out, 'api.consul is now turned off\n')
    await ok('config', 'set', '--close-apis')
    assert.equal((await loadConfig(folder, {})).api.consul, undefined)
    assert.match((await ok('config', 'set', 'api.consul.rate_limit', '1')).out, /api\.consul is now turned on/)
  })

  it('checks mirrors against the datacenter that an option gave the peer', async (t) => {
    const { ok, run, folder } = await peerIn(t)
    assert.match((await run(['config', 'set', 'cluster.mirrors', 'dc1'])).err, /which is this datacenter/)
    const options = (await ok('agent', '-datacenter=dc2')).daemon!
    await saveLastStart(await loadConfig(folder, {}, options), [], undefined, await overriddenKeys(options, {}))
    await ok('config', 'set', 'cluster.mirrors', 'dc1')
  })

  it('says how a change takes effect, and what overrides it', async (t) => {
    const { ok, run, root, folder } = await peerIn(t)
    assert.match((await ok('config', 'set', 'cluster.denylist_files', 'a.deny')).err, /quorate-ctl reload/)
    const { err } = await run(['config', 'set', '--private'], '', { CLUSTER_EMBEDDED_NETWORK: 'public' })
    assert.match(err, /CLUSTER_EMBEDDED_NETWORK overrides.*after a restart/s)
    const other = join(root, 'other.json')
    await writeFile(other, '{"api": {"restapi": {"rate_limit": 1}}}')
    const options = (await ok('daemon', '--config-file', other, '--node', 'a')).daemon!
    const overrides = await overriddenKeys(options, { CLUSTER_EMBEDDED_NETWORK: 'public' })
    await saveLastStart(await loadConfig(folder, {}), [], undefined, overrides)
    const later = await ok('config', 'set', RATE, '2', 'cluster.peername', 'b', '--private')
    assert.match(later.err, /other\.json overrode api.*\n.*--node overrode.*\n.*CLUSTER_EMBEDDED_NETWORK overrode/)
  })
})

describe('config check', () => {
  it('accepts a valid file, and names the key and the value that make a file invalid', async (t) => {
    const { run, ok, file } = await peerIn(t, ['--set', `${RATE}=20`])
    assert.equal((await ok('config', 'check')).out, `${file} is valid\n`)
    await writeFile(file, (await readFile(file, 'utf8')).replace('"rate_limit": 20', '"rate_limit": "much"'))
    const { code, err } = await run(['config', 'check'])
    assert.equal(code, 1)
    assert.match(err, /rate_limit.*much/)
  })
})
