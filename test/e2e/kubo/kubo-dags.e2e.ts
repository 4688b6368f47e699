/** The proxy's commands for blocks, DAGs, objects and CIDs, compared with a real Kubo. */

import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Daemon, freePort } from '../support/daemon.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'

const EMPTY = 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn'
const LINK = `{"/":"${EMPTY}"}`
const CODECS = ['dag-json', 'dag-cbor', 'dag-pb', 'json', 'cbor', 'raw']
/** All texts have one byte in each character. */
const DOCUMENTS: Readonly<Record<string, readonly string[]>> = {
  'dag-json': [
    '[1.0,-0.0,-0,1e21,1e20,1e-7,1e-6,1.5e300,1E2,1e-10,5e-324,0.1,1.,]',
    '[23,24,255,256,65535,65536,4294967295,4294967296,9007199254740993,9223372036854775807,-9223372036854775808,-25]',
    '{"b":[],"10":{},"9":null,"aa":[true,{"x":[false]}],"__proto__":1,"\\ud83d\\ude00":1,"\\uffff":2,"":3}',
    '"\\ud800 \\u2028\\u007f<\\b\\\\b\\f\\n\\u0001\xff\xe2\x82\\/\xc3\xa9"',
    '{"/":{"bytes":"YQ=="}}',
    `[${LINK},{"/":"${EMPTY}","a":1},{"/":1},{"/":{"bytes":1}}]`,
    `{"Links":[{"Hash":${LINK},"Name":"b"},{"Hash":${LINK},"Tsize":400},{"Hash":${LINK},"Name":"a"}],"Data":{"/":{"bytes":"YQ"}}}`,
    '{"Links":[]}',
    ...['', '[01]', '{"a":1,"a":2}', '9223372036854775808', '1e999', '{"/":"x"}', '{"/":{"bytes":"*"}}', '[1] 2']
  ],
  'dag-cbor': [
    '1bffffffffffffffff',
    'f97e00',
    '83f93e00fa3dcccccdf7',
    'c11800',
    '63ffe282',
    'bf61629fff61617f61616162ffff',
    'a10101',
    '8201'
  ].map((hex) => Buffer.from(hex, 'hex').toString('latin1')),
  json: [LINK],
  'dag-pb': ['\x0a\x02\x08\x01', '\x0a\x09'],
  raw: ['abc']
}

describe('blocks and DAGs', { skip: withoutKubo }, () => {
  let kubo: Kubo
  let peer: Daemon
  let ours: string
  let theirs: string

  /** @returns undefined if the command has failed */
  async function ask(url: string, command: string, file?: string): Promise<string | undefined> {
    const body = new FormData()
    body.append('file', new Blob([Buffer.from(file ?? '', 'latin1')]), 'file')
    const response = await fetch(`${url}/api/v0/${command}`, { method: 'POST', ...(file !== undefined && { body }) })
    const text = Buffer.from(await response.arrayBuffer()).toString('latin1')
    // Kubo's answer is empty if JSON cannot hold a number.
    return response.ok && (text !== '' || !command.startsWith('dag/put')) ? text : undefined
  }
  /** @returns the first CID in the answer */
  async function same(command: string, file?: string): Promise<string | undefined> {
    const [found, expected] = await Promise.all([ask(ours, command, file), ask(theirs, command, file)])
    assert.equal(found, expected, `${command} with ${file?.slice(0, 200)}`)
    return /"((?:Qm|ba)\w+)"/.exec(found ?? '')?.[1]
  }
  const errorsOf = async (command: string): Promise<(string | undefined)[]> =>
    (await ask(ours, command))!
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line).Error)

  before(async () => {
    kubo = await Kubo.init()
    const port = await freePort()
    const env = { CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}` }
    peer = (await Daemon.init({ name: 'peer', env })).start()
    await Promise.all([kubo.start(), peer.ready()])
    ;[ours, theirs] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${kubo.api.split('/').at(-1)}`]
  })
  after(() => Promise.all([kubo.remove(), peer.remove()]))

  it('knows the empty folder without having stored it, and can pin it', async () => {
    for (const cid of [EMPTY, 'bafybeiczsscdsbs7ffqz55asqdf3smv6klcw3gofszvwlyarci47bgf354']) {
      for (const command of ['block/get', 'dag/get', 'ls', 'refs']) await same(`${command}?arg=${cid}&offline=true`)
      assert.equal((await peer.ctl('ls', cid)).code, 0)
    }
    assert.equal((await peer.ctl('pin', 'add', '--wait', EMPTY)).code, 0)
    assert.equal((await peer.ctl('pin', 'rm', EMPTY)).code, 0)
    assert.equal((await peer.ctl('ipfs', 'gc')).code, 0)
    assert.equal(await ask(ours, `block/get?arg=${EMPTY}`), '\x0a\x02\x08\x01')
    assert.equal(await same('block/put?format=v0', '\x0a\x02\x08\x01'), EMPTY)
  })

  it('stores and shows documents with the bytes of Kubo', async () => {
    for (const [input, documents] of Object.entries(DOCUMENTS))
      for (const document of documents)
        for (const codec of CODECS) {
          const cid = await same(`dag/put?input-codec=${input}&store-codec=${codec}`, document)
          // Kubo sends the beginning of a document before it notices that a codec cannot hold it.
          for (const output of cid === undefined || '\x1b\xf9'.includes(document[0]!)
            ? []
            : ['dag-json', 'dag-cbor', codec])
            await same(`dag/get?arg=${cid}&output-codec=${output}`)
        }
  })

  it('follows paths and counts blocks', async () => {
    const node = await same('dag/put?store-codec=dag-pb', `{"Links":[{"Hash":${LINK},"Name":"a"}]}`)
    const root = await same('dag/put?hash=sha2-512', `{"x":[1,{"/":"${node}"},${LINK}],"\xc3\xa9":{"y":2}}`)
    for (const path of ['', '/x/0', '/x/1', '/x/1/a', '/x/1/Links/0', '/x/1/Links/0/Hash', '/x/3', '/x/0/y', '/é/y'])
      for (const namespace of ['ipfs', 'ipld'])
        for (const command of ['dag/get', 'dag/resolve', 'dag/stat', 'block/stat'])
          await same(`${command}?arg=/${namespace}/${root}${path}`)
    await same(`dag/stat?progress=False&arg=${root}&arg=${node}&arg=${EMPTY}`)
    await same(`dag/export?arg=${root}`)
  })

  it('makes the CID that the options of block/put ask for', async () => {
    const formats = [
      'format=dag-cbor&pin=True',
      'f=cbor',
      'format=protobuf',
      'format=v0&mhlen=20',
      'format=v0&cid-codec=json'
    ]
    const codecs = ['cid-codec=eth-block', 'cid-codec=113', 'cid-codec=0x300001', 'cid-codec=none']
    const hashes = ['mhlen=20', 'mhlen=19', 'mhlen=33', 'mhtype=identity', 'mhtype=keccak-512', 'mhtype=none']
    for (const options of [...formats, ...codecs, ...hashes]) await same(`block/put?${options}`, '\x61a')
    assert.match((await ask(ours, 'pin/ls?type=recursive'))!, /bafyrei/)
  })

  it('edits and compares nodes', async () => {
    const [leaf, document] = [await same('block/put', 'leaf'), await same('dag/put', '[1]')]
    const roots = [EMPTY, (await same('block/put?cid-codec=dag-pb&mhtype=sha2-512', '\x0a\x01x'))!]
    for (const [name, child] of [
      ['b', leaf],
      ['a/b/c', EMPTY],
      ['a/b', document],
      ['b/x', leaf],
      ['', leaf]
    ])
      for (const create of [false, true])
        roots.push(
          (await same(`object/patch/add-link?arg=${roots.at(-1)}&arg=${name}&arg=${child}&create=${create}`)) ??
            roots.at(-1)!
        )
    for (const name of ['a/b', 'b', 'none']) await same(`object/patch/rm-link?arg=${roots.at(-1)}&arg=${name}`)
    for (const from of new Set(roots)) for (const to of new Set(roots)) await same(`object/diff?arg=${from}&arg=${to}`)
  })

  it('patches the entries of a sharded folder', async () => {
    const add = async (names: readonly string[]): Promise<string> => {
      const body = new FormData()
      for (const name of names) body.append('file', new Blob(['leaf']), name)
      const options = 'wrap-with-directory=true&raw-leaves=true&max-directory-links=1&max-hamt-fanout=8&pin=false'
      const response = await fetch(`${ours}/api/v0/add?${options}`, { method: 'POST', body })
      return JSON.parse((await response.text()).trim().split('\n').at(-1)!).Hash
    }
    const patch = async (command: string): Promise<string> =>
      JSON.parse((await ask(ours, `object/patch/${command}`))!).Hash
    const names = Array.from({ length: 30 }, (_, at) => `f${at}`)
    const [sharded, leaf] = [await add(names), await same('block/put', 'leaf')]
    assert.equal(await patch(`add-link?arg=${sharded}&arg=new&arg=${leaf}`), await add([...names, 'new']))
    const nested = await patch(`add-link?arg=${EMPTY}&arg=d&arg=${sharded}`)
    const listing = await ask(ours, `ls?arg=${await patch(`rm-link?arg=${nested}&arg=d/f0`)}/d`)
    const left = JSON.parse(listing!).Objects[0].Links.map(({ Name }: { Name: string }) => Name)
    assert.deepEqual(left.sort(), names.slice(1).sort())
    assert.equal(await ask(ours, `object/patch/rm-link?arg=${sharded}&arg=none`), undefined)
  })

  it('converts CIDs', async () => {
    const args = `arg=${EMPTY}&arg=bafybeiczsscdsbs7ffqz55asqdf3smv6klcw3gofszvwlyarci47bgf354`
    const all = `f=${encodeURIComponent('%b %B %v %V %c %C %h %H %L %m %M %d %D %s %S %P %%')}`
    await same(`cid/base32?${args}`)
    for (const options of ['', 'v=0', 'v=1', 'v=2', 'b=base36', 'mc=raw', 'v=0&mc=raw'])
      await same(`cid/format?${args}&${all}&${options}`)
    for (const list of ['bases', 'codecs', 'hashes'])
      assert.match((await ask(ours, `cid/${list}`))!, /^\[\{"Code":\d+,"Name":/)
  })

  it('removes only blocks that no pin needs, also after a kill', async () => {
    const [free, needed] = [await same('block/put', 'free'), await same('block/put', 'needed')]
    const root = await same('dag/put?pin=true', `[{"/":"${needed}"}]`)
    assert.ok((await ask(ours, 'refs/local'))!.includes(`{"Ref":"${free}","Err":""}\n`))
    assert.deepEqual(await errorsOf(`block/rm?arg=${root}&arg=${needed}&arg=${free}&arg=${free}`), [
      'pinned: recursive',
      `pinned via ${root}`,
      undefined,
      `ipld: could not find ${free}`
    ])
    assert.equal(await ask(ours, `block/rm?arg=${free}&force=true&quiet=true`), '')
    assert.equal(await ask(ours, `block/get?arg=${free}&offline=true`), undefined)
    await peer.stop('SIGKILL')
    await peer.start().ready()
    const refs = (await ask(ours, 'refs/local'))!
    assert.deepEqual([refs.includes(free!), refs.includes(needed!)], [false, true])
  })
})
