import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { after, before, describe, it } from 'node:test'
import { generateKeyPair } from '@libp2p/crypto/keys'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import type { Logger } from '@quorate/base'
import { acceptInvitation } from '../../../src/cluster/access/accept-invitation.ts'
import { formatInvitation, parseInvitation } from '../../../src/cluster/access/invitation-text.ts'
import { Invitations, type InvitationsInit } from '../../../src/cluster/access/invitations.ts'
import { openHost, type TestHost } from '../rpc/hosts.ts'

const secret = new Uint8Array(32).fill(7)
const warnings: string[] = []
const logger: Logger = {
  debug: () => undefined,
  info: () => undefined,
  warn: (_fields: object | string, message?: string) => void warnings.push(message ?? ''),
  error: () => undefined
}

const wan = { listenMultiaddress: [] } as unknown as InvitationsInit['config']['wan']

const settings = { isPrivate: true, replicationFactorMin: 2, replicationFactorMax: 3 }

async function inviting(config: Partial<InvitationsInit['config']> = {}) {
  const privateKey = await generateKeyPair('Ed25519')
  let host: TestHost | undefined
  const invitations = new Invitations({
    privateKey,
    config: { secret, trustedPeers: ['*'], datacenter: 'dc7', wan, ...config },
    addresses: () => [host!.address],
    settings,
    logger
  })
  host = await openHost({ secret, answerInvited: () => invitations.answerer() }, privateKey)
  return { host, invitations }
}

describe('an invitation', () => {
  let host: TestHost
  let invitations: Invitations
  before(async () => {
    ;({ host, invitations } = await inviting())
  })
  after(async () => await host[Symbol.asyncDispose]())

  it('gives the secret of the cluster to one machine', async () => {
    const { token } = invitations.create(60_000)
    const [invited, other] = [await generateKeyPair('Ed25519'), await generateKeyPair('Ed25519')]
    const welcome = await acceptInvitation(token, invited)
    assert.deepEqual(welcome, { secret: '07'.repeat(32), datacenter: 'dc7', addresses: [host.address], settings })
    const id = peerIdFromPrivateKey(invited).toString()
    await assert.rejects(acceptInvitation(token, other), new RegExp(`already used, by peer ${id}`))
    assert.match(warnings.at(-1) ?? '', /change the secret of the cluster/)
    // The first answer may have been lost.
    assert.deepEqual(await acceptInvitation(token, invited), welcome)
  })

  it('names no datacenter if there is only one, because the new machine would open a port for others', async () => {
    const one = await inviting({ datacenter: 'dc1' })
    await using _host = one.host
    const welcome = await acceptInvitation(one.invitations.create(60_000).token, await generateKeyPair('Ed25519'))
    assert.equal(welcome.datacenter, '')
  })

  it('is useless with another secret, after its time, and at another peer', async () => {
    const key = await generateKeyPair('Ed25519')
    const { token } = invitations.create(60_000)
    const { addresses } = parseInvitation(token)
    await assert.rejects(
      acceptInvitation(formatInvitation({ secret: new Uint8Array(32), addresses }), key),
      /unknown or has expired/
    )
    // Somebody who answers at the address of the inviting peer does not have its key.
    const impostor = addresses[0]!.replace(/[^/]+$/, peerIdFromPrivateKey(key).toString())
    await assert.rejects(
      acceptInvitation(formatInvitation({ secret, addresses: [impostor] }), await generateKeyPair('Ed25519')),
      /cannot reach the peer that has invited this machine/
    )
    await using late = (await inviting()).host
    await assert.rejects(
      acceptInvitation(formatInvitation({ secret, addresses: [late.address] }), key),
      /cannot reach the peer/
    )
    await assert.rejects(acceptInvitation(token.slice(0, -9), key), /not a complete invitation/)
    await assert.rejects(acceptInvitation('x', key), /does not begin with quorate-join_/)
  })

  it('is refused if the invited machine could not join', async () => {
    const refuses = async (config: Partial<InvitationsInit['config']>, message: RegExp) => {
      const { host, invitations } = await inviting(config)
      await host[Symbol.asyncDispose]()
      assert.throws(() => invitations.create(60_000), message)
    }
    await refuses({ secret: undefined }, /has no secret/)
    await refuses({ trustedPeers: [host.id] }, /trusted_peers/)
    assert.throws(() => invitations.create(48 * 3_600_000), /valid for 1s to 24h, not 48h0m0s/)
  })

  it('does not let garbage or silence stop the peer', async () => {
    const { token } = invitations.create(60_000)
    const port = Number(host.address.split('/')[4])
    const sockets = [Buffer.alloc(0), Buffer.from([0xff, 0xff]), Buffer.alloc(70_000, 'x'), Buffer.from([0, 0])].map(
      (garbage) => {
        const socket = connect(port, '127.0.0.1')
        socket.on('error', () => undefined)
        socket.write(Buffer.concat([Buffer.from('QRTJ'), garbage]))
        return socket
      }
    )
    try {
      const { addresses } = await acceptInvitation(token, await generateKeyPair('Ed25519'))
      assert.deepEqual(addresses, [host.address])
    } finally {
      for (const socket of sockets) socket.destroy()
    }
  })
})
