/** Messages call peers by their names. */

import assert from 'node:assert/strict'
import { after, it } from 'node:test'
import { RpcTimeoutError } from '@quorate/wire'
import { describeQuorum } from '../../src/cluster/consensus/quorum-report.ts'
import { knowNames, nameOfPeer, withPeerName } from '../../src/cluster/peer-names.ts'

const names = { idA: 'alpha', idB: 'pay $& roll', idC: 'twice', idD: 'twice', idE: '' }
after(knowNames(() => Object.entries(names).map(([id, name]) => ({ id, name }))))

it('keeps the ID of a peer whose name is unknown or ambiguous', () => {
  assert.deepEqual(['idA', 'idC', 'idE', 'idF'].map(nameOfPeer), ['alpha', 'twice (idC)', 'idE', 'idF'])
})

it('changes the message of an error, but neither its fields nor an address', () => {
  const error = withPeerName(new RpcTimeoutError('idB', '/p2p/idB', 5), 'idB') as RpcTimeoutError
  assert.equal(error.message, 'Peer pay $& roll did not answer /p2p/idB within 5 ms')
  assert.equal(error.peer, 'idB')
})

it('names the voters that are missing', () => {
  const config = { voters: ['idA', 'idB', 'idF'], learners: [], outgoing: [] }
  assert.match(describeQuorum(config as never, new Set(['idB'])), /Missing: alpha, idF\./)
})
