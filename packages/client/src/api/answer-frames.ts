/**
 * The format of a framed answer, which carries an HTTP response inside the body of another. The peer can then send
 * bytes before it knows the status, and can mark the end in a way that no proxy removes. See "Framed answers" in
 * `docs/reference/http-api.md`.
 *
 * A frame consists of its kind (1 byte), the length of its content (4 bytes, big endian) and the content.
 */

import { DecodeError, parseJson } from './json.ts'

/** A client lists this type in `Accept`. A peer that frames its answer confirms it in `Content-Type`. */
export const framedAnswerType = 'application/vnd.quorate.framed.v1'

/** Whether the value of `Accept` or `Content-Type` names a framed answer. */
export const namesFramedAnswer = (header: string | undefined): boolean =>
  header?.split(',').some((item) => {
    const [type, ...parameters] = item.split(';').map((part) => part.trim().toLowerCase())
    return type === framedAnswerType && !parameters.some((parameter) => /^q=0(?:\.0*)?$/.test(parameter))
  }) === true

/** An answer has one `head`, any number of `data`, and one `end`. A `keepAlive` may come anywhere before the end. */
const answerFrameKinds = { keepAlive: 0x4b, head: 0x48, data: 0x44, end: 0x45 } as const

/** Headers or trailers, by their names in lower case. */
type AnswerFields = Readonly<Record<string, string>>

export type AnswerPart =
  | { readonly kind: 'head'; readonly status: number; readonly headers: AnswerFields }
  | { readonly kind: 'data'; readonly bytes: Uint8Array }
  | { readonly kind: 'end'; readonly trailers: AnswerFields }

const PREFIX_BYTES = 5
/** The limit for the frames that are read into memory, which are all except `data`. */
const MAX_JSON_BYTES = 256 * 1024

/** Returns the bytes that precede the content of a frame. */
export function answerFramePrefix(kind: keyof typeof answerFrameKinds, length: number): Uint8Array {
  return Uint8Array.of(answerFrameKinds[kind], length >>> 24, length >>> 16, length >>> 8, length)
}

const invalid = (reason: string): DecodeError => new DecodeError('the framed answer', reason)

/** Decodes one framed answer. It passes data on as it arrives, without waiting for the rest of the frame. */
export class AnswerFrameDecoder {
  #stage: 'head' | 'body' | 'ended' = 'head'
  /** The bytes of the current frame's prefix that have arrived. */
  #prefix: number[] = []
  /** How many bytes of the current frame's content are still to come. */
  #missing = 0
  #json = new Uint8Array(0)

  /**
   * Consumes a chunk, and returns the parts that it contains. All data of a chunk is returned as one part, so that the
   * reader may free the memory of each part.
   *
   * @throws {DecodeError} if the frames are invalid or out of order
   */
  push(chunk: Uint8Array): AnswerPart[] {
    const parts: AnswerPart[] = []
    const pieces: Uint8Array[] = []
    for (let at = 0; at < chunk.length; ) {
      if (this.#stage === 'ended') throw invalid('it continues after its end')
      if (this.#prefix.length < PREFIX_BYTES) {
        if (this.#prefix.push(chunk[at++]!) < PREFIX_BYTES) continue
        this.#begin()
      }
      const [kind] = this.#prefix
      const piece = chunk.subarray(at, at + this.#missing)
      if (kind !== answerFrameKinds.data) this.#json.set(piece, this.#json.length - this.#missing)
      else if (piece.length > 0) pieces.push(piece)
      at += piece.length
      this.#missing -= piece.length
      if (this.#missing > 0) break
      this.#prefix = []
      if (kind === answerFrameKinds.head || kind === answerFrameKinds.end) parts.push(this.#readJson())
    }
    if (pieces.length > 0) parts.splice(parts[0]?.kind === 'head' ? 1 : 0, 0, { kind: 'data', bytes: joined(pieces) })
    return parts
  }

  #begin(): void {
    const [kind, ...length] = this.#prefix
    const { keepAlive, head, data, end } = answerFrameKinds
    if (kind !== keepAlive && (this.#stage === 'head' ? kind !== head : kind !== data && kind !== end))
      throw invalid(
        `a frame of the kind ${kind} is not expected ${this.#stage === 'head' ? 'before' : 'after'} the head`
      )
    this.#missing = length.reduce((sum, byte) => sum * 256 + byte)
    if (kind === data) return
    if (this.#missing > MAX_JSON_BYTES)
      throw invalid(`a frame has ${this.#missing} bytes, at most ${MAX_JSON_BYTES} are allowed`)
    this.#json = new Uint8Array(this.#missing)
  }

  #readJson(): AnswerPart {
    const json = parseJson(new TextDecoder().decode(this.#json), 'the framed answer')
    const { status, headers, trailers } = (json ?? {}) as Record<string, unknown>
    if (this.#stage === 'body') {
      this.#stage = 'ended'
      return { kind: 'end', trailers: fieldsOf(trailers) }
    }
    if (typeof status !== 'number' || !Number.isInteger(status)) throw invalid('its head has no status')
    this.#stage = 'body'
    return { kind: 'head', status, headers: fieldsOf(headers) }
  }
}

function fieldsOf(json: unknown): AnswerFields {
  if (typeof json !== 'object' || json === null || Object.values(json).some((value) => typeof value !== 'string'))
    throw invalid('its headers or trailers are not an object of strings')
  return json as AnswerFields
}

function joined(pieces: readonly Uint8Array[]): Uint8Array {
  if (pieces.length === 1) return pieces[0]!
  const all = new Uint8Array(pieces.reduce((sum, piece) => sum + piece.length, 0))
  let at = 0
  for (const piece of pieces) {
    all.set(piece, at)
    at += piece.length
  }
  return all
}
