/**
 * Makes a connection of Noise continue with the records of `bulk-records.ts`, if both hosts offer that. A message of Noise has at most 64 KiB, and its
 * way through the layers of libp2p costs more than its encryption. Used by the application for a host that transfers content.
 *
 * The offer is an entry in the list of muxers, which the handshake authenticates. Other implementations skip the entry, and get ordinary messages.
 *
 * This uses private fields of the encrypter and of the connection. `bulk-noise.test.ts` fails if a new version has other ones.
 *
 * @see https://github.com/libp2p/specs/blob/master/connections/inlined-muxer-negotiation.md
 */

import { readFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import type { ConnectionEncrypter, MessageStream, Upgrader } from '@libp2p/interface'
import { type NoiseCiphers, RecordReader, RecordWriter } from './bulk-records.ts'
import { free } from './free.ts'
import type { Bytes } from './library-patches/fewer-copies.ts'
import { onSecured } from './library-patches/on-secured.ts'

const OFFER = '/quorate/bulk-records/1'
/** If more writes than this follow each other without a pause, the older ones are left to garbage collection. */
const MAX_REMEMBERED_WRITES = 4

interface Handshake extends NoiseCiphers {
  readonly payload: { readonly extensions?: { readonly streamMuxers: readonly string[] } }
}

type PerformHandshake = (wrapped: { unwrap(): MessageStream }, ...rest: unknown[]) => Promise<Handshake>

interface NoiseEncrypter {
  readonly extensions: { streamMuxers?: readonly string[] }
  performHandshakeInitiator: PerformHandshake
  performHandshakeResponder: PerformHandshake
}

interface NoiseConnection {
  readonly handshake: Handshake
  /** The connection of the transport. That of TCP has a socket. */
  readonly stream: MessageStream & { readonly socket?: Socket }
  /** The library passes each result to `decrypt`, and closes the connection if this throws. */
  decoder: { decode(bytes: Bytes): Iterable<Uint8Array> }
  decrypt(sealed: Uint8Array): Bytes
  encrypt(text: Bytes): Bytes
}

const isOffered = ({ payload }: Handshake): boolean => payload.extensions?.streamMuxers.includes(OFFER) === true

function useRecords(connection: NoiseConnection): void {
  const { handshake, stream } = connection
  const reader = new RecordReader(handshake)
  connection.decoder = { decode: (bytes) => reader.open(bytes) }
  connection.decrypt = (text) => text

  const writer = new RecordWriter(handshake)
  const written: Uint8Array[] = []
  connection.encrypt = (text) => {
    // The system reads from a buffer until the socket has written all of it.
    const isAllWritten = stream.writeBufferLength === 0 && stream.socket?.writableLength === 0
    if (isAllWritten) for (const bytes of written.splice(0)) free(bytes)
    else if (written.length === MAX_REMEMBERED_WRITES) written.shift()
    const sealed = writer.seal(text)
    written.push(sealed)
    return sealed
  }
}

/** Some small computers have no instructions for AES, such as the Raspberry Pi 4. The cipher of Noise is designed for them. */
function hasFastAes(): boolean {
  try {
    return /\baes\b/.test(readFileSync('/proc/cpuinfo', 'latin1'))
  } catch {
    return true
  }
}

/**
 * Wraps the Noise encrypter of libp2p.
 *
 * @param offers - false leaves the encrypter unchanged. @default true, unless Linux says that the processor has no instructions for AES
 *
 * @example
 * createLibp2p({ connectionEncrypters: [bulkNoise(fastNoise(noise()))] })
 */
export function bulkNoise<Components extends { readonly upgrader: Upgrader }>(
  make: (components: Components) => ConnectionEncrypter,
  offers = hasFastAes()
): (components: Components) => ConnectionEncrypter {
  if (!offers) return make
  const offering = (components: Components): ConnectionEncrypter => {
    const encrypter = make(components) as ConnectionEncrypter & NoiseEncrypter
    for (const role of ['performHandshakeInitiator', 'performHandshakeResponder'] as const) {
      const perform = encrypter[role].bind(encrypter)
      encrypter[role] = async (wrapped, ...rest) => {
        encrypter.extensions.streamMuxers = [...components.upgrader.getStreamMuxers().keys(), OFFER]
        const handshake = await perform(wrapped, ...rest)
        // The first message may have arrived with the handshake. The library would read it before its decoder is replaced.
        if (isOffered(handshake)) wrapped.unwrap().pause()
        return handshake
      }
    }
    return encrypter
  }
  return onSecured(offering, (secured) => {
    const connection = secured as NoiseConnection
    if (!isOffered(connection.handshake)) return
    useRecords(connection)
    connection.stream.resume()
  })
}
