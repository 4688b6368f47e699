/** `quorate-service migrate kubo` and `migrate pinning-service`, from a real Kubo and from a peer's Pinning Service API into a private cluster. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { bootstrapCluster, cleanUp, Daemon, defaultPrograms, freePort, run } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'

const SECRET = 'basic:reader:of-kubo'

describe('a migration into a private cluster', () => {
  let peers: readonly Daemon[] = []
  before(async () => {
    peers = await bootstrapCluster(2)
  })
  after(() => cleanUp(peers))

  const migrate = (words: readonly string[], env: NodeJS.ProcessEnv = {}, peer = peers[0]!) =>
    run(defaultPrograms.service, ['--config', peer.folder, 'migrate', ...words], {
      env: { QUORATE_HOST: '', ...env },
      timeoutMs: 120_000
    })
  const pinsOf = async (peer = peers[0]!) =>
    new Map(
      (await Array.fromAsync(peer.client.allocations({ consistency: 'linearizable' }))).map((pin) => [pin.cid, pin])
    )
  const contentOf = async (path: string) =>
    Buffer.from(await (await fetch(`${peers[1]!.api}/ipfs/${path}`)).arrayBuffer())

  it('takes the pins of Kubo with their content, lists those that fail, and continues later', {
    skip: withoutKubo
  }, async (test) => {
    const AllowedPaths = ['pin/ls', 'dag/export', 'block/get'].map((command) => `/api/v0/${command}`)
    const owner = { AuthSecret: 'of-owner', AllowedPaths: ['/api/v0'] }
    const kubo = await Kubo.init({ API: { Authorizations: { owner, reader: { AuthSecret: SECRET, AllowedPaths } } } })
    test.after(() => kubo.remove())
    const add = async (name: string, content: Buffer | string, ...options: string[]) => {
      await mkdir(join(kubo.folder, name))
      await writeFile(join(kubo.folder, name, 'file'), content)
      const cid = await kubo.ipfs('add', '-Qr', '--pin=false', '--raw-leaves', join(kubo.folder, name))
      await kubo.ipfs('pin', 'add', `--name=${name}`, ...options, cid)
      return cid
    }
    // `ipfs init` has pinned a fifth CID, the empty directory.
    const video = randomBytes(3_000_000)
    const whole = await add('Zoë & co', video)
    const direct = await add('root only', 'below', '--recursive=false')
    const known = await add('known', 'known')
    const damaged = await add('damaged', 'will be missing')
    const blocks = await readdir(join(kubo.folder, 'blocks'), { recursive: true })
    const paths = blocks.filter((name) => name.endsWith('.data')).map((name) => join(kubo.folder, 'blocks', name))
    const lost = paths[(await Promise.all(paths.map((path) => readFile(path, 'utf8')))).indexOf('will be missing')]!
    await rm(lost)
    const { api } = await kubo.start()
    await peers[0]!.client.pin(known, { name: 'ours', metadata: { team: 'a' } })
    const ours = (await pinsOf()).get(known)
    const env = { KUBO_API_AUTH: SECRET }

    const denied = await migrate(['kubo', api], { KUBO_API_AUTH: `${SECRET}!` })
    assert.equal(denied.code, 1)
    assert.match(denied.stderr, /^(?!.*of-kubo).*denies access to pin\/ls.*KUBO_API_AUTH/)
    const skips = ['--skip-files', '--skip-names']
    const plan = await migrate(['kubo', api, '--dry-run', ...skips], env)
    assert.match(plan.stdout, /4 are new.*\n +1 are pinned in the cluster and lack copies.*MFS/s, plan.stderr)
    assert.deepEqual([plan.code, (await pinsOf()).size], [0, 1])

    const first = await migrate(['kubo', api, '--yes', '--wait', '60s', ...skips], env)
    assert.equal(first.code, 2, first.stdout + first.stderr)
    assert.match(
      first.stdout,
      new RegExp(`content:\n  ${damaged} "damaged": .*not found.*\nNot done: the cluster has 4 of 5`)
    )
    const pins = await pinsOf()
    assert.deepEqual(
      [pins.get(whole)?.name, pins.get(direct)?.name, pins.get(direct)?.mode],
      ['Zoë & co', 'root only', 'direct']
    )
    assert.deepEqual([pins.get(known), pins.has(damaged)], [ours, false])

    await kubo.ipfs('--api-auth=of-owner', 'block', 'put', join(kubo.folder, 'damaged', 'file'))
    const second = await migrate(
      ['kubo', `http://127.0.0.1:${api.split('/').at(-1)}`, '--yes', '--private', ...skips],
      env
    )
    assert.match(second.stdout, /1 are new.*4 are complete.*Done: the cluster has all 5/s, second.stderr)
    assert.deepEqual([second.code, (await pinsOf()).get(whole)], [0, pins.get(whole)])

    assert.equal((await pinsOf()).get(damaged)?.private, true)
    const unchecked = await migrate(['kubo', api], env)
    assert.match(unchecked.stdout, /whether it has mutable files.*whether it has IPNS keys/s, unchecked.stderr)
    assert.equal(unchecked.code, 2)

    await kubo.ipfs('--api-auth=of-owner', 'files', 'mkdir', '/notes')
    await kubo.ipfs('--api-auth=of-owner', 'key', 'gen', 'site')
    const asOwner = { KUBO_API_AUTH: 'of-owner' }
    const partly = await migrate(['kubo', api], asOwner)
    assert.match(partly.stdout, /files have no pin.*IPNS keys \(1\).*Keep the source/s, partly.stderr)
    assert.equal(partly.code, 2)
    assert.equal((await migrate(['kubo', api, '--skip-files', '--skip-names'], asOwner)).code, 0)
    await kubo.remove()
    assert.ok((await contentOf(`${whole}/file`)).equals(video))
    assert.equal(String(await contentOf(`${known}/file`)), 'known')
  })

  it('only pins if Kubo is the IPFS node of a member', { skip: withoutKubo }, async (test) => {
    const kubo = await Kubo.init()
    test.after(() => kubo.remove())
    const cid = await kubo.ipfs('add', '-Q', '--pin-name=settings', join(kubo.folder, 'datastore_spec'))
    const peer = await Daemon.init({ name: 'own', initArgs: ['--ipfs', (await kubo.start()).api] })
    test.after(() => peer.remove())
    const { code, stdout, stderr } = await migrate(['kubo', kubo.api, '--yes'], {}, await peer.start().ready())
    assert.equal(code, 0, stdout + stderr)
    assert.match(stdout, /the IPFS node of the member own/)
    assert.equal((await pinsOf(peer)).get(cid)?.name, 'settings')
    assert.match(await kubo.ipfs('pin', 'ls', '--names', '--type=recursive'), new RegExp(`${cid} recursive settings`))
  })

  it('takes the pins of a pinning service, and the content that it lacks from a gateway', async (test) => {
    const [port, gatewayPort] = [await freePort(), await freePort()]
    const service = await Daemon.init({
      name: 'service',
      env: {
        CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}`,
        CLUSTER_PINSVCAPI_ANONYMOUSROLE: 'none',
        CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${gatewayPort}`
      }
    })
    test.after(() => service.remove())
    const { client } = await service.start().ready()
    const added = client.add([{ path: 'a', content: 'from the service' }], { name: 'report', metadata: { app: 'x' } })
    const cid = (await Array.fromAsync(added)).at(-1)!.cid!
    const tokenFile = join(service.folder, 'token')
    await writeFile(tokenFile, `\uFEFF${(await client.tokenCreate({ role: 'read' })).token}\r\n`)
    const words = ['pinning-service', `http://127.0.0.1:${port}`, '--token-file', tokenFile, '--yes']

    const first = await migrate([...words, '--wait', '0s'])
    assert.equal(first.code, 2, first.stdout + first.stderr)
    assert.match(first.stdout, new RegExp(`${cid} "report": it has 0 of at least 2 copies`))
    const pin = (await pinsOf()).get(cid)!
    assert.deepEqual([pin.name, pin.metadata], ['report', { app: 'x' }])
    assert.ok(pin.origins[0]?.endsWith((await client.id()).ipfs.id!), pin.origins.join())

    const second = await migrate([...words, '--wait', '60s', '--gateway', `http://127.0.0.1:${gatewayPort}`])
    assert.equal(second.code, 0, second.stdout + second.stderr)
    assert.equal(String(await contentOf(cid)), 'from the service')
  })
})
