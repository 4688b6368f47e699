/** The cluster's names through `quorate-ctl`, backups and the real `ipfs --api`, on a host of the test bed that has no link to another. */

import assert from 'node:assert/strict'
import { readFile, stat, writeFile } from 'node:fs/promises'
import { it, type TestContext } from 'node:test'
import { generateIdentity } from '../../../packages/backup/test/support/identity.ts'
import { Bed, skipWithoutHosts } from '../support/hosts.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'
import { outsideProgram } from '../support/outside-programs.ts'
import { quote } from '../support/running.ts'

const options = { skip: skipWithoutHosts || withoutKubo, timeout: 240_000 }
const api = 'http://127.0.0.1:9094'

interface Listed {
  readonly label: string
  readonly name: string
  readonly published?: { readonly value: string; readonly sequence: string; readonly ttl: string }
}

async function openHost(t: TestContext) {
  const host = await (await Bed.of(t)).host('peer', { lan: '10.0.0.1/24' })
  const kubo = await Kubo.init()
  t.after(() => kubo.remove())
  Object.assign(host.env, kubo.env)
  const ipfs = outsideProgram('ipfs').command.map(quote).join(' ')
  const output = async (line: string): Promise<string> => (await host.run(line)).trim()
  return {
    host,
    ipfs,
    output,
    proxy: `${ipfs} --api /ip4/127.0.0.1/tcp/9095`,
    async refuses(line: string, reason: RegExp): Promise<void> {
      const { code, stdout, stderr } = await host.attempt(line)
      assert.notEqual(code, 0, line)
      assert.match(stdout + stderr, reason)
    },
    async listed(): Promise<Listed[]> {
      const lines = (await host.http(`${api}/names`)).body.split('\n').filter((line) => line.startsWith('{'))
      return lines.map((line) => JSON.parse(line))
    }
  }
}

it('manages names, and restores them from an encrypted backup', options, async (t) => {
  const { host, ipfs, proxy, output, refuses, listed } = await openHost(t)
  await host.run('quorate-service init')
  const daemon = await host.start('quorate-service daemon').ready()
  await writeFile(host.file('page'), 'a page')
  const cid = await output(`${proxy} add -Q page`)

  await t.test('with ipfs --api', async () => {
    const blog = await output(`${proxy} key gen blog`)
    assert.equal(await output(`${proxy} name publish -Q --key=blog --ttl=7m ${cid}`), blog)
    assert.equal(await output(`${proxy} name resolve ${blog}`), `/ipfs/${cid}`)
    assert.equal((await listed())[0]?.published?.ttl, '7m0s')
    await refuses(`${proxy} name publish -k blog --sequence=9 ${cid}`, /--sequence=9 is not supported/)
    await refuses(`${proxy} name publish -k blog /ipfs/${cid}/none`, /cannot resolve/)
    const old = await output(`${ipfs} key gen --ipns-base=b58mh old`)
    await host.run(`${ipfs} key export -o old.key old`)
    assert.equal(await output(`${proxy} key import --ipns-base=b58mh old old.key`), old)
    await refuses(`${proxy} key rename old blog`, /refusing to overwrite/)
    await host.run(`${proxy} key rename old shop`)
    await refuses(`${proxy} key rm shop none`, /no key named none was found/)
    assert.equal(await output(`${proxy} key ls`), 'self\nblog\nshop')
    assert.equal(await output(`${proxy} key rm shop`), 'shop')
    await host.run('quorate-ctl name rm --yes self')
  })

  await t.test('with signatures that Kubo shares', async () => {
    await host.run(`${ipfs} key gen -t rsa rsa && ${ipfs} key export -o rsa.key rsa && ${proxy} key import rsa rsa.key`)
    await host.run(`${proxy} key import spare old.key`)
    const signature = async (at: string, key: string) =>
      JSON.parse(await output(`${at} key sign -k ${key} page`)).Signature
    const isValid = async (at: string, key: string, text: string, file = 'page') =>
      JSON.parse(await output(`${at} key verify -k ${key} -s ${text} ${file}`)).SignatureValid
    const [ours, kubos] = [await signature(proxy, 'spare'), await signature(ipfs, 'rsa')]
    assert.equal(await isValid(ipfs, 'old', ours), true)
    assert.equal(await isValid(proxy, 'rsa', kubos), true)
    assert.equal(await signature(proxy, 'rsa'), kubos)
    assert.equal(await isValid(proxy, await output(`${ipfs} id -f '<id>'`), await signature(ipfs, 'self')), true)
    assert.equal(await isValid(proxy, 'spare', ours, 'old.key'), false)
    assert.equal(await isValid(proxy, 'spare', kubos), false)
    await host.run(`${proxy} key rename -f spare rsa && ${proxy} key rm rsa`)
  })

  await t.test('with quorate-ctl', async () => {
    await host.run('quorate-ctl name import shop - < old.key')
    await host.run('quorate-ctl name export shop')
    assert.deepEqual(await readFile(host.file('shop.key')), await readFile(host.file('old.key')))
    assert.equal((await stat(host.file('shop.key'))).mode & 0o777, 0o600)
    await refuses('quorate-ctl name export -o shop.key blog', /it exists/)
    await refuses('quorate-ctl name rm shop', /cannot be undone/)
  })

  await t.test('by role', async () => {
    const request = ['--json', '{"role": "pin"}']
    const { token } = await host.json<{ token: string }>(`${api}/tokens`, request)
    const statusOf = async (path: string, header = `Authorization: Bearer ${token}`, method = 'POST') =>
      (await host.http(api + path, ['-X', method, '-H', header])).status
    assert.equal(await statusOf(`/names/blog/publish?value=${cid}`), 200)
    const refused = ['/names/new', '/names/blog/export', '/names/blog/rename?to=x', '/backup/names/export']
    for (const path of [...refused, `/names/blog/publish?value=${cid}&ttl=2h`]) assert.equal(await statusOf(path), 403)
    assert.equal(await statusOf('/names/blog', undefined, 'DELETE'), 403)
    assert.equal(await statusOf('/names/blog/export', 'Origin: http://example.org'), 403)
    const ask = (path: string, ...more: string[]) =>
      host.http(`http://127.0.0.1:9095/api/v0/${path}`, ['-X', 'POST', ...more])
    const pinner = ['-H', `Authorization: Bearer ${token}`]
    assert.doesNotMatch((await ask('key/ls', ...pinner)).body, /self/)
    for (const path of [`name/publish?arg=${cid}`, 'key/sign?key=blog', 'routing/put', 'swarm/connect'])
      assert.equal((await ask(path, ...pinner)).status, 403)
    // Concurrent requests of an admin create one `self`.
    const answers = await Promise.all([1, 2, 3].map(() => ask(`name/publish?arg=${cid}`)))
    const { Name } = JSON.parse(answers[0]!.body)
    for (const { body } of answers) assert.deepEqual(JSON.parse(body), { Name, Value: `/ipfs/${cid}` })
    assert.equal((await ask(`name/publish?arg=/ipns/${(await listed())[0]?.name}`, ...pinner)).status, 200)
    assert.match((await ask('name/resolve?recursive=False')).body, /"\/ipns\/k51/)
    assert.deepEqual(JSON.parse((await ask('name/resolve')).body), { Path: `/ipfs/${cid}` })
    assert.match((await ask(`key/rm?arg=${Name}`)).body, /cannot remove key with name 'self'/)
    await host.run('quorate-ctl name rm --yes self')
  })

  await t.test('in backups', async () => {
    await refuses('quorate-ctl backup create --include names plain', /is not encrypted/)
    await refuses('quorate-ctl backup create unmounted/plain', /unmounted does not exist/)
    const plain = await host.attempt('quorate-ctl backup create plain')
    assert.deepEqual([plain.code, /leaves out the keys of 2 names/.test(plain.stderr)], [4, true], plain.stderr)
    await host.run('quorate-ctl backup create --omit names plain')
    await host.run('quorate-ctl token create --role read --name reader')
    await writeFile(host.file('identity'), await generateIdentity())
    await host.run('quorate-ctl backup create --identity-file identity safe')
    await host.run(`quorate-ctl name publish blog /ipfs/${cid}/later`)
    const [before] = await listed()
    await daemon.stop('SIGKILL')
    await host.run('quorate-service --config second init')
    await host.start('quorate-service --config second daemon').ready()
    const shop = await host.json<Listed>(`${api}/names/shop`, ['-X', 'POST'])
    const { code, stdout } = await host.attempt('quorate-ctl backup restore --identity-file identity safe')
    assert.match(stdout, /name "shop" is left out.*omitted: the keys of 1 name.*omitted: \d+ access token/s)
    assert.equal(code, 4)
    await host.run('quorate-ctl backup restore --omit names,tokens --identity-file identity safe')
    const [blog, other] = await listed()
    assert.deepEqual([blog?.name, blog?.published?.value, other?.name], [before?.name, `/ipfs/${cid}`, shop.name])
    assert.ok(BigInt(blog!.published!.sequence) > BigInt(before!.published!.sequence))
  })
})

it('leaves the keys of Kubo to Kubo, and adds the names of the cluster', options, async (t) => {
  const { host, ipfs, proxy, output, refuses, listed } = await openHost(t)
  await host.run(`${ipfs} config Addresses.API /ip4/127.0.0.1/tcp/5001`)
  await host.start(`${ipfs} daemon --offline`).logged('Daemon is ready')
  await host.run('quorate-service init --ipfs /ip4/127.0.0.1/tcp/5001')
  await host.start('quorate-service daemon').ready()
  await writeFile(host.file('page'), 'a page')
  const cid = await output(`${ipfs} add -Q page`)
  const create = (label: string) => host.json<Listed>(`${api}/names/${label}`, ['-X', 'POST'])
  const publish = (key: string) => output(`${proxy} name publish -Q --allow-offline --key=${key} ${cid}`)
  const kubos = await output(`${proxy} key gen both`)
  await create('both')
  const { name: blog } = await create('blog')

  assert.equal(await output(`${proxy} key ls`), 'self\nboth\nblog')
  assert.equal(await publish('self'), await output(`${ipfs} id --peerid-base=base36 -f '<id>'`))
  assert.equal(await publish('both'), kubos)
  assert.equal(await publish('blog'), blog)
  for (const name of [kubos, blog]) assert.equal(await output(`${proxy} name resolve ${name}`), `/ipfs/${cid}`)
  await refuses(`${proxy} key rm both blog`, /separate commands/)
  await host.run(`${proxy} key rm both && ${proxy} key rm blog`)
  assert.equal(await output(`${ipfs} key ls`), 'self')
  assert.deepEqual(
    (await listed()).map(({ label, published }) => [label, published]),
    [['both', undefined]]
  )
})
