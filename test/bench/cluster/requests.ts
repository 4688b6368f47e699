/** Requests to the HTTP API that Quorate and IPFS Cluster share. Used by `measures.ts`. */

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { Agent, type IncomingMessage, request } from 'node:http'
import { connect, type Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { cidFromBytes } from '@quorate/client/api'

const RAW = 0x55
const SHA256 = 0x12
const IDENTITY = 0x00
const DIGEST_BYTES = 32

const agent = new Agent({ keepAlive: true, maxSockets: 256 })

const cidsOf = (count: number, hash: number): string[] =>
  Array.from({ length: count }, () =>
    cidFromBytes(Buffer.concat([Buffer.from([1, RAW, hash, DIGEST_BYTES]), randomBytes(DIGEST_BYTES)]))
  )

/** CIDs of blocks that do not exist. */
export const absentCids = (count: number): string[] => cidsOf(count, SHA256)

/** CIDs that contain their block, so that every IPFS node has it. */
export const inlineCids = (count: number): string[] => cidsOf(count, IDENTITY)

/**
 * Sends requests over connections that stay open. It knows only as much of HTTP as the answers here need, because the client runs beside the peers: with
 * Node's own client, each pin would cost it a third of the processor time that a peer needs.
 */
class LeanConnection {
  readonly #socket: Socket
  readonly #host: string
  #text = ''
  #answered: PromiseWithResolvers<string> | undefined

  constructor({ hostname, port, host }: URL) {
    this.#host = host
    this.#socket = connect({ host: hostname, port: Number(port), noDelay: true })
    this.#socket.setEncoding('latin1')
    this.#socket.on('data', (text: string) => this.#receive(text))
    this.#socket.on('error', (error) => this.#answered?.reject(error))
    this.#socket.on('close', () => this.#answered?.reject(new Error(`${host} has closed the connection`)))
  }

  /** One request at a time. Resolves to the whole answer, with its headers. */
  post(path: string): Promise<string> {
    this.#answered = Promise.withResolvers()
    this.#socket.write(`POST ${path} HTTP/1.1\r\nHost: ${this.#host}\r\nContent-Length: 0\r\n\r\n`)
    return this.#answered.promise
  }

  close(): void {
    this.#socket.destroy()
  }

  #receive(text: string): void {
    this.#text += text
    const bodyAt = this.#text.indexOf('\r\n\r\n') + 4
    if (bodyAt < 4) return
    const length = /\r\ncontent-length: (\d+)/i.exec(this.#text)?.[1]
    if (length === undefined) this.#answered?.reject(new Error(`an answer without a length: ${this.#text}`))
    else if (this.#text.length < bodyAt + Number(length)) return
    this.#answered?.resolve(this.#text)
    this.#text = ''
  }
}

/** Pins each CID with a request of its own, `atOnce` at a time. @returns the ms of each request */
export async function pinEach(api: string, cids: readonly string[], atOnce: number): Promise<readonly number[]> {
  const timesMs: number[] = []
  let next = 0
  const worker = async (): Promise<void> => {
    const connection = new LeanConnection(new URL(api))
    try {
      for (let cid = cids[next++]; cid !== undefined; cid = cids[next++]) {
        const startMs = performance.now()
        const answer = await connection.post(`/pins/${cid}`)
        timesMs.push(performance.now() - startMs)
        if (!answer.startsWith('HTTP/1.1 200')) throw new Error(`cannot pin ${cid}: ${answer}`)
      }
    } finally {
      connection.close()
    }
  }
  await Promise.all(Array.from({ length: atOnce }, worker))
  return timesMs
}

/** Pins all CIDs in one request. @returns false if the peer has no such route */
export async function pinMany(api: string, cids: readonly string[]): Promise<boolean> {
  const response = await fetch(`${api}/pins`, {
    method: 'POST',
    headers: { 'Content-Type': 'application/x-ndjson' },
    body: cids.map((cid) => `{"cid":"${cid}"}\n`).join('')
  })
  const answer = await response.text()
  if (response.status === 404 || response.status === 405) return false
  const answers = answer.trimEnd().split('\n')
  const refused = answers.find((line) => line.includes('"error"'))
  if (!response.ok || refused !== undefined || answers.length !== cids.length)
    throw new Error(`cannot pin ${cids.length} CIDs: ${response.status}, ${answers.length} answers, ${refused}`)
  return true
}

const BOUNDARY = 'end-of-a-part'

/** A file of random bytes, ready to be sent. Made in advance, because this takes as long as adding it. */
export const randomUpload = (bytes: number): Buffer => uploadOf(randomBytes(bytes))

/** If there are several files, each becomes a pin of its own. */
export function uploadOf(...contents: readonly Buffer[]): Buffer {
  const parts = contents.flatMap((content, at) => [
    Buffer.from(`--${BOUNDARY}\r\nContent-Disposition: form-data; name="file"; filename="file${at || ''}"\r\n\r\n`),
    content,
    Buffer.from('\r\n')
  ])
  return Buffer.concat([...parts, Buffer.from(`--${BOUNDARY}--\r\n`)])
}

/** @returns the CID of the file */
export async function addFile(
  api: string,
  upload: Buffer,
  query = '',
  cidVersion = 1,
  token?: string
): Promise<string> {
  const url = `${api}/add?raw-leaves=${cidVersion === 1}&cid-version=${cidVersion}&stream-channels=false&${query}`
  const [output] = JSON.parse(await sendUpload(url, upload, token)) as { cid: string }[]
  return output!.cid
}

/** @returns the answer */
export async function sendUpload(url: string, upload: Buffer, token?: string): Promise<string> {
  const headers = {
    'Content-Type': `multipart/form-data; boundary=${BOUNDARY}`,
    'Content-Length': upload.length,
    ...(token && { Authorization: `Bearer ${token}` })
  }
  const sent = request(url, { method: 'POST', agent, headers }).end(upload)
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  const answer = await text(response)
  if (response.statusCode !== 200) throw new Error(`cannot add a file: ${answer}`)
  return answer
}

/** The answer to a GET request, as its bytes arrive. */
export async function read(url: string): Promise<IncomingMessage> {
  const sent = request(url, { agent })
  sent.end()
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  return response
}

/** The answer to a POST request without a body, however long it takes. */
export async function post(url: string): Promise<string> {
  const [response] = (await once(request(url, { method: 'POST', agent }).end(), 'response')) as [IncomingMessage]
  const answer = await text(response)
  if (response.statusCode !== 200) throw new Error(`${url} answered ${response.statusCode}: ${answer}`)
  return answer
}

/** Whether a peer has its own copies of all CIDs, at most 50, because IPFS Cluster accepts only 4 KB of request headers. */
export async function arePinned(api: string, cids: readonly string[]): Promise<boolean> {
  const answer = await text(await read(`${api}/pins?local=true&cids=${cids.join()}`))
  const copies = answer.trimEnd().split('\n')
  return copies.length === cids.length && copies.every((line) => line.includes('"status":"pinned"'))
}

/** Runs `work` for 0 to `count - 1`. @returns the results in their order */
export async function inParallel<R>(count: number, atOnce: number, work: (at: number) => Promise<R>): Promise<R[]> {
  const results: R[] = []
  let next = 0
  const worker = async (): Promise<void> => {
    while (next < count) {
      const at = next++
      results[at] = await work(at)
    }
  }
  await Promise.all(Array.from({ length: atOnce }, worker))
  return results
}
