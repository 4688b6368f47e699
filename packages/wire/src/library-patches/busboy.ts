/** Makes the multipart parser Busboy accept the forms that clients of IPFS send. Only programs written against earlier releases use it. */

import type { EventEmitter } from 'node:events'

interface PartsParser extends EventEmitter {
  readonly _hparser: { buffer: string; _parseHeader(): void }
}

/** @param busboy - a new parser of `@fastify/busboy` for a multipart form */
export function acceptIpfsForms(busboy: object): void {
  const { parser } = (busboy as { readonly _parser: { readonly parser: PartsParser } })._parser
  acceptAnyDisposition(parser)
  acceptLineBreaks(parser)
}

/** Busboy skips parts whose `Content-Disposition` is not `form-data`. The Java client of IPFS sends `file`, and Kubo accepts everything. */
function acceptAnyDisposition(parts: PartsParser): void {
  parts.prependListener('part', (part: EventEmitter) => {
    part.on('header', (headers: Record<string, string[]>) => {
      const [disposition = ''] = headers['content-disposition'] ?? []
      headers['content-disposition'] = [disposition.replace(/^[^;]*/, 'form-data')]
    })
  })
}

/**
 * Kubo's client sends the path of each file on its machine as the header `Abspath`, with the line breaks that are in the name. Busboy ignores all headers from
 * such a line on, so the part would lose its name and its place in the directory.
 */
function acceptLineBreaks({ _hparser: headers }: PartsParser): void {
  const parse = headers._parseHeader
  headers._parseHeader = () => {
    headers.buffer = headers.buffer.replace(/\r(?!\n)|(?<!\r)\n/g, ' ')
    parse.call(headers)
  }
}
