/** What an owner does with each command of the IPFS proxy and each route of the Pinning Service API, while another owner has content and names. */

import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import type { pinningRoutes } from '../../../packages/service/src/api/pinning-service/pinning-api.ts'
import { type Call, type Json, linesOf } from '../../kubo/support/rpc.ts'
import { absentCid } from '../support/content.ts'
import { until } from '../support/daemon.ts'

export interface PinningAnswer {
  readonly status: number
  readonly body: Json & { pin?: Json; results?: { requestid: string }[]; error?: { reason: string; details: string } }
}

export interface Caller {
  readonly token: string
  /** @throws the message of the proxy */
  rpc(command: string, args?: string[], options?: Call['options'], file?: string | Uint8Array): Promise<Buffer>
  pinning(method: string, path: string, body?: object): Promise<PinningAnswer>
}

export interface Scene extends Caller {
  /** A directory with the file `a`. The other owner and the operators have pinned it, and so has the caller when a case begins. */
  readonly shared: string
  /** The same, but only the other owner has pinned it. */
  readonly theirs: string
  /** The ID of the other owner's key `www`, which points to `theirs`. The caller has a key with that label too. */
  readonly theirKey: string
  /** `theirKey`, the label with which it is stored, and further keys of the other owner and of the operators. */
  readonly foreignKeys: readonly string[]
}

type Case = (scene: Scene) => Promise<unknown>

export const first = async (answer: Promise<Buffer>): Promise<Json> => linesOf(await answer)[0]!
export const pinsOf = async ({ rpc }: Caller): Promise<string[]> =>
  linesOf(await rpc('pin/ls', [], { type: 'recursive', stream: 'true' })).map(({ Cid }) => String(Cid))
const labelsOf = async ({ rpc }: Caller, command = 'key/ls'): Promise<unknown[]> =>
  ((await first(rpc(command))).Keys as Json[]).map(({ Name }) => Name)

/** The request fails, with the same words for what another has as for what nobody has. */
async function failsAlike(known: string, unknown: string, ask: (which: string) => Promise<unknown>): Promise<void> {
  const wordsFor = (which: string): Promise<string> =>
    ask(which).then(
      () => assert.fail(`it has succeeded for ${which}`),
      (error: Error) => error.message.replaceAll(which, '')
    )
  assert.equal(await wordsFor(known), await wordsFor(unknown))
}

async function hidesKeys({ foreignKeys }: Scene, ask: (key: string) => Promise<unknown>): Promise<void> {
  for (const key of foreignKeys) await failsAlike(key, 'unknown', ask)
}

/** Whoever knows a CID can read it. */
const reads =
  (command: string, path: string, expected: RegExp): Case =>
  async ({ rpc, theirs }) =>
    assert.match(String(await rpc(command, [path.replace('CID', theirs)])), expected)

const answers =
  (command: string): Case =>
  ({ rpc }) =>
    rpc(command)

/** The caller pins what the other owner has, and removes its own pin. */
const storesTheirs =
  (store: (scene: Scene) => Promise<unknown>): Case =>
  async (scene) => {
    await store(scene)
    const listed = await first(scene.rpc('pin/ls', [scene.theirs]))
    assert.deepEqual(listed.Keys, { [scene.theirs]: { Type: 'recursive', Name: '' } })
    await scene.rpc('pin/rm', [scene.theirs])
  }

const patches =
  (command: string, args: (scene: Scene) => string[]): Case =>
  async (scene) => {
    await scene.rpc('block/stat', [String((await first(scene.rpc(command, args(scene)))).Hash)])
    assert.deepEqual(await pinsOf(scene), [scene.shared])
  }

const listsKeys =
  (command: string): Case =>
  async (scene) =>
    assert.deepEqual(await labelsOf(scene, command), ['www'])

/** The other owner has a key `taken`. */
const makesKey =
  (command: string, file?: string): Case =>
  async (scene) => {
    await assert.rejects(scene.rpc(command, [scene.foreignKeys[1]!], {}, file))
    await scene.rpc(command, ['taken'], {}, file)
    await scene.rpc('key/rm', ['taken'])
  }

/** The command changes the caller's tree, which has the file `/own` at first. Others have `/hidden` in their trees. */
const changesTree =
  (command: string, args: string[], file?: string): Case =>
  async ({ rpc }) => {
    await rpc('files/write', ['/own'], { create: 'true' }, 'own')
    const before = await first(rpc('files/flush'))
    await rpc(command, args, {}, file)
    assert.notDeepEqual(await first(rpc('files/flush')), before)
    await rpc('files/ls')
    await rpc('files/rm', ['/own', '/new'], { force: 'true' })
  }

export const REFUSED = 'refused'

export const commandCases: Readonly<Record<string, Case | typeof REFUSED>> = {
  cat: reads('cat', 'CID/a', /^theirs/),
  get: reads('get', 'CID', /theirs/),
  resolve: reads('resolve', '/ipfs/CID/a', /"\/ipfs\/\w+"/),
  ls: reads('ls', 'CID', /"Name":"a"/),
  refs: reads('refs', 'CID', /"Ref":"\w+"/),
  'files/stat': async ({ rpc, theirs }) =>
    assert.equal((await first(rpc('files/stat', [`/ipfs/${theirs}`], { 'with-local': 'true' }))).Local, true),
  'files/read': reads('files/read', '/ipfs/CID/a', /^theirs/),
  'files/ls': reads('files/ls', '/ipfs/CID', /"Name":"a"/),
  'files/mkdir': changesTree('files/mkdir', ['/new']),
  'files/cp': changesTree('files/cp', ['/own', '/new']),
  'files/mv': changesTree('files/mv', ['/own', '/new']),
  'files/rm': changesTree('files/rm', ['/own']),
  'files/write': changesTree('files/write', ['/own'], 'changed'),
  'files/chmod': changesTree('files/chmod', ['600', '/own']),
  'files/touch': changesTree('files/touch', ['/own']),
  'files/flush': ({ rpc }) => assert.rejects(rpc('files/flush', ['/hidden']), /file does not exist/),
  'block/get': reads('block/get', 'CID/a', /theirs/),
  'block/stat': reads('block/stat', 'CID', /"Size":\d+/),
  'dag/get': reads('dag/get', 'CID', /"Links"/),
  'dag/resolve': reads('dag/resolve', 'CID/a', /"Cid"/),
  'dag/stat': reads('dag/stat', 'CID', /"UniqueBlocks":2/),
  'dag/export': reads('dag/export', 'CID', /theirs/),
  'object/diff': async ({ rpc, shared, theirs }) =>
    assert.match(String(await rpc('object/diff', [shared, theirs])), /"Path":"a"/),
  'cid/format': reads('cid/format', 'CID', /"Formatted":"Qm/),
  'cid/base32': reads('cid/base32', 'CID', /"Formatted":"bafy/),
  'cid/inspect': reads('cid/inspect', 'CID', /"cidV1":"bafy/),
  'diag/healthy': answers('diag/healthy'),
  'cid/bases': answers('cid/bases'),
  'cid/codecs': answers('cid/codecs'),
  'cid/hashes': answers('cid/hashes'),
  version: answers('version'),
  async id({ rpc, theirKey }) {
    assert.match(String((await first(rpc('id'))).ID), /^12D3/)
    await assert.rejects(rpc('id', [theirKey]), /only ask for the ID of this node/)
  },

  add: storesTheirs(async ({ rpc, theirs }) => {
    const content = await rpc('cat', [`${theirs}/a`])
    for (const option of [{ shard: 'true' }, { local: 'true' }, { protected: 'true' }])
      await assert.rejects(rpc('add', [], option, content), /for the operators/)
    await rpc('add', [], { 'wrap-with-directory': 'true' }, content)
  }),
  'block/put': storesTheirs(async ({ rpc, theirs }) =>
    rpc('block/put', [], { format: 'v0', pin: 'true' }, await rpc('block/get', [theirs]))
  ),
  async 'dag/put'(scene) {
    const { rpc, shared, theirs } = scene
    const { Cid } = await first(rpc('dag/put', [], { pin: 'true' }, JSON.stringify({ link: { '/': theirs } })))
    const cid = (Cid as Json)['/'] as string
    assert.deepEqual((await pinsOf(scene)).sort(), [cid, shared].sort())
    await rpc('pin/rm', [cid])
  },
  'dag/import': storesTheirs(async ({ rpc, theirs }) => rpc('dag/import', [], {}, await rpc('dag/export', [theirs]))),
  'object/patch/add-link': patches('object/patch/add-link', ({ theirs, shared }) => [theirs, 'b', shared]),
  'object/patch/rm-link': patches('object/patch/rm-link', ({ theirs }) => [theirs, 'a']),

  async 'pin/add'(scene) {
    const { rpc, theirs } = scene
    // This fails for a recursive pin of the caller's own.
    await rpc('pin/add', [theirs], { recursive: 'false' })
    await storesTheirs(() => rpc('pin/add', [theirs]))(scene)
  },
  async 'pin/ls'(scene) {
    const { rpc, shared, theirs } = scene
    assert.deepEqual((await first(rpc('pin/ls', [], { type: 'recursive' }))).Keys, {
      [shared]: { Type: 'recursive', Name: 'mine' }
    })
    assert.deepEqual((await first(rpc('pin/ls', [], { name: 'hidden' }))).Keys, {})
    assert.equal(linesOf(await rpc('pin/ls', [], { type: 'all', stream: 'true' })).length, 2)
    const inner = String((await first(rpc('refs', [theirs]))).Ref)
    for (const type of ['all', 'recursive', 'direct', 'indirect'])
      for (const cid of [theirs, inner]) await failsAlike(cid, absentCid(), (arg) => rpc('pin/ls', [arg], { type }))
  },
  async 'pin/rm'(scene) {
    await failsAlike(scene.theirs, absentCid(), (cid) => scene.rpc('pin/rm', [cid]))
    await scene.rpc('pin/rm', [scene.shared])
    assert.deepEqual(await pinsOf(scene), [])
    await assert.rejects(scene.rpc('pin/rm', [scene.shared]), /not pinned/)
  },
  async 'pin/update'(scene) {
    const { rpc, shared, theirs } = scene
    await failsAlike(theirs, absentCid(), (cid) => rpc('pin/update', [cid, shared]))
    await rpc('pin/update', [shared, theirs])
    assert.deepEqual((await first(rpc('pin/ls', [], { type: 'recursive' }))).Keys, {
      [theirs]: { Type: 'recursive', Name: 'mine' }
    })
    await rpc('pin/update', [theirs, shared], { unpin: 'false' })
    await rpc('pin/rm', [theirs])
  },

  'key/ls': listsKeys('key/ls'),
  'key/list': listsKeys('key/list'),
  'key/gen': makesKey('key/gen'),
  'key/import': makesKey(
    'key/import',
    String(generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }))
  ),
  'key/rm': (scene) => hidesKeys(scene, (key) => scene.rpc('key/rm', [key])),
  async 'key/rename'(scene) {
    await hidesKeys(scene, (key) => scene.rpc('key/rename', [key, 'stolen']))
    await assert.rejects(scene.rpc('key/rename', ['www', scene.foreignKeys[1]!], { force: 'true' }))
    assert.equal((await first(scene.rpc('key/rename', ['www', 'taken'], { force: 'true' }))).Overwrite, false)
    await scene.rpc('key/rename', ['taken', 'www'])
  },
  'key/sign': (scene) => hidesKeys(scene, (key) => scene.rpc('key/sign', [], { key }, 'text')),
  async 'key/verify'({ rpc, theirKey, foreignKeys }) {
    const signature = String((await first(rpc('key/sign', [], { key: 'www' }, 'text'))).Signature)
    const verify = (key: string) => first(rpc('key/verify', [], { key, signature }, 'text'))
    assert.equal((await verify('www')).SignatureValid, true)
    assert.deepEqual(await verify(theirKey), { Key: { Name: '', Id: theirKey }, SignatureValid: false })
    for (const key of foreignKeys.slice(1)) await failsAlike(key, 'unknown', verify)
  },
  async 'name/publish'(scene) {
    const { rpc, shared, theirKey } = scene
    await hidesKeys(scene, (key) => rpc('name/publish', [shared], { key }))
    await assert.rejects(rpc('name/publish', [shared]), /an owner has no key "self"/)
    const { Name } = await first(rpc('name/publish', [`${shared}/a`], { key: 'www' }))
    assert.notEqual(Name, theirKey)
    assert.match(String(await rpc('cat', [`/ipns/${Name}`])), /^shared/)
    // While the name points into `shared`, the later cases could not replace that pin.
    await rpc('name/publish', ['bafkqaaa'], { key: 'www' })
  },
  async 'name/resolve'({ rpc, theirKey, theirs }) {
    assert.equal((await first(rpc('name/resolve', [theirKey]))).Path, `/ipfs/${theirs}`)
    await assert.rejects(rpc('name/resolve'), /no key "self"/)
  },

  'block/rm': REFUSED,
  'refs/local': REFUSED,
  'pin/verify': REFUSED,
  'repo/gc': REFUSED,
  'repo/stat': REFUSED,
  'repo/version': REFUSED,
  'routing/findprovs': REFUSED,
  'routing/get': REFUSED,
  'provide/once': REFUSED,
  'routing/provide': REFUSED,
  'routing/put': REFUSED,
  'stats/bw': REFUSED,
  'stats/repo': REFUSED,
  'swarm/connect': REFUSED,
  'swarm/peers': REFUSED
}

export const ANY_STATUS = 'status=queued,pinning,pinned,failed'

export const requestsOf = async ({ pinning }: Caller, query = ''): Promise<string[]> =>
  (await pinning('GET', `/pins?${ANY_STATUS}&${query}`)).body.results!.map(({ requestid }) => requestid)

export const untilRequest = ({ pinning }: Caller, cid: string, status: string): Promise<PinningAnswer> =>
  until(`${cid} is ${status}`, async () => {
    const answer = await pinning('GET', `/pins/${cid}`)
    return answer.body.status === status && answer
  })

async function hidesRequest({ pinning, theirs }: Scene, method: string, body?: object): Promise<void> {
  const answer = await pinning(method, `/pins/${theirs}`, body)
  assert.equal(answer.status, 404)
  const unknown = absentCid()
  const other = JSON.stringify(await pinning(method, `/pins/${unknown}`, body))
  assert.equal(JSON.stringify(answer), other.replaceAll(unknown, theirs))
}

export const routeCases: Readonly<Record<keyof typeof pinningRoutes, Case>> = {
  async list(scene) {
    assert.deepEqual(await requestsOf(scene), [scene.shared])
    assert.equal((await scene.pinning('GET', `/pins?${ANY_STATUS}`)).body.count, 1)
    assert.deepEqual(await requestsOf(scene, `cid=${scene.theirs},${scene.shared}`), [scene.shared])
    for (const query of ['name=hidden&match=partial', 'meta={"hidden":"yes"}'])
      assert.deepEqual(await requestsOf(scene, query), [])
  },
  async add(scene) {
    const pin = { cid: scene.theirs, name: 'copy', meta: { by: 'me' } }
    assert.deepEqual((await scene.pinning('POST', '/pins', pin)).body.pin, pin)
    const { body } = await untilRequest(scene, pin.cid, 'pinned')
    assert.deepEqual(body.pin, pin)
    assert.notDeepEqual(body.delegates, [])
    await scene.pinning('DELETE', `/pins/${pin.cid}`)
  },
  async get(scene) {
    await hidesRequest(scene, 'GET')
    assert.deepEqual((await scene.pinning('GET', `/pins/${scene.shared}`)).body.pin, {
      cid: scene.shared,
      name: 'mine'
    })
  },
  async replace(scene) {
    const { pinning, shared, theirs } = scene
    await hidesRequest(scene, 'POST', { cid: shared })
    const renamed = { cid: shared, name: 'renamed', meta: { by: 'me' } }
    assert.deepEqual((await pinning('POST', `/pins/${shared}`, renamed)).body.pin, renamed)
    assert.deepEqual((await pinning('POST', `/pins/${shared}`, { cid: theirs })).body.pin, { cid: theirs })
    await untilRequest(scene, theirs, 'pinned')
    assert.deepEqual(await requestsOf(scene), [theirs])
    await pinning('DELETE', `/pins/${theirs}`)
  },
  async remove(scene) {
    await hidesRequest(scene, 'DELETE')
    assert.equal((await scene.pinning('DELETE', `/pins/${scene.shared}`)).status, 202)
    assert.equal((await scene.pinning('DELETE', `/pins/${scene.shared}`)).status, 404)
  },
  token: async ({ pinning }) => assert.equal((await pinning('POST', '/token')).status, 403)
}
