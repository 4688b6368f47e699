/**
 * Encrypts the bytes of a connection in long records with AES-256-GCM, after a handshake of Noise. Used by `bulk-noise.ts`.
 *
 * Each direction is a sequence of frames (`frame-parser.ts`). The first one is a message of Noise that contains a random key. The next
 * `RECORDS_PER_KEY` frames are records: text that is encrypted with this key, and its tag. Then the next key follows. The nonce of a record is its
 * number under its key, so the receiver notices a record that was changed, repeated, left out or moved.
 */

import { createCipheriv, createDecipheriv, createSecretKey, type KeyObject, randomBytes } from 'node:crypto'
import { WireProtocolError } from './errors.ts'
import { free } from './free.ts'
import { type Bytes, partOf, TAG_BYTES } from './library-patches/fewer-copies.ts'
import { FRAME_HEADER_BYTES, FrameParser } from './streams/frame-parser.ts'

const ALGORITHM = 'aes-256-gcm'
const KEY_BYTES = 32
const NONCE_BYTES = 12
/** 1 MiB, and room for the headers of the protocols inside. A peer can make a host keep one record for each connection. */
export const MAX_RECORD_TEXT_BYTES = 1028 * 1024
/** One key encrypts about 16 GiB at most. TLS 1.3 allows 360 GiB for this cipher (RFC 8446, section 5.5). */
export const RECORDS_PER_KEY = 16_384

/** The ciphers that a handshake of Noise has agreed on, one for each direction. */
export interface NoiseCiphers {
  encrypt(text: Bytes): Bytes
  /** @throws if the message is not the next one of the peer */
  decrypt(sealed: Bytes): Bytes
}

/** A key, and the number of records that it was used for. */
class RecordKey {
  readonly secret: KeyObject
  #count = 0

  constructor(bytes: Uint8Array) {
    if (bytes.length !== KEY_BYTES) throw unreadable(`its key has ${bytes.length} bytes, not ${KEY_BYTES}`)
    this.secret = createSecretKey(bytes)
  }

  get isUsedUp(): boolean {
    return this.#count === RECORDS_PER_KEY
  }

  nextNonce(): Uint8Array {
    const nonce = Buffer.alloc(NONCE_BYTES)
    nonce.writeUInt32BE(this.#count++, NONCE_BYTES - 4)
    return nonce
  }
}

export class RecordWriter {
  readonly #noise: NoiseCiphers
  #key: RecordKey | undefined

  constructor(noise: NoiseCiphers) {
    this.#noise = noise
  }

  /** Returns the bytes to send, in a new buffer. */
  seal(text: Bytes): Uint8Array {
    const chunks: Uint8Array[] = []
    for (let at = 0; at < text.byteLength; at += MAX_RECORD_TEXT_BYTES) {
      if (this.#key === undefined || this.#key.isUsedUp) {
        const key = randomBytes(KEY_BYTES)
        this.#key = new RecordKey(key)
        chunks.push(header(KEY_BYTES + TAG_BYTES), this.#noise.encrypt(key).subarray())
      }
      const part = partOf(text, at, Math.min(at + MAX_RECORD_TEXT_BYTES, text.byteLength))
      const cipher = createCipheriv(ALGORITHM, this.#key.secret, this.#key.nextNonce())
      chunks.push(header(part.byteLength + TAG_BYTES))
      for (const chunk of chunksOf(part)) chunks.push(cipher.update(chunk))
      cipher.final()
      chunks.push(cipher.getAuthTag())
    }
    const joined = Buffer.concat(chunks)
    for (const chunk of chunks) free(chunk)
    return joined
  }
}

export class RecordReader {
  readonly #noise: NoiseCiphers
  readonly #frames: Uint8Array[] = []
  readonly #parser = new FrameParser(MAX_RECORD_TEXT_BYTES + TAG_BYTES, (frame) => this.#frames.push(frame), free)
  #key: RecordKey | undefined

  constructor(noise: NoiseCiphers) {
    this.#noise = noise
  }

  /**
   * Yields the verified text of each record that these bytes complete. The bytes may be freed, so the caller must not use them afterwards.
   *
   * @throws if the bytes are not what the peer has sent. The connection must be closed then
   */
  *open(bytes: Bytes): Generator<Uint8Array> {
    for (const chunk of chunksOf(bytes)) {
      const failure = this.#parser.push(chunk)
      if (failure !== undefined) throw unreadable(failure)
    }
    for (const frame of this.#frames.splice(0)) {
      if (frame.length <= TAG_BYTES) throw unreadable(`it has only ${frame.length} bytes`)
      if (this.#key === undefined || this.#key.isUsedUp)
        this.#key = new RecordKey(this.#noise.decrypt(frame).subarray())
      else yield decrypt(frame, this.#key)
    }
  }
}

function decrypt(record: Uint8Array, key: RecordKey): Uint8Array {
  const decipher = createDecipheriv(ALGORITHM, key.secret, key.nextNonce(), { authTagLength: TAG_BYTES })
  decipher.setAuthTag(record.subarray(-TAG_BYTES))
  const text = decipher.update(record.subarray(0, -TAG_BYTES))
  decipher.final()
  free(record)
  return text
}

function header(frameBytes: number): Uint8Array {
  const bytes = Buffer.allocUnsafe(FRAME_HEADER_BYTES)
  bytes.writeUInt32LE(frameBytes)
  return bytes
}

const chunksOf = (bytes: Bytes): Iterable<Uint8Array> => (bytes instanceof Uint8Array ? [bytes] : bytes)

const unreadable = (reason: string): Error => new WireProtocolError(`Cannot read an encrypted record: ${reason}`)
