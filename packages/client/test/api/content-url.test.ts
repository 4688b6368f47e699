import assert from 'node:assert/strict'
import { it } from 'node:test'
import * as fc from 'fast-check'
import { parseContentAddress, readSharePath, shareIdIn } from '../../src/api/content-url.ts'
import { linkIdOf, newShareId, readShareId } from '../../src/api/share-id.ts'

const V0 = 'QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWnPbdG'
const V1 = 'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy'
const KEY = 'k51qzi5uqu5dhmzyv3zac033i7rl9hkgczxyl81lwoukda2htteop7d3x0y1mf'

it('finds the content path of an address', () => {
  const cases = {
    [`${V0}/a.b%20?#`]: `/ipfs/${V0}/a.b%20?#`,
    [`/ipfs/${V0}/a.b%20?# `]: `/ipfs/${V0}/a.b%20?# `,
    [`https://ipfs.io/ipfs/${V0}/a%20b+%C3%A4%2Fc/?filename=x/y#z`]: `/ipfs/${V0}/a b+ä/c`,
    [` <HTTP://u:p@127.0.0.1:8080/ipfs/${V0}/100%/%2525>\n`]: `/ipfs/${V0}/100%/%25`,
    [`http://[::1]:8080/ipfs/${V0}?x`]: `/ipfs/${V0}`,
    [`localhost:8080/ipfs/${V0}/a/../b`]: `/ipfs/${V0}/b`,
    [`https://gateway.ipfs.io/ipns/${KEY}/a`]: `/ipns/${KEY}/a`,
    'https://dweb.link/ipns/a.example/b': '/ipns/a.example/b',
    [`https://${V1.toUpperCase()}.IPFS.dweb.link/ipfs/${V0}`]: `/ipfs/${V1}/ipfs/${V0}`,
    [`${V1}.ipfs.localhost:8080#a`]: `/ipfs/${V1}`,
    [`https://${KEY}.ipns.dweb.link/a`]: `/ipns/${KEY}/a`,
    'https://en-my--site-example.ipns.dweb.link/a': '/ipns/en.my-site.example/a',
    'http://my-site.example.ipns.localhost/a': '/ipns/my-site.example/a',
    'https://Docs.IPFS.tech./ipfs/logo.png': '/ipns/docs.ipfs.tech/ipfs/logo.png',
    'https://blog.ipns.example/ipns/about': '/ipns/blog.ipns.example/ipns/about',
    'bücher.example/a': '/ipns/xn--bcher-kva.example/a',
    [`ipfs://${V0}/a%20b?x`]: `/ipfs/${V0}/a b`,
    [`ipfs://ipfs/${V0}`]: `/ipfs/${V0}`,
    'ipns://my-site.example/a': '/ipns/my-site.example/a',
    [`ipns://${KEY}`]: `/ipns/${KEY}`
  }
  for (const [address, path] of Object.entries(cases)) assert.equal(parseContentAddress(address), path, address)
})

it('refuses an address that names no content, and does not take a mistyped CID for a site', () => {
  const cases = {
    'http://192.0.2.1/a': /neither a CID nor a domain/,
    'http://localhost/a': /neither a CID nor a domain/,
    'ftp://a.example/a': /must begin with "https/,
    'https://a.example/%E4': /not UTF-8/,
    [`https://ipfs.io/ipfs/${V0.slice(0, -1)}`]: /incomplete or mistyped/,
    [`https://${V1.slice(0, -9)}.ipfs.dweb.link/`]: /incomplete or mistyped/,
    'ipfs://nothing': /invalid CID/
  }
  for (const [address, message] of Object.entries(cases))
    assert.throws(() => parseContentAddress(address), message, address)
})

it('finds the content of a share, and keeps what follows its ID', () => {
  const id = newShareId(V1)
  const cases = {
    [id]: `/ipfs/${V1}`,
    [`${id}/a`]: `/share/${id}/a`,
    [`/share/${id}/`]: `/ipfs/${V1}`,
    [`/share/${id}/a/b`]: `/share/${id}/a/b`,
    [`https://a.example/share/${id}?filename=b`]: `/ipfs/${V1}`,
    [`<http://127.0.0.1:8080/share/x/share/${id.toUpperCase()}/a%20b?x#y>`]: `/share/${id}/a b`,
    [`gateway.ipfs.example/share/${id}/a`]: `/share/${id}/a`
  }
  for (const [address, path] of Object.entries(cases))
    assert.deepEqual([parseContentAddress(address), shareIdIn(address)], [path, id], address)
  const others = {
    [`https://a.example/ipfs/${id}`]: `/ipfs/${V1}`,
    [newShareId(id)]: `/ipfs/${V1}`,
    [`https://a.example/ipfs/${V0}/share/${id}`]: `/ipfs/${V0}/share/${id}`,
    [`https://${V1}.ipfs.a.example/share/${id}`]: `/ipfs/${V1}/share/${id}`,
    'https://a.example/share/logo.png': '/ipns/a.example/share/logo.png'
  }
  for (const [address, path] of Object.entries(others)) assert.equal(parseContentAddress(address), path, address)
  assert.throws(() => parseContentAddress(`https://a.example/share/${id.slice(0, -9)}`), /incomplete or mistyped/)
  assert.throws(() => parseContentAddress(`/share/${V1}/a`), /not the ID of a share/)
})

it('leaves a link ID to the cluster, because it lacks the content', () => {
  const id = linkIdOf(newShareId(V1, 0, new Uint8Array(32)))
  for (const address of [id, `/share/${id}/`, `https://a.example/prefix/share/${id.toUpperCase()}?filename=b`])
    assert.deepEqual([parseContentAddress(address), shareIdIn(address)], [`/share/${id}`, id])
  assert.equal(parseContentAddress(`https://a.example/share/${id}/a%20b`), `/share/${id}/a b`)
  assert.equal(readShareId(id), undefined)
})

it('reads the ID and the names back from any link of a share', async () => {
  const name = fc.string({ unit: 'grapheme', minLength: 1 }).filter((text) => !/\/|^\.\.?$/.test(text))
  const start = fc.constantFrom('https://a.example', 'http://127.0.0.1:8080/prefix', 'a.example')
  const parts = [fc.constantFrom(V0, V1), fc.nat(), start, fc.array(name, { minLength: 1, maxLength: 3 })] as const
  const property = fc.property(...parts, fc.webQueryParameters(), (cid, seconds, base, segments, query) => {
    const id = newShareId(cid, seconds * 1000)
    const link = `${base}/share/${id}/${segments.map(encodeURIComponent).join('/')}?${query}`
    assert.deepEqual([shareIdIn(link), readSharePath(parseContentAddress(link))], [id, { id, segments }])
    assert.deepEqual(readShareId(id), { cid, ...(seconds > 0 && { expireAtMs: seconds * 1000 }) })
  })
  await fc.assert(property, { seed: 1 })
})

it('answers a damaged link of a share with a path or a SyntaxError', async () => {
  const link = `https://a.example/share/${newShareId(V1)}/a%20b`
  const inserted = fc.oneof(fc.string({ unit: 'binary' }), fc.stringMatching(/^[a-z2-7/%.?#]{0,3}$/))
  const property = fc.property(fc.nat(link.length), fc.nat(3), inserted, (at, cut, added) => {
    const text = link.slice(0, at) + added + link.slice(at + cut)
    const id = shareIdIn(text)
    assert.ok(id === undefined || readShareId(id) !== undefined)
    try {
      assert.match(parseContentAddress(text), /^\/(?:ipfs|ipns|share)\/./)
    } catch (error) {
      if (!(error instanceof SyntaxError) || id !== undefined) throw error
    }
  })
  await fc.assert(property, { seed: 1, numRuns: 500 })
})
