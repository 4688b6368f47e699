import assert from 'node:assert/strict'
import { it } from 'node:test'
import { generateKeyPair, privateKeyToProtobuf } from '@libp2p/crypto/keys'
import { refusalOfFollow } from '../../../src/features/names/follow/local-follows.ts'
import { checkCheapKey } from '../../../src/features/names/own/key-files.ts'
import { emptySeries } from '../../../src/features/names/versions/series-writer.ts'
import { nextName, type StoredName } from '../../../src/state/names/stored-name.ts'

const range = <T>(length: number, make: (at: number) => T): T[] => Array.from({ length }, (_, at) => make(at))

it('limits the names of each owner, and keeps room for the operators', () => {
  const named = (label: string) => ({ id: label, label }) as StoredName
  const refusal = (labels: string[], label: string): string => {
    const names = new Map(labels.map((other) => [other, named(other)]))
    const next = nextName(names, { kind: 'name-create', name: named(label) }, 1)
    return 'code' in next ? next.message : ''
  }
  const ofBlog = range(20, (at) => `blog/${at}`)
  assert.match(refusal(ofBlog, 'blog/new'), /has 20 names/)
  assert.equal(refusal(ofBlog, 'shop/new'), '')
  const ofMany = range(800, (at) => `${at}/www`)
  assert.match(refusal(ofMany, 'shop/new'), /no room/)
  assert.equal(refusal(ofMany, 'new'), '')
})

it('limits the follows of each owner, and does not count them for the operators', () => {
  const follow = { path: '', options: '', sequences: [], error: '' }
  const versions = [{ number: 1, cid: 'bafkqaaa', atMs: 0, by: '' }]
  const following = (ids: string[]) => new Map(ids.map((id) => [id, { ...emptySeries(id, 1), follow, versions }]))
  const ofBlog = following(range(20, (at) => `blog/ipns/${at}`))
  assert.match(refusalOfFollow(ofBlog, 'blog/ipns/new') ?? '', /has 20 follows/)
  assert.equal(refusalOfFollow(ofBlog, 'blog/ipns/0'), undefined)
  const ofMany = following(range(1000, (at) => `${at}/ipns/a`))
  assert.match(refusalOfFollow(ofMany, 'shop/ipns/a') ?? '', /no room/)
  assert.equal(refusalOfFollow(ofMany, '/ipns/a'), undefined)
})

it('refuses an RSA key of an owner with which signing would take long', async () => {
  const [usual, slow] = await Promise.all([generateKeyPair('RSA', 2048), generateKeyPair('RSA', 2048)])
  slow.jwk.dp = Buffer.alloc(2000, 1).toString('base64url')
  checkCheapKey(privateKeyToProtobuf(usual))
  assert.throws(() => checkCheapKey(privateKeyToProtobuf(slow)), /at most 4096 bits/)
})
