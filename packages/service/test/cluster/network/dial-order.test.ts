import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { multiaddr } from '@multiformats/multiaddr'
import { DialOrder } from '@quorate/wire/hosts'

const [LOOPBACK, PUBLIC, PRIVATE, NAME] = ['/ip4/127.0.0.1', '/ip4/11.0.0.1', '/ip4/10.0.0.1', '/dns4/a.example']

const sorted = (isMember: boolean): string[] =>
  [LOOPBACK, PUBLIC, PRIVATE, NAME]
    .map((host) => ({ multiaddr: multiaddr(`${host}/tcp/1`), isCertified: false }))
    .sort(new DialOrder(() => isMember).compare)
    .map((address) => String(address.multiaddr).replace('/tcp/1', ''))

describe('the order of dials', () => {
  it('prefers the private network for a member', () => {
    assert.deepEqual(sorted(true), [NAME, PRIVATE, PUBLIC, LOOPBACK])
  })

  it('prefers the public network for other nodes', () => {
    assert.deepEqual(sorted(false), [NAME, PUBLIC, PRIVATE, LOOPBACK])
  })
})
