import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { chooseRoles, type RolesInput } from '../../../../src/features/move-in/ipfs-cluster/roles.ts'

/** Each letter is a peer, and this one is `a`. @returns the servers, the clients and the followers */
function roles(answering: string, more: Partial<RolesInput> = {}): string {
  const listed = [...answering].map((id) => ({ id, peername: id, error: '' }))
  const usual = { self: 'a', peername: 'a', trusted: ['*'], holders: [], servers: [], clients: [], isFollower: false }
  const { peers } = chooseRoles({ ...usual, listed, ...more })
  return ['server', 'client', 'follower']
    .map((role) => peers.flatMap((peer) => (peer.role === role ? [peer.id] : [])).join(''))
    .join('|')
}

describe('the roles in a migration', () => {
  it('make up to five peers servers, in whatever order they are listed', () => {
    assert.deepEqual(
      ['a', 'ba', 'dcba', 'fedcba'].map((peers) => roles(peers)),
      ['a||', 'ab||', 'abc|d|', 'abcde|f|']
    )
  })

  it('include peers that are down and hold pins, as servers only beside a majority that answers', () => {
    assert.equal(roles('ac', { holders: ['b', 'd'] }), 'abc|d|')
    assert.equal(roles('acd', { holders: ['b'] }), 'acd|b|')
    assert.throws(() => roles('a', { holders: ['b', 'c'] }), /too few peers answer/)
  })

  it('make untrusted peers followers, unless the operator names them', () => {
    assert.equal(roles('abcd', { trusted: ['a', 'b'], holders: ['e'] }), 'ab||cde')
    assert.equal(roles('abcd', { trusted: ['a', 'b'], servers: ['c'] }), 'c|ab|d')
  })

  it('are left to the operator if this peer is not in its own list', () => {
    assert.throws(() => roles('abc', { trusted: ['b', 'c'] }), /add --follower/)
    assert.equal(roles('abc', { trusted: ['b', 'c'], servers: ['a', 'b', 'c'] }), 'abc||')
    assert.throws(() => roles('abc', { isFollower: true }), /no trusted_peers/)
  })
})
