/** The kinds of addresses that an HTTP listener has besides TCP, tested with the REST API. */

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { promisify } from 'node:util'
import { noise } from '@chainsafe/libp2p-noise'
import { generateKeyPair, privateKeyToProtobuf } from '@libp2p/crypto/keys'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { multiaddr } from '@multiformats/multiaddr'
import { createClient } from '@quorate/client'
import { createLibp2p } from 'libp2p'
import { ApiServer, peerA } from '../../service/test/api/rest/api-server.ts'
import { memoryTokens } from '../../service/test/api/rest/memory-tokens.ts'
import { readCertificate } from '../src/certificate.ts'

const run = promisify(execFile)

describe('an HTTP listener', () => {
  let folder: string
  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-listen-'))
  })
  after(async () => await rm(folder, { recursive: true, force: true }))

  it('listens on a Unix socket, also if a killed process has left its file', async () => {
    const file = join(folder, 'api.sock')
    // Leaves the file, as a killed process does.
    const script = `require('net').createServer().listen(${JSON.stringify(file)}, () => process.kill(process.pid, 'SIGKILL'))`
    await run(process.execPath, ['-e', script]).catch(() => undefined)
    const httpListenMultiaddress = ['/ip4/127.0.0.1/tcp/0', `/unix${file}`]
    await using server = await ApiServer.start({}, { httpListenMultiaddress })
    assert.equal(server.api.addresses()[1], `/unix${file}`)
    assert.equal((await createClient({ multiaddr: `/unix${file}` }).id()).id, peerA)
    await assert.rejects(ApiServer.start({}, { httpListenMultiaddress: [`/unix${file}`] }), /EADDRINUSE/)
    assert.equal((await createClient({ multiaddr: `/unix${file}` }).id()).id, peerA)
  })

  it('names the folder of a Unix socket if that is missing', async () => {
    const httpListenMultiaddress = [`/unix${join(folder, 'missing', 'api.sock')}`]
    await assert.rejects(ApiServer.start({}, { httpListenMultiaddress }), /no such file or directory.*missing'$/)
  })

  /** Returns undefined if there is no openssl. */
  const makeCertificate = async (name: string) => {
    const files = { sslCertFile: join(folder, 'cert.pem'), sslKeyFile: join(folder, 'key.pem') }
    const out = ['-subj', `/CN=${name}`, '-days', '2', '-out', files.sslCertFile, '-keyout', files.sslKeyFile]
    const made = await run('openssl', ['req', '-x509', '-newkey', 'ed25519', '-nodes', ...out]).catch(() => undefined)
    return made && files
  }

  it('serves HTTPS, and survives what is no TLS', async (t) => {
    const files = await makeCertificate('localhost')
    if (files === undefined) return t.skip('there is no openssl to make a certificate')
    const socket = `/unix${join(folder, 'beside-https.sock')}`
    const httpListenMultiaddress = ['/ip4/127.0.0.1/tcp/0', socket]
    await using server = await ApiServer.start({}, { ...files, httpListenMultiaddress })
    assert.equal((await createClient({ multiaddr: socket }).id()).id, peerA)
    const options = { multiaddr: `/ip4/127.0.0.1/tcp/${server.port}/https` }
    assert.equal((await createClient({ ...options, verifyCertificate: false }).id()).id, peerA)
    await assert.rejects(createClient(options).id(), /self.signed certificate/)
    for (const garbage of ['GET / HTTP/1.1\r\nHost: x\r\n\r\n', '\x16\x03\x01\xff\xff', '\0'.repeat(1_000)])
      await server.askRaw(garbage).catch(() => undefined)
    const old = connectTls({ port: server.port, rejectUnauthorized: false, maxVersion: 'TLSv1.1', minVersion: 'TLSv1' })
    await new Promise((resolve) => old.on('error', resolve))
    assert.equal((await createClient({ ...options, verifyCertificate: false }).id()).id, peerA)
  })

  it('reads a certificate in UTF-16, whose lines end with CR', async (t) => {
    const files = await makeCertificate('windows')
    if (files === undefined) return t.skip('there is no openssl to make a certificate')
    const { cert, key } = await readCertificate(files.sslCertFile, files.sslKeyFile)
    await writeFile(files.sslCertFile, `\ufeff${cert}`.replaceAll('\n', '\r'), 'utf16le')
    await writeFile(files.sslKeyFile, `\ufeff${key}`.replaceAll('\n', '\r\n'), 'utf16le')
    const read = await readCertificate(files.sslCertFile, files.sslKeyFile)
    assert.deepEqual([read.cert, read.key], [cert, key])
  })

  it('uses a renewed certificate without a restart, and the old one while the new one is invalid', async (t) => {
    const files = await makeCertificate('old')
    if (files === undefined) return t.skip('there is no openssl to make a certificate')
    t.mock.timers.enable({ apis: ['setInterval'] })
    await using server = await ApiServer.start({}, files)
    const servedName = async (): Promise<unknown> => {
      const socket = connectTls({ port: server.port, rejectUnauthorized: false })
      await once(socket, 'secureConnect')
      const { subject } = socket.getPeerCertificate()
      socket.destroy()
      return subject.CN
    }
    await writeFile(files.sslKeyFile, 'half')
    while (server.errors.length === 0) {
      t.mock.timers.tick(10_000)
      await servedName()
    }
    assert.match(server.errors[0]!, /the REST API keeps its old certificate.*key\.pem are not a valid pair/)
    assert.equal(await servedName(), 'old')
    await makeCertificate('new')
    while ((await servedName()) !== 'new') t.mock.timers.tick(10_000)
  })

  it('serves HTTP over libp2p with an identity of its own', async () => {
    const key = await generateKeyPair('Ed25519')
    const id = peerIdFromPrivateKey(key).toString()
    const privateKey = Buffer.from(privateKeyToProtobuf(key)).toString('base64')
    const libp2pListenMultiaddress = ['/ip4/127.0.0.1/tcp/0']
    const tokens = memoryTokens()
    const { token } = await tokens.create({ name: 'a', role: 'read', expireAtMs: undefined })
    await using server = await ApiServer.start(
      {},
      { libp2pListenMultiaddress, id, privateKey },
      undefined,
      undefined,
      tokens
    )
    const address = server.api.addresses()[1]!
    assert.match(address, new RegExp(`/p2p/${id}$`))

    const client = await createLibp2p({
      transports: [tcp()],
      connectionEncrypters: [noise()],
      streamMuxers: [yamux()]
    })
    try {
      const ask = async (text: string): Promise<string> => {
        const stream = await client.dialProtocol(multiaddr(address), '/libp2p-http')
        stream.send(Buffer.from(text))
        let answer = ''
        for await (const chunk of stream) answer += Buffer.from(chunk.subarray()).toString()
        return answer
      }
      const get = (path: string, bearer = token) =>
        ask(`GET ${path} HTTP/1.1\r\nHost: ${id}\r\nAuthorization: Bearer ${bearer}\r\nConnection: close\r\n\r\n`)
      assert.match(await get('/id', 'none'), /^HTTP\/1.1 401/)
      assert.match(await get('/id'), new RegExp(`^HTTP/1.1 200 OK[\\s\\S]*"id":"${peerA}"`))
      assert.match(await ask('nonsense\r\n\r\n'), /^HTTP\/1.1 400/)
      assert.match(await get(`/${'x'.repeat(100_000)}`), /^HTTP\/1.1 431/)
      assert.match(await get('/version'), /1\.2\.3/)
    } finally {
      await client.stop()
    }
    const wrong = { libp2pListenMultiaddress, id: peerA, privateKey }
    await assert.rejects(ApiServer.start({}, wrong), /its private key is that of/)
  })
})
